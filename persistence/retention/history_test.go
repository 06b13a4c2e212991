package retention

import (
	"testing"

	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence/segment"
)

func TestFiltersOfRemovedOwners(t *testing.T) {
	closed := Filter{Closed: func(key string) bool { return key == "a" }}
	all := Filter{
		Applies: func(string, segment.Info) bool { return true },
		Drop:    func(uint64, *entry.Record, bool) bool { return true },
	}
	for name, c := range map[string]struct {
		in            Input
		journal, want string
	}{
		"a closed grain keeps only its base": {Input{Filters: map[string]Filter{"cart": closed}},
			"a1 b1 | a2 a2S b1S", "- b1 | - a2S b1S"},
		"a filter does not wait for the erasure": {Input{Filters: map[string]Filter{"log": all},
			Pending: []Erasure{{Kind: "log", Key: "z", Through: 3, At: 3}}}, "z1 z2 z3T", "- - z3T"},
	} {
		s := newShard(t, c.journal, c.in)
		if s.pass(100); s.String() != c.want {
			t.Errorf("%s: got %v, want %s", name, s, c.want)
		}
	}
}
