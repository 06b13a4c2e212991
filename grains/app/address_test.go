package app

import (
	"fmt"
	"testing"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/persistence"
)

func TestTallyFollowsTheSendersShard(t *testing.T) {
	for i := range 100 {
		key := fmt.Sprint("shop/card/", i)
		want := TallyKind + "/" + TallyKey("shop", int(persistence.GrainHash("", EntityKind, key)>>(64-tallyBits)))
		if got := TallyGrainOf(grains.Ref{Kind: EntityKind, Key: key}); got != want {
			t.Fatalf("%s sends to %s, want %s", key, got, want)
		}
	}
}
