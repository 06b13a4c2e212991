package engine

import (
	"context"
	"runtime"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/capacity/admission"
	"github.com/granary-dev/granary/internal/pace"
)

const (
	// archiveTimeout is shorter than the time that a forwarding node waits, so that its client learns the cause.
	archiveTimeout = 10 * time.Second
	// A node runs archiveWorkers reads of archived grains at once, out of at most archiveQueue.
	archiveWorkers = 16
	archiveQueue   = 1024
	// minScanWorkers hides some latency of the archive on a small node.
	minScanWorkers = 4
)

// archiveReads returns the function that runs the replicas' archive reads in the background.
// Scans have their own workers, so that they do not delay clients' reads of history.
func (e *Engine) archiveReads() func(*actors.Read, func(context.Context)) bool {
	queue, readers := semaphore.NewWeighted(archiveQueue), semaphore.NewWeighted(archiveWorkers)
	halfOfCPUs := int64(max(1, runtime.GOMAXPROCS(0)/2))
	scanWorkers := max(minScanWorkers, halfOfCPUs)
	scanners := semaphore.NewWeighted(scanWorkers)
	return func(read *actors.Read, fetch func(context.Context)) bool {
		workers, weight := readers, int64(1)
		work, scan := read.JobWork()
		if scan {
			workers = scanners
		}
		if scan && e.Admission.Contended() { // a page is not divided, so calls need a CPU beside it
			weight = scanWorkers / halfOfCPUs
		}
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
			if scan && !work.Unpaced {
				ctx = pace.With(ctx, e.Admission)
			}
			// If either wait fails, fetch reports the timeout.
			err := e.Admission.Wait(ctx, admission.Maintenance, work.Cost)
			if err != nil || scan && work.Run == nil { // a lookup must not wait for other queries' pages
				fetch(ctx)
				return
			}
			err = workers.Acquire(ctx, weight)
			if err == nil {
				defer workers.Release(weight)
			}
			pace.Resume(ctx)
			fetch(ctx)
			pace.Yield(ctx) // it holds the worker, and so delays the next page instead of this one
		})
		return true
	}
}
