package ingest

import (
	"sync/atomic"

	"github.com/granary-dev/granary/grains/app"
)

// appTimes is what a node knows of an app's event times. It spares a stream that is merely behind the clock, such as a
// backlog, the reads for late events. One request per [app.MaxAge] reads anyway, to learn what other nodes have taken.
type appTimes struct {
	// newest is the latest time of a decided event or of a key, and watermark that of a decision on history.
	newest, watermark atomic.Int64
	// keysRead and orderRead are the times of the last reads.
	keysRead, orderRead atomic.Int64
	// allNoted says that the watermark covers all history. Until then, ordered is the result of the last search.
	allNoted atomic.Bool
	ordered  atomic.Pointer[orderedImport]
}

func (b *Batch) times() *appTimes {
	times, ok := b.service.times.Load(b.app)
	if !ok {
		times, _ = b.service.times.LoadOrStore(b.app, &appTimes{})
	}
	return times.(*appTimes)
}

// mayBeLate reports whether the keys of an event must be read.
func (t *appTimes) mayBeLate(at, now, allowed int64) bool {
	return t.newest.Load()-at > allowed || claim(&t.keysRead, now)
}

// mayPrecedeHistory reports whether the order of the history must be read for an event.
func (t *appTimes) mayPrecedeHistory(at, now int64) bool {
	return at < t.watermark.Load() || claim(&t.orderRead, now)
}

// claim reports whether the caller makes the next read.
func claim(last *atomic.Int64, now int64) bool {
	before := last.Load()
	return max(now-before, before-now) >= app.MaxAge.Microseconds() && last.CompareAndSwap(before, now)
}

func raise(v *atomic.Int64, to int64) {
	for before := v.Load(); before < to && !v.CompareAndSwap(before, to); {
		before = v.Load()
	}
}
