package broker

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/cespare/xxhash/v2"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/intake"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/system/queue"
	brokerv1 "github.com/granary-dev/granary/proto/granary/broker/v1"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

const (
	maxMessageBytes = 1 << 20
	maxIDBytes      = 200
	maxDelay        = 10 * 366 * 24 * time.Hour

	// A record ends at these sizes, because reading one message decodes all of them. They also determine the ids
	// derived from a batch id, so they must be the same on every node.
	recordMessages = 500
	recordBytes    = 128 << 10
)

// Publish implements TopicService.Publish.
func (b *Broker) Publish(ctx context.Context, req *pb.PublishRequest) (*pb.PublishResponse, error) {
	// Use the cached topic while confirming it. If it was deleted, nobody reads what this writes.
	if cached := b.registry.Load(); cached != nil {
		if topic := queue.Find(cached.state.Topics, req.Topic); topic != nil {
			confirm := b.grains.StartGet(ctx, registryGrain)
			res, failed := b.publish(ctx, topic, req)
			registry, err := b.decodeRegistry(confirm())
			if err != nil || queue.Find(registry.Topics, req.Topic).GetId() == topic.Id {
				return res, cmp.Or(failed, shardcall.UncertainIf(true, err))
			}
		}
	}
	topic, err := b.Topic(ctx, req.Topic)
	if err != nil {
		return nil, err
	}
	return b.publish(ctx, topic, req)
}

func (b *Broker) publish(ctx context.Context, topic *pb.Topic, req *pb.PublishRequest) (*pb.PublishResponse, error) {
	if err := checkPublish(topic, req, b.clock.Now()); err != nil {
		return nil, err
	}
	records := pack(topic, req)
	if req.Producer != "" {
		return b.produce(ctx, topic, req, records)
	}
	events := make([]actors.Event, len(records))
	for i, r := range records {
		var err error
		if events[i], err = b.grains.Event(r.grain, r.event()); err != nil {
			return nil, err
		}
		events[i].ID = r.id
	}
	markBatch(events, records, b.Now().UnixMicro())
	results, err := b.commit(ctx, events, false)
	res := &pb.PublishResponse{}
	for i := range results {
		if results[i].Duplicate {
			res.Duplicates += records[i].messages
		}
	}
	return res, err
}

// produce passes the messages through the producer's grain, which remembers the last sequence.
func (b *Broker) produce(
	ctx context.Context, topic *pb.Topic, req *pb.PublishRequest, records []*newRecord,
) (*pb.PublishResponse, error) {
	result, err := b.call(ctx, producerGrain(topic, req.Producer), produceEvent(req, records))
	return &pb.PublishResponse{Duplicates: result.GetDuplicates(), LastSequence: result.GetId()}, err
}

func producerGrain(topic *pb.Topic, producer string) string {
	return queue.ProducerKind + "/" + KeyPrefix(topic) + producer
}

func produceEvent(req *pb.PublishRequest, records []*newRecord) *brokerv1.Produce {
	event := &brokerv1.Produce{}
	for i, r := range records {
		event.Envelopes = append(event.Envelopes, r.envelope())
		event.Sequences = append(event.Sequences, req.Messages[i].Sequence)
	}
	return event
}

// newRecord collects messages for one grain of a topic.
type newRecord struct {
	grain, id string
	due       int64
	messages  uint32
	body      brokerv1.Append
	// distances are as in [batchHeader], and last is the index in the call of the last message.
	distances []byte
	last      int
}

// pack puts messages into as few records as deduplication, delays and compaction allow.
func pack(topic *pb.Topic, req *pb.PublishRequest) (records []*newRecord) {
	open, stored := map[string]*newRecord{}, &pb.Message{}
	expected := min(req.SizeVT()/int(topic.Partitions)*5/4, recordBytes)
	for i, m := range req.Messages {
		var due int64
		if m.DeliverTime != nil {
			due = m.DeliverTime.AsTime().UnixMicro() + 1 // never early
		}
		partition, alone := partitionOf(topic, m.Key), m.Id != "" || req.Producer != "" || compacted(topic)
		r := open[partition]
		if r == nil || alone || r.due != due || r.messages == recordMessages || len(r.body.Messages) >= recordBytes {
			r = &newRecord{grain: topicGrain(topic, partition), due: due}
			if m.Id != "" {
				r.id = m.Id + "@" + strconv.FormatUint(xxhash.Sum64String(m.Key), 36)
			} else if req.BatchId != "" {
				r.id = req.BatchId + "#" + strconv.Itoa(i)
			}
			if !alone && len(records) < int(topic.Partitions) {
				r.body.Messages = make([]byte, 0, expected)
			}
			records, open[partition] = append(records, r), r
		}
		if alone {
			delete(open, partition)
		}
		if stored.Key, stored.Data, stored.Headers, stored.Tombstone = m.Key, m.Data, m.Headers, m.Tombstone; m.Text != "" {
			stored.Data = []byte(m.Text)
		}
		r.add(stored)
		r.distances, r.last = protowire.AppendVarint(r.distances, uint64(i-r.last)), i
	}
	return records
}

