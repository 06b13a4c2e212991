package backup

import (
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence"
	"github.com/granary-dev/granary/persistence/archive"
)

func history(t *testing.T, r *Repository, m *Manifest, shard uint64) (indexes, lineages []uint64) {
	must(t, r.History(t.Context(), m, shard, func(e *entry.Reader) error {
		indexes, lineages = append(indexes, e.Header.Index), append(lineages, e.Header.Lineage)
		return nil
	}))
	return indexes, lineages
}

func TestHistoryFollowsTheSplitAncestry(t *testing.T) {
	r := &Repository{Store: archive.NewDir(vfs.NewMem(), "b")}
	log := chunker{put: func(c Chunk, b []byte) error { return archive.PutBytes(t.Context(), r.Store, c.object(), b) }}
	for _, h := range []entry.Header{
		{Index: 1, Lineage: 1},
		{Index: 2, Lineage: 2, Previous: 1}, // before the split that created shard 2
		{Index: 3, Lineage: 1, Previous: 1},
		{Index: 4, Lineage: 2, Previous: 3},
		{Index: 5, Lineage: 2, Previous: 4}, // after the split that created shard 3
		{Index: 6, Lineage: 3, Previous: 4},
	} {
		must(t, log.add(persistence.LogPair(3, h.Index, h.Term, new(entry.Builder).Close(h))))
	}
	must(t, log.flush())
	m := &Manifest{Shards: []*Shard{{ID: 1}, {ID: 2, Parent: 1, SplitIndex: 3},
		{ID: 3, Parent: 2, SplitIndex: 4, Checkpoint: Place{6, 6}, End: Place{6, 6}, Log: log.chunks}}}
	if got, _ := history(t, r, m, 3); !slices.Equal(got, []uint64{1, 3, 4, 6}) {
		t.Errorf("entries %v took effect, want 1, 3, 4 and 6", got)
	}
}

func TestFormat1HistoryHasTheParentsEntries(t *testing.T) {
	r := &Repository{Store: archive.NewDir(vfs.Default, "testdata/format1")}
	m, err := r.Find(t.Context(), "")
	must(t, err)
	if _, got := history(t, r, m, 2); !slices.Equal(slices.Compact(got), []uint64{1, 2}) {
		t.Errorf("lineages %v, want 1 and then 2", got)
	}
}
