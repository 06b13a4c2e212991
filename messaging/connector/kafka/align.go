package kafka

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/granary-dev/granary/messaging/align"
)

const (
	// The partitions of one step are written concurrently. A step is well within what an app's feed reads ahead.
	stepRecords = 8000
	stepBytes   = 8 << 20
	stepWrites  = 64
	// queueBytes is shared by the partitions. One that has used its share is not fetched.
	queueBytes = 32 << 20
	// fetchWait also limits how long a partition waits for its first fetch after a pause.
	fetchWait = 250 * time.Millisecond
)

// queue holds the records of a partition that are fetched but not stored. Only the poller uses it.
type queue struct {
	align.Lane[*kgo.Record]
	bytes  int64
	paused bool
	// highWatermark is that of the last fetch.
	highWatermark int64
	// lost is when the partition became unreachable, or zero. passedBy counts the others' records since then.
	lost     time.Time
	passedBy int
}

// fetched returns the offset after the fetched records.
func (p *partition) fetched() int64 {
	if n := len(p.queue.Items); n > 0 {
		return p.queue.Items[n-1].Value.Offset + 1
	}
	return p.next.Load()
}

// trackOutage counts a partition as lost until it is reachable, and the records from its outage have been fetched.
func (p *partition) trackOutage(now time.Time) {
	q := &p.queue
	switch unreachable, behind := p.backlog.state(now); {
	case unreachable && q.lost.IsZero():
		q.lost, q.passedBy = now, 0
	case !unreachable && (!behind || len(q.Items) > 0):
		q.lost, q.passedBy = time.Time{}, 0
	}
}

func (r *reader) enqueue(ctx context.Context, p *partition, fetched kgo.FetchPartition) error {
	p.backlog.fetched(fetched, time.Now())
	err := r.checkContinuity(ctx, p, fetched)
	if err != nil {
		return fmt.Errorf("partition %d: %w", p.id, err)
	}
	p.checked, p.queue.highWatermark = time.Now(), fetched.HighWatermark
	length := float64(max(1, fetched.HighWatermark-fetched.LogStartOffset))
	for _, record := range fetched.Records {
		p.queue.bytes += sizeOf(record)
		// Partitions with equal timestamps advance by the same share of their records.
		share := float64(record.Offset-fetched.LogStartOffset) / length
		p.queue.Items = append(p.queue.Items, align.Item[*kgo.Record]{Value: record,
			Time:  max(0, record.Timestamp.UnixMicro()),
			Order: align.Order{Published: math.MaxInt64, Index: uint64(share * math.MaxUint32)}})
	}
	return nil
}

// nextStep removes the earliest records from the queues, and returns them by partition. In a backlog, it stops where a
// partition may have earlier ones in Kafka, unless that partition is stalled. The others pass an unreachable partition
// by little, so that the feeds of apps still find its records.
func (r *reader) nextStep(partitions []*partition) map[int32][]*kgo.Record {
	lanes, waiting := make([]*align.Lane[*kgo.Record], len(partitions)), int64(0)
	for i, p := range partitions {
		end, known, idle := p.backlog.readable(time.Now())
		lanes[i] = &p.queue.Lane
		lanes[i].Open = (!known || end > p.fetched()) && idle < r.stallAfter
		waiting += max(0, end-p.next.Load())
	}
	for _, p := range partitions {
		p.trackOutage(time.Now())
		q := &p.queue
		q.Open = q.Open && waiting > stepRecords || q.passedBy >= stepRecords && time.Since(q.lost) < r.stallAfter
		q.Schedule()
	}
	step, records, bytes := map[int32][]*kgo.Record{}, 0, int64(0)
	for head := range align.Merge(lanes) {
		step[head.Value.Partition] = append(step[head.Value.Partition], head.Value)
		records, bytes = records+1, bytes+sizeOf(head.Value)
		if records == stepRecords || bytes >= stepBytes {
			break
		}
	}
	for _, p := range partitions {
		p.queue.passedBy += records - len(step[p.id])
	}
	for id, taken := range step {
		for _, record := range taken {
			partitions[id].queue.Pop()
			partitions[id].queue.bytes -= sizeOf(record)
		}
	}
	return step
}

// step stores the earliest records, and reports whether there were any.
func (r *reader) step(ctx context.Context) (bool, error) {
	r.mu.Lock()
	partitions := r.partitions
	r.mu.Unlock()
	step := r.nextStep(partitions)
	r.limitQueues(partitions)
	writes, ctx := errgroup.WithContext(ctx)
	writes.SetLimit(stepWrites)
	for id, records := range step {
		writes.Go(func() error { return r.store(ctx, partitions[id], records) })
	}
	err := writes.Wait()
	for _, p := range partitions {
		// A partition that only waits for its turn is not stalled.
		waits := len(p.queue.Items) > 1 || len(p.queue.Items) == 1 && !p.queue.Open
		if waits || len(step[p.id]) > 0 {
			p.backlog.advanced(p.next.Load(), time.Now())
		}
	}
	return len(step) > 0, err
}

// limitQueues pauses the fetches of the partitions that are far ahead.
func (r *reader) limitQueues(partitions []*partition) {
	share := max(queueBytes/max(len(partitions), 1), 32<<10)
	r.client.UpdateFetchMaxBytes(fetchBytes, int32(min(share, 1<<20)))
	for _, p := range partitions {
		full := p.queue.bytes > int64(share) && len(p.queue.Items) > 1
		switch {
		case full && !p.queue.paused:
			r.client.PauseFetchPartitions(map[string][]int32{r.From: {p.id}})
		case !full && p.queue.paused:
			r.client.ResumeFetchPartitions(map[string][]int32{r.From: {p.id}})
		}
		p.queue.paused = full
	}
}
