package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/proto"
)

// recheckAfter is shorter than a broker takes to come back with another log.
const recheckAfter = time.Second

var errLogChanged = errors.New("the log no longer continues at the stored offset; looking for the new position")

// checkContinuity returns an error unless fetched records follow the earlier ones. The client detects a truncation only
// by leader epoch, or while the log is still shorter.
func (r *reader) checkContinuity(ctx context.Context, p *partition, fetched kgo.FetchPartition) error {
	next, first := p.fetched(), fetched.Records[0].Offset
	if first < next || min(fetched.LogStartOffset, first) > next {
		return errLogChanged
	}
	if time.Since(p.checked) < min(recheckAfter, r.stallAfter) {
		return nil
	}
	offset, hash := p.lastSample(), uint32(0)
	switch queued, hashes := p.queue.Items, p.checkpoint.Hashes; {
	case len(queued) > 0:
		offset, hash = next-1, fingerprint(queued[len(queued)-1].Value)
	case offset < 0:
		return nil
	default:
		hash = hashes[len(hashes)-1]
	}
	record, err := r.probe.record(ctx, p.id, offset)
	if record != nil && fingerprint(record) != hash {
		return errLogChanged
	}
	return err
}

// start moves a partition's position to where the log continues, and begins to consume there.
func (r *reader) start(ctx context.Context, p *partition, b bounds) error {
	stored := p.next.Load()
	next, exact, err := r.locate(ctx, p, b)
	if err != nil {
		return err
	}
	moved := &partition{id: p.id, producer: p.producer, generation: p.generation, checkpoint: proto.CloneOf(p.checkpoint)}
	if next < stored {
		c := moved.checkpoint
		n, _ := slices.BinarySearch(c.Offsets, next)
		c.Offsets, c.Hashes, c.LeaderEpoch = c.Offsets[:n], c.Hashes[:n], -1
		moved.generation++
	}
	deleted := next < b.start && next == stored && stored > 0
	next = max(next, b.start)
	sampled := moved.lastSample()
	if err := r.fillSamples(ctx, moved, b.start, next); err != nil {
		return err
	}
	if moved.sequence(next) != p.sequence(stored) && stored > 0 || moved.lastSample() != sampled {
		if err := r.save(ctx, moved, next, nil); err != nil {
			return err
		}
	}
	if moved.generation != p.generation {
		remedy := "compare the stored messages from that offset on with Kafka, which no longer has them"
		if !exact {
			remedy += "; some records may be stored twice, with the same kafka-origin header"
		}
		if !exact && p.lastSample() < 0 && next > b.start {
			remedy += "; the offset is that of the latest election, so also check for missing records before it"
		}
		r.reportGap("truncated", fmt.Sprintf("partition %d of %s was truncated; reading continues at offset %d instead of %d",
			p.id, r.From, next, stored), remedy)
	} else if deleted {
		r.reportGap("deleted", fmt.Sprintf("offsets %d to %d of partition %d of %s were deleted before they were read",
			stored, next-1, p.id, r.From), "raise the Kafka topic's retention")
	}
	p.generation, p.checkpoint, p.checked, p.started = moved.generation, moved.checkpoint, time.Now(), true
	p.next.Store(next)
	r.mu.Lock() // orders these writes before the poller's reads
	defer r.mu.Unlock()
	r.client.AddConsumePartitions(map[string]map[int32]kgo.Offset{r.From: {p.id: kgo.NewOffset().At(next)}})
	return nil
}

func (r *reader) reportGap(reason, what, remedy string) {
	r.monitor.Gaps.WithLabelValues(r.From, r.To, reason).Inc()
	r.monitor.Log.Info("moving a Kafka position", "reason", what) // the alarm logs only one partition per minute
	r.notify("kafka_source_gap", fmt.Sprintf("Kafka source %s: %s", r.Name(), what), remedy)
}

// locate returns the first offset at which the log differs from what is stored, or the stored offset. A result that
// is not exact is too low, so records are stored twice but none is skipped. Only without samples may it be too high.
func (r *reader) locate(ctx context.Context, p *partition, b bounds) (_ int64, exact bool, _ error) {
	c, stored := p.checkpoint, p.next.Load()
	if b.end < stored {
		// The high watermark can fall back after an election while the records still exist.
		if _, _, err := r.probe.fetch(ctx, p.id, stored); !errors.Is(err, kerr.OffsetOutOfRange) {
			return 0, false, cmp.Or(err, errors.New("its high watermark is below the stored offset"))
		}
	}
	// The logs are equal before low, and differ at high.
	low, high := int64(0), min(stored, b.end)
	for i := len(c.Offsets) - 1; i >= 0 && c.Offsets[i] >= b.start && low == 0; i-- {
		if c.Offsets[i] >= high {
			continue
		}
		switch record, err := r.probe.record(ctx, p.id, c.Offsets[i]); {
		case err != nil:
			return 0, false, err
		case record == nil: // compacted
		case fingerprint(record) == c.Hashes[i]:
			low = c.Offsets[i] + 1
		default:
			high = c.Offsets[i]
		}
	}
	if low == high {
		return low, true, nil
	}
	// Epochs start again in a recreated topic, so they count only in a log that may be the same.
	if p.lastSample() == stored-1 && (low > 0 || high == stored) {
		end, err := r.probe.epochEnd(ctx, p.id, c.LeaderEpoch)
		if err != nil || end >= low && end <= high {
			return end, true, err
		}
	}
	if high == stored {
		return stored, true, nil
	}
	// A position from a release without checkpoints has no samples. A truncation comes with an election, so the
	// latest one is the best estimate. Without one, the topic was probably recreated.
	if p.lastSample() < 0 {
		end, err := r.probe.epochEnd(ctx, p.id, r.probe.leader(p.id).epoch-1)
		return min(max(end, 0), high), false, err
	}
	return low, false, nil
}

// fillSamples samples the records before next that were stored without a checkpoint, or whose samples were thinned.
func (r *reader) fillSamples(ctx context.Context, p *partition, start, next int64) error {
	var records []*kgo.Record
	first := max(start, p.lastSample()+1)
	for distance := int64(1); next-distance >= first; distance += max(1, distance/denseSamples*denseSamples) {
		record, err := r.probe.record(ctx, p.id, next-distance)
		if err != nil {
			return err
		}
		if record != nil {
			records = append(records, record)
		}
	}
	slices.Reverse(records)
	p.sample(records...)
	return nil
}
