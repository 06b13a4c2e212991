package persistence

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/granary-dev/granary/internal/pace"
	"github.com/granary-dev/granary/internal/retry"
)

const (
	// maxSlowdown leaves a flush or a compaction an eighth of a CPU.
	maxSlowdown = 8
	// level0Unpaced is the number of L0 sublevels from which compactions do not pause.
	level0Unpaced = 6
	// maxPacedSlice bounds the work that one pause pays for. A longer slice was mostly a wait.
	maxPacedSlice = 20 * time.Millisecond
	// pacingTerm outlasts the second between two calls of [Store.PaceTables].
	pacingTerm = 2 * time.Second
)

// tablePacer spreads flushes and compactions over time. Replicas store the same bytes, so they write their tables at
// the same time, and no quorum avoids the delay. See docs/adr/0025-admission-control.md.
type tablePacer struct {
	memtableBytes uint64
	waiters       atomic.Int32

	mu        sync.Mutex
	until     time.Time
	slowdowns map[vfs.DiskWriteCategory]int
	written   uint64 // to the WAL, at the last update
}

// PaceTables makes flushes and compactions pause for client work, unless they fall behind. Call it every second while
// there is such work.
func (s *Store) PaceTables() {
	if !s.Full() {
		s.pacer.update(s.RecentMetrics())
	}
}

func (p *tablePacer) update(m *pebble.Metrics) {
	p.mu.Lock()
	defer p.mu.Unlock()
	spareSublevels := max(level0Unpaced-m.Levels[0].Sublevels, 0)
	p.slowdowns = map[vfs.DiskWriteCategory]int{compactionCategory: min(1<<spareSublevels, maxSlowdown)}
	fillsSlowly := m.WAL.BytesIn < p.written+p.memtableBytes/maxSlowdown
	if fillsSlowly && m.MemTable.Count <= 2 { // one takes writes, and the other is being flushed
		p.slowdowns[flushCategory] = maxSlowdown
	}
	p.until, p.written = time.Now().Add(pacingTerm), m.WAL.BytesIn
}

// suspend ends the pauses while the caller waits for a flush or a compaction.
func (p *tablePacer) suspend() (resume func()) {
	p.waiters.Add(1)
	return func() { p.waiters.Add(-1) }
}

// slowdown returns the factor by which pauses prolong the work.
func (p *tablePacer) slowdown(work vfs.DiskWriteCategory) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.waiters.Load() > 0 || time.Now().After(p.until) {
		return 1
	}
	return max(p.slowdowns[work], 1)
}

// wrap makes the writer of a table pause.
func (p *tablePacer) wrap(f vfs.File, work vfs.DiskWriteCategory) vfs.File {
	ctx := pace.With(context.Background(), tableBudget{p, work})
	return pacedFile{f, func() { pace.Yield(ctx) }}
}

type pacedFile struct {
	vfs.File
	yield func()
}

func (f pacedFile) Write(p []byte) (int, error) {
	f.yield()
	return f.File.Write(p)
}

// tableBudget implements [pace.Budget].
type tableBudget struct {
	pacer *tablePacer
	work  vfs.DiskWriteCategory
}

func (b tableBudget) Contended() bool { return b.pacer.slowdown(b.work) > 1 }

func (tableBudget) CPUTime() time.Duration { return 0 }

func (b tableBudget) Spend(ctx context.Context, slice time.Duration) {
	retry.Sleep(ctx, min(slice, maxPacedSlice)*time.Duration(b.pacer.slowdown(b.work)-1))
}
