package engine

import (
	"context"
	"time"

	"golang.org/x/sync/semaphore"
)

const (
	// archiveTimeout is shorter than the time that a forwarding node waits, so that its client learns the cause.
	archiveTimeout = 10 * time.Second
	// A node runs archiveWorkers reads of archived grains at once, out of at most archiveQueue.
	archiveWorkers = 16
	archiveQueue   = 1024
)

// archiveReads returns the function that runs the replicas' archive reads in the background.
func (e *Engine) archiveReads() func(fetch func(context.Context)) bool {
	queue, workers := semaphore.NewWeighted(archiveQueue), semaphore.NewWeighted(archiveWorkers)
	return func(fetch func(context.Context)) bool {
		if !e.Tasks.Enter() {
			return false
		}
		defer e.Tasks.Leave()
		if !queue.TryAcquire(1) {
			return false
		}
		e.Tasks.Go(func(ctx context.Context) {
			defer queue.Release(1)
			ctx, cancel := context.WithTimeout(ctx, archiveTimeout)
			defer cancel()
			if workers.Acquire(ctx, 1) == nil { // otherwise fetch reports the timeout
				defer workers.Release(1)
			}
			fetch(ctx)
		})
		return true
	}
}
