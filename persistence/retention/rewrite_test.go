package retention

import (
	"errors"
	"fmt"
	"iter"
	"testing"

	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence/segment"
)

func TestRecordsStayUnlessTheyArePreserved(t *testing.T) {
	for failure, want := range map[error]segment.Action{nil: segment.Drop, errors.New("no leader"): segment.Keep} {
		s := newShard(t, "a1 z1 | a2 a3 a3S", Input{Policies: Policies{{Kind: "cart", LatestPerKey: true}}})
		rewrites := must(Plan(t.Context(), s.Input))
		var saved []string
		err := rewrites[0].Preserve(t.Context(), "cart", func(records iter.Seq[*entry.Record]) error {
			for r := range records {
				saved = append(saved, recordText(r))
			}
			return failure
		})
		first, later := rewrites[0].Edit(1, parseRecord("a1")), rewrites[1].Edit(3, parseRecord("a2"))
		if !errors.Is(err, failure) || fmt.Sprint(saved) != "[a1]" || first != want || later != want {
			t.Errorf("%v: saved %v with the error %v, and got the actions %v and %v", failure, saved, err, first, later)
		}
	}
}
