package broker

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/known/structpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/intake"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/actorjson"
	"github.com/granary-dev/granary/grains/app/decided"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/system/queue"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/internal/pbjson"
	brokerv1 "github.com/granary-dev/granary/proto/granary/broker/v1"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

const appendEvent = "granary.broker.v1.Append"

// Source selects the journal records that hold a stream's messages.
type Source struct {
	// Stream is set for a stream of kinds, and Kind for a topic. Prefix selects the keys of the grains.
	Stream, Kind, Prefix string
	topic                *pb.Topic
	// feedsApp adds its publication to each record.
	feedsApp bool
	// decisions, if set, completes the records that a walk finds.
	decisions *decisionReader
}

// SplitStream takes a subscription's stream. For one app's part of a stream of apps, it returns that stream and the
// prefix of the grains that publish the part.
func SplitStream(name string) (stream, prefix string) {
	if stream, one, ok := strings.Cut(name, "/"); ok && app.IsStream(stream) {
		return stream, one + "/"
	}
	return name, ""
}

// NewSource returns the source of a topic, or else of a stream of kinds.
func NewSource(stream string, topic *pb.Topic) Source {
	if topic == nil {
		stream, prefix := SplitStream(stream)
		return Source{Stream: stream, Prefix: prefix}
	}
	return Source{Kind: queue.TopicKind, Prefix: KeyPrefix(topic), topic: topic}
}

// Source resolves the name of a topic or of a stream of kinds.
func (b *Broker) Source(ctx context.Context, stream string) (Source, error) {
	if ofKinds, err := b.isKindStream(ctx, stream); ofKinds || err != nil {
		return NewSource(stream, nil), err
	}
	topic, err := b.Topic(ctx, stream)
	if err != nil && answer.Of(err).Reason == queue.UnknownTopic {
		err = answer.InvalidCode(codes.NotFound, answer.UnknownStream, "stream",
			"unknown stream %q: it is not a topic, and no kind publishes to it", answer.Text(stream, 128))
	}
	return NewSource(stream, topic), err
}

func (s Source) filter(notBefore int64) routing.Filter {
	if s.Kind == "" {
		return routing.Filter{Stream: s.Stream, Prefix: s.Prefix, NotBefore: notBefore, NoSnapshots: true}
	}
	return routing.Filter{Kind: s.Kind, Prefix: s.Prefix, NotBefore: notBefore, NoSnapshots: true}
}

// shards returns the shards that can hold messages, in order.
func (s Source) shards(table routing.Table) (shards []uint64) {
	if s.topic == nil || compacted(s.topic) {
		for i := range uint64(table.Len()) {
			shards = append(shards, i+1)
		}
		return shards
	}
	for partition := range int(s.topic.Partitions) {
		shards = append(shards, table.Shard("", s.Kind, s.Prefix+strconv.Itoa(partition)))
	}
	slices.Sort(shards)
	return slices.Compact(shards)
}

// record holds the messages of a journal record.
type record struct {
	items    []*pb.Message // by Point.Item; nil for a turn's other effects
	position entry.Position
	// id, if set, is that of its only message.
	id string
	origin
}

// origin is what an event inherits from the record that published its message.
type origin struct {
	time, eventTime int64
	hops            uint64
	*publication    // only for an app
	// declared is the type of a decided event, if a [decisionReader] has found it.
	declared *plan.Event
}

// decode returns nil for a record without messages. The result aliases the entry.
func (s Source) decode(lineage, index uint64, r *entry.Record) (_ *record, err error) {
	var items []*pb.Message
	switch {
	case s.Kind == "":
		for i := range r.Effects {
			if e := &r.Effects[i]; e.Type == entry.Publish && e.Stream == s.Stream &&
				bytes.HasPrefix(r.Key, []byte(s.Prefix)) {
				grain := r.Kind + "/" + string(r.Key)
				m := &pb.Message{Grain: grain, Key: streamKey(e.Token, grain[len(r.Kind)+1:]), Type: e.Event,
					Data: decided.Payload(r, e), Tombstone: e.Timer == grains.TombstoneMark}
				items = append(append(items, make([]*pb.Message, i-len(items))...), m)
			}
		}
	case r.Kind == s.Kind && r.Event == appendEvent && (r.Type == entry.Input || r.Type == entry.Timer) &&
		bytes.HasPrefix(r.Key, []byte(s.Prefix)):
		items, err = unpack(r.Payload)
	}
	if len(items) == 0 {
		return nil, err
	}
	position := entry.Position{Lineage: lineage, Index: index, Ordinal: r.Ordinal}
	from := origin{time: r.Time, eventTime: cmp.Or(r.EventTime, r.Time*1000), hops: r.Hops}
	if s.feedsApp {
		from.publication = publicationOf(index, r)
	}
	decoded := &record{items: items, position: position, origin: from}
	if s.Stream == decided.Stream {
		decoded.id = decided.MessageID(r)
	}
	return decoded, nil
}

