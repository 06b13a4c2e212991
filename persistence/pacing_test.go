package persistence

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/granary-dev/granary/internal/pace"
)

// slowdownOf returns by which factor pauses prolong the writing of a table, in simulated time.
func slowdownOf(t *testing.T, work vfs.DiskWriteCategory, prepare func(*Store)) (factor time.Duration) {
	const slices = 20
	synctest.Test(t, func(t *testing.T) {
		s := openStore(t, vfs.NewMem())
		defer s.Close()
		prepare(s)
		table, err := s.walFS.Create("table", work)
		must(t, err)
		defer table.Close()
		start := time.Now()
		for range slices {
			time.Sleep(pace.Slice)
			_, err = table.Write([]byte("block"))
			must(t, err)
		}
		factor = time.Since(start) / (slices * pace.Slice)
	})
	return factor
}

func TestTablesPauseUnlessTheyFallBehind(t *testing.T) {
	with := func(sublevels int32, memtables int64) func(*Store) {
		m := &pebble.Metrics{}
		m.Levels[0].Sublevels, m.MemTable.Count = sublevels, memtables
		return func(s *Store) { s.pacer.update(m) }
	}
	for _, c := range []struct {
		name              string
		prepare           func(*Store)
		flush, compaction time.Duration
	}{
		{"idle node", func(*Store) {}, 1, 1},
		{"busy node", (*Store).PaceTables, 8, 8},
		{"three sublevels", with(3, 2), 8, 8},
		{"four sublevels", with(4, 2), 8, 4},
		{"five sublevels", with(5, 2), 8, 2},
		{"six sublevels", with(6, 2), 8, 1},
		{"fifty sublevels", with(50, 2), 8, 1},
		{"another memtable waits", with(0, 3), 1, 8},
		{"memtables fill quickly", func(s *Store) {
			m := &pebble.Metrics{}
			m.WAL.BytesIn = s.pacer.memtableBytes / 4
			s.pacer.update(m)
		}, 1, 8},
		{"the load has ended", func(s *Store) {
			s.PaceTables()
			time.Sleep(3 * time.Second)
		}, 1, 1},
		{"full disk", func(s *Store) {
			s.full.Store(true)
			s.PaceTables()
		}, 1, 1},
		{"a caller waits", func(s *Store) {
			s.PaceTables()
			s.pacer.suspend()
		}, 1, 1},
		{"its wait has ended", func(s *Store) {
			s.PaceTables()
			resume := s.pacer.suspend()
			resume()
		}, 8, 8},
	} {
		flush, compaction := slowdownOf(t, flushCategory, c.prepare), slowdownOf(t, compactionCategory, c.prepare)
		if flush != c.flush || compaction != c.compaction {
			t.Errorf("%s: a flush takes %d times as long and a compaction %d, want %d and %d",
				c.name, flush, compaction, c.flush, c.compaction)
		}
	}
}