// add encodes a valid message. Deduplication compares bytes, so headers must be in a fixed order.
func (r *newRecord) add(m *pb.Message) {
	size := m.SizeVT()
	data := slices.Grow(protowire.AppendVarint(r.body.Messages, uint64(size)), size)
	if len(m.Headers) > 1 {
		data, _ = proto.MarshalOptions{Deterministic: true}.MarshalAppend(data, m)
	} else {
		data = data[:len(data)+size]
		_, _ = m.MarshalToSizedBufferVT(data)
	}
	r.body.Messages, r.body.Tombstone = data, m.Tombstone
	r.messages++
}

func (r *newRecord) event() proto.Message {
	if r.due != 0 {
		return &brokerv1.Schedule{Append: &r.body, Due: r.due}
	}
	return &r.body
}

func (r *newRecord) envelope() *brokerv1.Envelope {
	event := r.event()
	payload, _ := proto.Marshal(event) // it has no strings
	return &brokerv1.Envelope{Grain: r.grain, Type: string(proto.MessageName(event)), Payload: payload}
}

// TooManyMessages is the error for a request over a limit.
func TooManyMessages(n, limit int) *answer.Refusal {
	return answer.Invalid(answer.TooManyEvents, "messages", "the batch has %d messages; at most %d are allowed", n, limit)
}

func checkPublish(topic *pb.Topic, req *pb.PublishRequest, now time.Time) error {
	switch n := len(req.Messages); {
	case n == 0 && req.Producer == "":
		return answer.Invalid(answer.EmptyBatch, "messages", "the batch is empty; send 1 to %d messages", MaxBatch)
	case n > intake.MaxEvents && req.Producer != "":
		return TooManyMessages(n, intake.MaxEvents)
	case n > MaxBatch:
		return TooManyMessages(n, MaxBatch)
	}
	total, last := 0, uint64(0)
	for i, m := range req.Messages {
		size := m.SizeVT()
		refusal := checkMessage(topic, m, size, now)
		if req.Producer != "" && m.Sequence <= last || req.Producer == "" && m.Sequence != 0 {
			refusal = answer.Invalid(answer.InvalidSequence, "sequence",
				"must be positive and increasing with a producer, and 0 without one")
		}
		if refusal != nil {
			return refusal.In(fmt.Sprintf("messages[%d].", i))
		}
		total, last = total+size, m.Sequence
	}
	if total > intake.MaxBytes {
		return intake.TooLarge("messages", total)
	}
	return cmp.Or(checkText(answer.InvalidID, "batch_id", req.BatchId, maxIDBytes),
		checkText(answer.InvalidProducer, "producer", req.Producer, maxIDBytes))
}

// CheckMessage validates a message for a topic that needs no keys.
func CheckMessage(m *pb.TopicMessage) error {
	if refusal := checkMessage(nil, m, m.SizeVT(), m.DeliverTime.AsTime()); refusal != nil {
		return refusal
	}
	return nil
}

func checkMessage(topic *pb.Topic, m *pb.TopicMessage, size int, now time.Time) *answer.Refusal {
	switch due := m.DeliverTime; {
	case size > maxMessageBytes:
		return answer.Invalid(MessageTooLarge, "data", "the message has %d bytes; at most %d are allowed",
			size, maxMessageBytes)
	case len(m.Key) > grains.MaxKeyBytes || !utf8.ValidString(m.Key):
		return answer.Invalid(InvalidMessage, "key", "must be at most %d bytes of UTF-8", grains.MaxKeyBytes)
	case m.Key == "" && (m.Tombstone || compacted(topic)):
		return answer.Invalid(InvalidMessage, "key", "is required for tombstones and latest-per-key topics")
	case len(m.Data) > 0 && m.Text != "", m.Tombstone && len(m.Data)+len(m.Text) > 0:
		return answer.Invalid(InvalidMessage, "data", "set only one of data, text and tombstone")
	case due != nil && compacted(topic):
		return answer.Invalid(InvalidMessage, "deliver_time", "is not supported by latest-per-key topics")
	case due != nil && (!due.IsValid() || due.AsTime().Sub(now) > maxDelay):
		return answer.Invalid(answer.InvalidTime, "deliver_time", "must be a valid time at most 10 years ahead")
	case len(m.Headers) > intake.MaxHeaders:
		return answer.Invalid(answer.InvalidHeaders, "headers", "the message has %d headers; at most %d are allowed",
			len(m.Headers), intake.MaxHeaders)
	}
	for name, value := range m.Headers {
		if name == "" || !intake.Plain(name, intake.MaxHeaderNameBytes) || !utf8.ValidString(value) {
			return answer.Invalid(answer.InvalidHeaders, "headers",
				"%q needs a name of 1 to %d bytes without control characters, and a UTF-8 value",
				answer.Text(name, 64), intake.MaxHeaderNameBytes)
		}
	}
	if err := checkText(answer.InvalidID, "id", m.Id, intake.MaxIDBytes); err != nil {
		return answer.Of(err)
	}
	return nil
}
