package broker

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/granary-dev/granary/cluster/history/published"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/intake"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/actorjson"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/system/queue"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/internal/pbjson"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

// Source is a topic or a stream of kinds, as a subscription reads it.
type Source struct {
	published.Selector
	topic *pb.Topic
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
		return Source{Selector: published.Selector{Stream: stream, Prefix: prefix}}
	}
	return Source{Selector: published.Selector{Kind: queue.TopicKind, Prefix: KeyPrefix(topic)}, topic: topic}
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
	published.Record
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
func (s Source) decode(lineage, index uint64, r *entry.Record) (*record, error) {
	messages, err := s.Decode(lineage, index, r)
	if len(messages.Items) == 0 {
		return nil, err
	}
	from := origin{time: r.Time, eventTime: cmp.Or(r.EventTime, r.Time*1000), hops: r.Hops}
	if s.feedsApp {
		from.publication = publicationOf(index, r)
	}
	return &record{messages, from}, nil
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
