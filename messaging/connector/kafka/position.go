package kafka

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/twmb/franz-go/pkg/kgo"

	brokerv1 "github.com/granary-dev/granary/proto/granary/broker/v1"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

const (
	// offsetBits are the low bits of a sequence. The others count truncations, so that sequences never decrease.
	offsetBits = 48
	// denseSamples is how many of the newest records are all sampled.
	denseSamples = 16
)

// partition is the position in a Kafka partition. The watcher owns it until it is started, and then the poller does.
type partition struct {
	id         int32
	producer   string
	generation uint64
	checkpoint *brokerv1.Checkpoint
	checked    time.Time // when the log last matched the checkpoint

	next    atomic.Int64 // the offset after the stored records
	blocked atomic.Pointer[stall]
	progress
	queue   queue
	backlog backlog
}

func (p *partition) sequence(next int64) uint64 { return p.generation<<offsetBits | uint64(next) }

// producer is stored in journals and must never change.
func (r *reader) producer(topicID []byte, partition int32) string {
	var id [16]byte
	copy(id[:], topicID)
	return fmt.Sprintf("kafka-%.16x-%d", sha256.Sum256(append([]byte(r.From), id[:]...)), partition)
}

// load finds a partition's position. Each topic id has its own producer, so a recreated topic starts at offset 0. The
// exception is a topic that was read before it had an id: it keeps the producer without one. That producer also
// remembers the latest id, for brokers that do not report it yet.
func (r *reader) load(ctx context.Context, id int32) (*partition, error) {
	p := &partition{id: id, producer: r.producer(nil, id)}
	stored, err := r.position(ctx, p.producer)
	if err != nil {
		return nil, err
	}
	topicID := stored.Checkpoint.TopicId
	if r.topicID != [16]byte{} {
		topicID = r.topicID[:]
	}
	if anchor := stored.Checkpoint; topicID != nil {
		own, err := r.position(ctx, r.producer(topicID, id))
		if err != nil {
			return nil, err
		}
		if !bytes.Equal(anchor.TopicId, topicID) {
			anchor.Moved = anchor.TopicId != nil || own.LastSequence > 0 || stored.LastSequence == 0
			anchor.TopicId = topicID
			if err := r.advance(ctx, &pb.PublishRequest{Producer: p.producer}, stored); err != nil {
				return nil, err
			}
		}
		if anchor.Moved || own.LastSequence > 0 {
			p.producer, stored = r.producer(topicID, id), own
		}
	}
	p.generation, p.checkpoint = stored.LastSequence>>offsetBits, stored.Checkpoint
	p.next.Store(int64(stored.LastSequence & (1<<offsetBits - 1)))
	return p, nil
}

func (r *reader) position(ctx context.Context, producer string) (*brokerv1.Producer, error) {
	stored, err := r.topics.Position(ctx, r.target, producer)
	if err != nil {
		return nil, err
	}
	stored.Checkpoint = cmp.Or(stored.Checkpoint, &brokerv1.Checkpoint{LeaderEpoch: -1})
	return stored, nil
}

// save stores messages together with the offset after them.
func (r *reader) save(ctx context.Context, p *partition, next int64, messages []*pb.TopicMessage) error {
	if next >= 1<<offsetBits {
		return fmt.Errorf("offset %d of partition %d is too large to store", next, p.id)
	}
	err := r.advance(ctx, &pb.PublishRequest{Producer: p.producer, Messages: messages},
		&brokerv1.Producer{LastSequence: p.sequence(next), Checkpoint: p.checkpoint})
	if err == nil {
		p.next.Store(next)
	}
	return err
}

func (r *reader) advance(ctx context.Context, req *pb.PublishRequest, to *brokerv1.Producer) error {
	last, err := r.topics.Advance(ctx, r.target, req, to)
	if err == nil && last > to.LastSequence {
		return errors.New("another node has stored later records; continuing after them")
	}
	return err
}

// fingerprint is stored in journals and must never change.
func fingerprint(r *kgo.Record) uint32 {
	var b [24]byte
	for i, n := range [...]uint64{uint64(r.Timestamp.UnixMilli()), xxhash.Sum64(r.Key), xxhash.Sum64(r.Value)} {
		binary.LittleEndian.PutUint64(b[8*i:], n)
	}
	return uint32(xxhash.Sum64(b[:]))
}

// sample adds records to the checkpoint and thins out the older ones. No gap grows larger than the number of offsets
// after it, so a few dozen samples cover any log.
func (p *partition) sample(records ...*kgo.Record) {
	c := p.checkpoint
	for _, r := range records {
		c.Offsets, c.Hashes, c.LeaderEpoch = append(c.Offsets, r.Offset), append(c.Hashes, fingerprint(r)), r.LeaderEpoch
	}
	n := len(c.Offsets)
	kept := max(n-denseSamples, 0)
	for i := kept - 1; i >= 0; i-- {
		if i == 0 || c.Offsets[kept]-c.Offsets[i-1] > c.Offsets[n-1]-c.Offsets[kept] {
			kept--
			c.Offsets[kept], c.Hashes[kept] = c.Offsets[i], c.Hashes[i]
		}
	}
	c.Offsets, c.Hashes = slices.Delete(c.Offsets, 0, kept), slices.Delete(c.Hashes, 0, kept)
}

// lastSample returns the offset of the newest sample, or -1.
func (p *partition) lastSample() int64 {
	if offsets := p.checkpoint.Offsets; len(offsets) > 0 {
		return offsets[len(offsets)-1]
	}
	return -1
}
