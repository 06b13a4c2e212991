package persistence

import (
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/granary-dev/granary/persistence/pebbledb"
)

// metricsTimeout is how long [Store.RecentMetrics] waits for one reading.
const metricsTimeout = 200 * time.Millisecond

// metricsReader runs one reading of Pebble's metrics at a time.
type metricsReader struct {
	mu       sync.Mutex
	last     *pebble.Metrics
	done     chan struct{} // of the reading in progress, or nil
	deadline time.Time
	closed   bool
	readings sync.WaitGroup
}

// Metrics of the store. The call waits while Pebble syncs its MANIFEST.
func (s *Store) Metrics() *pebble.Metrics { return s.db.Metrics() }

// RecentMetrics is [Store.Metrics] for monitoring: while the disk hangs, it returns the last result, which must not be
// modified.
func (s *Store) RecentMetrics() *pebble.Metrics {
	r := &s.metrics
	if done, deadline := r.start(s.db); done != nil {
		select {
		case <-done:
		case <-time.After(time.Until(deadline)):
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.last
}

// start begins a reading unless one is in progress.
func (r *metricsReader) start(db pebbledb.DB) (done <-chan struct{}, deadline time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.done == nil && !r.closed {
		r.done, r.deadline = make(chan struct{}), time.Now().Add(metricsTimeout)
		r.readings.Go(func() { r.finish(db.Metrics()) })
	}
	return r.done, r.deadline
}

func (r *metricsReader) finish(m *pebble.Metrics) {
	r.mu.Lock()
	defer r.mu.Unlock()
	close(r.done)
	r.last, r.done = m, nil
}

func (r *metricsReader) close() {
	r.mu.Lock()
	r.closed = true
	r.mu.Unlock()
	r.readings.Wait()
}
