package kafka

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/granary-dev/granary/messaging/broker"
)

const (
	// silence is how long a partition may go without a probe, or without progress while it is behind, before the feeds
	// of apps treat it as stalled.
	silence = 3 * maxWatchInterval
	maxEnds = 64
)

// backlog is what a source knows of the records that wait in a partition. The watcher and the poller both update it.
type backlog struct {
	mu sync.Mutex
	// ends are the high watermarks that the source has seen and not reached, in ascending order.
	ends []end
	next int64
	// stable is an offset up to which records can be fetched.
	stable int64
	// probed is the start of the last successful probe, and moved the time of the last progress.
	probed, moved time.Time
	// failed means that the last probe did.
	failed bool
}

// end is a high watermark. Its records were not there at the time absent, and have waited from since on.
type end struct {
	offset        int64
	absent, since time.Time
}

func (b *backlog) add(offset int64, now time.Time) {
	n := len(b.ends)
	switch {
	case offset <= b.next, n > 0 && offset <= b.ends[n-1].offset:
		return
	case n == maxEnds:
		b.ends[n-1].offset = offset
		return
	case n == 0:
		b.moved = now
	}
	if now.Sub(b.probed) > silence {
		now = b.probed
	}
	b.ends = append(b.ends, end{offset, b.probed, now})
}

func (b *backlog) reach(next int64) {
	b.next = max(b.next, next)
	b.ends = slices.DeleteFunc(b.ends, func(e end) bool { return e.offset <= b.next })
}

// probe takes the next offset to read, and the high watermark from a request that was sent at start.
func (b *backlog) probe(next, highWatermark int64, start time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.stable == 0 && b.probed.IsZero() {
		b.stable = highWatermark
	}
	b.reach(next)
	b.add(highWatermark, start)
	b.probed, b.failed = start, false
}

func (b *backlog) probeFailed() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.failed = true
}

// unreachable is false for a partition that awaits its first probe.
func (b *backlog) unreachable(now time.Time) bool {
	return b.failed || !b.probed.IsZero() && now.Sub(b.probed) > silence
}

func (b *backlog) fetched(f kgo.FetchPartition, now time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.add(f.HighWatermark, now)
	b.stable = f.LastStableOffset
	if b.stable < 0 { // a broker without transactions
		b.stable = f.HighWatermark
	}
}

func (b *backlog) advanced(next int64, now time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.reach(next)
	b.moved = now
}

// readable returns the end of the records that can be fetched, and for how long the partition has made no progress.
func (b *backlog) readable(now time.Time) (end int64, known bool, idle time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.stable, !b.probed.IsZero(), now.Sub(b.moved)
}

// state reports whether the partition is unreachable, and whether it is known to have records that are not stored.
func (b *backlog) state(now time.Time) (unreachable, behind bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.unreachable(now), len(b.ends) > 0
}

// progress converts its times to the cluster's clock, which shows clusterNow at now.
func (b *backlog) progress(now time.Time, clusterNow int64) broker.PartitionProgress {
	b.mu.Lock()
	defer b.mu.Unlock()
	convert := func(t time.Time) int64 { return max(0, clusterNow-now.Sub(t).Microseconds()) }
	unreachable := b.unreachable(now)
	if len(b.ends) > 0 {
		return broker.PartitionProgress{Through: convert(b.ends[0].absent), Behind: true,
			BehindSince: convert(b.ends[0].since), Stalled: unreachable || now.Sub(b.moved) > silence,
			Unreachable: unreachable}
	}
	probed, silent := convert(b.probed), unreachable || b.probed.IsZero()
	return broker.PartitionProgress{Through: probed, Behind: silent, BehindSince: probed, Stalled: silent,
		Unreachable: unreachable}
}

// report returns the progress of all partitions.
func (r *reader) report(now int64) (all []broker.PartitionProgress) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, p := range r.partitions {
		progress := p.backlog.progress(time.Now(), now)
		progress.Name, progress.Producer = fmt.Sprintf("partition %d of Kafka topic %s", p.id, r.From), p.producer
		all = append(all, progress)
	}
	return all
}
