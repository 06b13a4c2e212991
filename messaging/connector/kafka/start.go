package kafka

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	brokerv1 "github.com/granary-dev/granary/proto/granary/broker/v1"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

// These are the sequences of the producer that records a source's start. They are stored in journals.
const (
	// startResolved has the first offset of each partition in its checkpoint.
	startResolved = 1
	// startApplied means that the partitions have their own positions.
	startApplied = 2
)

// startTimestamp returns the source's start as ListOffsets takes it.
func (s Source) startTimestamp() (int64, error) {
	switch s.Start {
	case "", "beginning":
		return earliest, nil
	case "end":
		return latest, nil
	}
	t, err := time.Parse(time.RFC3339, s.Start)
	if err != nil || t.UnixMilli() < 0 {
		return 0, errors.New("start: want beginning, end, or a time with its zone such as 2026-03-01T00:00:00Z")
	}
	return t.UnixMilli(), nil
}

// applyStart gives the partitions of a new source their first positions. It does so once, so a restart skips nothing,
// and a later partition or a recreated topic is read in full.
func (r *reader) applyStart(ctx context.Context) error {
	timestamp, err := r.startTimestamp()
	if err != nil || timestamp == earliest {
		return err
	}
	producer := &pb.PublishRequest{Producer: r.producer(nil, 0) + "-start"}
	start, err := r.topics.Position(ctx, r.target, producer.Producer)
	if err != nil || start.LastSequence == startApplied {
		return err
	}
	if start.LastSequence == 0 && !slices.ContainsFunc(r.partitions, (*partition).hasPosition) {
		start, err = r.resolveStart(ctx, producer, timestamp)
		if err != nil {
			return err
		}
	}
	err = r.skipTo(ctx, start.Checkpoint)
	if err != nil {
		return err
	}
	_, err = r.topics.Advance(ctx, r.target, producer, &brokerv1.Producer{LastSequence: startApplied})
	return err
}

func (p *partition) hasPosition() bool { return p.sequence(p.next.Load()) > 0 }

// resolveStart stores the offsets of all partitions in one write, because the end moves on during a crash.
func (r *reader) resolveStart(ctx context.Context, producer *pb.PublishRequest, timestamp int64,
) (*brokerv1.Producer, error) {
	if timestamp > time.Now().UnixMilli() {
		return nil, fmt.Errorf("its start, %s, is in the future", r.Start)
	}
	// A partition without a record from that time on keeps its end.
	offsets := make([]int64, len(r.partitions))
	for _, t := range slices.Compact([]int64{latest, timestamp}) {
		err := r.probe.findOffsets(ctx, t, offsets)
		if err != nil {
			return nil, fmt.Errorf("finding its start: %w", err)
		}
	}
	start := &brokerv1.Producer{LastSequence: startResolved,
		Checkpoint: &brokerv1.Checkpoint{TopicId: r.topicID[:], Offsets: offsets}}
	last, err := r.topics.Advance(ctx, r.target, producer, start)
	if err == nil && last > startResolved {
		return nil, errors.New("another node has started the source; continuing from its offsets")
	}
	return start, err
}

// skipTo takes the checkpoint of [startResolved], or nil.
func (r *reader) skipTo(ctx context.Context, start *brokerv1.Checkpoint) error {
	if start == nil || errors.Is(checkTopicID([16]byte(start.TopicId), r.topicID), errRecreated) {
		return nil
	}
	for i, p := range r.partitions {
		if i >= len(start.Offsets) || p.hasPosition() {
			continue
		}
		err := r.save(ctx, p, start.Offsets[i], nil)
		if err != nil {
			return err
		}
	}
	return nil
}

// findOffsets sets the offset of each partition that has one for a timestamp. The end precedes any open transaction.
func (b *probe) findOffsets(ctx context.Context, timestamp int64, offsets []int64) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	req := kmsg.NewPtrListOffsetsRequest()
	req.IsolationLevel = 1
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: b.topic}}
	for p := range offsets {
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, kmsg.ListOffsetsRequestTopicPartition{
			Partition: int32(p), CurrentLeaderEpoch: -1, Timestamp: timestamp, MaxNumOffsets: 1})
	}
	res, err := req.RequestWith(ctx, b.client)
	if err != nil {
		return err
	}
	if len(res.Topics) != 1 || len(res.Topics[0].Partitions) != len(offsets) {
		return errors.New("the brokers' responses lack a partition")
	}
	for _, p := range res.Topics[0].Partitions {
		switch {
		case p.ErrorCode != 0:
			return fmt.Errorf("partition %d: %w", p.Partition, kerr.ErrorForCode(p.ErrorCode))
		case p.Partition < 0 || int(p.Partition) >= len(offsets):
			return fmt.Errorf("the response lists partition %d of %d", p.Partition, len(offsets))
		case p.Offset >= 0:
			offsets[p.Partition] = p.Offset
		}
	}
	return nil
}
