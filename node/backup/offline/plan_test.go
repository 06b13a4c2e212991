package offline

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence"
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

func TestSurveyIgnoresEntriesOfAnotherLineage(t *testing.T) {
	store, err := persistence.Open(persistence.Options{Dir: "data", FS: vfs.NewMem(), Shards: 1})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	x, err := store.Rebuild(1)
	for _, h := range []entry.Header{{Index: 1, Term: 1, Lineage: 2}, {Index: 2, Term: 1, Lineage: 1}} {
		var b entry.Builder
		b.Reset(0)
		b.Append(&entry.Record{Type: entry.CompactionMark, Time: int64(h.Index)})
		if err == nil {
			err = x.Append(&raftpb.Entry{Index: &h.Index, Term: &h.Term, Data: b.Close(h)})
		}
	}
	if err != nil {
		t.Fatal(err)
	}
	if r, err := (&survivor{store: store}).survey(t.Context(), 1); err != nil || r.time != 2 {
		t.Errorf("got %+v, %v; want the time of entry 2", r, err)
	}
}
