package offline

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/granary-dev/granary/persistence"
	"github.com/granary-dev/granary/persistence/entry"
)

func TestPlanShowsEntriesLostBeforeASplit(t *testing.T) {
	store, err := persistence.Open(persistence.Options{Dir: "data", FS: vfs.NewMem(), Shards: 1})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	s := &survivor{store: store}
	p := &Plan{survivors: []*survivor{s}, replicas: map[uint64]*replica{1: {survivor: s, last: 10}},
		splits: []split{{entry.Division{Shard: 2}, 1, 15}}}
	if p.describe(t.Context()); p.Shards[0].LostEntries != 4 || p.Shards[1].LostEntries != 4 {
		t.Errorf("got %+v, want 4 lost entries in both halves", p.Shards)
	}
}