// streamKey returns the key of a message that a grain published.
func streamKey(key []byte, grainKey string) string {
	return cmp.Or(strings.ToValidUTF8(string(key), "\uFFFD"), grainKey)
}

func unpack(payload []byte) ([]*pb.Message, error) {
	var body brokerv1.Append
	if err := body.UnmarshalVTUnsafe(payload); err != nil {
		return nil, err
	}
	count := 0
	for rest := body.Messages; len(rest) > 0; count++ {
		_, n := protowire.ConsumeBytes(rest)
		if n < 0 {
			return nil, protowire.ParseError(n)
		}
		rest = rest[n:]
	}
	slab, items, rest := make([]pb.Message, count), make([]*pb.Message, count), body.Messages
	for i := range items {
		data, n := protowire.ConsumeBytes(rest)
		if err := slab[i].UnmarshalVTUnsafe(data); err != nil {
			return nil, err
		}
		items[i], rest = &slab[i], rest[n:]
	}
	return items, nil
}

// messages yields the messages that exist in a range of items, with their ids and times. The id includes the time
// because positions repeat after a restore.
func (r *record) messages(from, to int) iter.Seq2[int, *pb.Message] {
	return func(yield func(int, *pb.Message) bool) {
		id, at := make([]byte, 0, 48), timestamppb.New(time.UnixMicro(r.time))
		for _, n := range [...]uint64{uint64(r.time), r.position.Lineage, r.position.Index, uint64(r.position.Ordinal)} {
			id = append(strconv.AppendUint(id, n, 36), '-')
		}
		for i := from; i < min(to, len(r.items)); i++ {
			if m := r.items[i]; m != nil {
				m.Id, m.Time = cmp.Or(r.id, string(strconv.AppendUint(id, uint64(i), 36))), at
				if !yield(i, m) {
					return
				}
			}
		}
	}
}

// Messages returns the messages of a record. They alias its entry.
func (s Source) Messages(lineage, index uint64, r *entry.Record) (all []*pb.Message, _ error) {
	decoded, err := s.decode(lineage, index, r)
	if decoded == nil {
		return nil, err
	}
	for _, m := range decoded.messages(0, len(decoded.items)) {
		all = append(all, m)
	}
	return all, nil
}

// typedPayload decodes what a grain published.
func typedPayload(m *pb.Message) (proto.Message, error) {
	typ, err := protoregistry.GlobalTypes.FindMessageByName(protoreflect.FullName(m.Type))
	if err != nil {
		return nil, fmt.Errorf("message type %s: %w", m.Type, err)
	}
	payload := typ.New().Interface()
	return payload, proto.UnmarshalOptions{RecursionLimit: intake.MaxNesting}.Unmarshal(m.Data, payload)
}

// jsonPayload returns a typed payload as JSON, and any other as it is.
func jsonPayload(m *pb.Message) ([]byte, error) {
	if m.Type == "" {
		return m.Data, nil
	}
	payload, err := typedPayload(m)
	if err != nil {
		return nil, err
	}
	return pbjson.Marshal(actorjson.Readable(payload))
}

// AsJSON moves the payload from Data to Json, unless it is binary or of an unknown type.
func AsJSON(m *pb.Message) {
	text, err := jsonPayload(m)
	if err != nil || m.Tombstone && m.Type == "" || !utf8.Valid(text) {
		return
	}
	if value := structpb.NewStringValue(string(text)); m.Type == "" || protojson.Unmarshal(text, value) == nil {
		m.Json, m.Data = value, nil
	}
}
