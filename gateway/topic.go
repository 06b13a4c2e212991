package gateway

import (
	"cmp"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/cluster/history/published"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/gateway/api/render"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/messaging/broker"
	"github.com/granary-dev/granary/messaging/subscription"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// topicResponseBytes is small because a response grows when its records are expanded into messages.
const topicResponseBytes = 16 << 10

// topicStream serves StreamService.Subscribe for a topic. The subscription reads the records of the topic's grains,
// and this expands each into its messages.
type topicStream struct {
	grpc.ServerStream
	req      *granaryv1.SubscribeRequest
	source   broker.Source
	messages map[*granaryv1.HistoryRecord]*published.Record
	err      error
}

// openTopic returns nil unless the request names a topic.
func (subs *subscriptions) openTopic(req *granaryv1.SubscribeRequest, srv grpc.ServerStream) (*topicStream, error) {
	if req.GetStream() == "" || !subs.broker.Available() {
		return nil, nil
	}
	switch source, err := subs.broker.Source(srv.Context(), req.GetStream()); {
	case err != nil && answer.Of(err).Reason != answer.UnknownStream:
		return nil, err
	case source.Kind == "":
		return nil, nil
	case len(req.Types) > 0:
		return nil, answer.Invalid(answer.InvalidType, "types", "the messages of a topic have no types")
	default:
		return &topicStream{srv, req, source, map[*granaryv1.HistoryRecord]*published.Record{}, nil}, nil
	}
}

func (t *topicStream) configure(cfg *subscription.Config) {
	cfg.Stream, cfg.Kind, cfg.Prefix, cfg.Bytes = "", t.source.Kind, t.source.Prefix, topicResponseBytes
	cfg.Record = func(lineage, index uint64, r *entry.Record) *granaryv1.HistoryRecord {
		record := &granaryv1.HistoryRecord{Seq: r.Seq, PayloadProtobuf: r.Payload,
			Position: answer.Position(entry.Position{Lineage: lineage, Index: index, Ordinal: r.Ordinal})}
		decoded, err := t.source.Decode(lineage, index, r)
		t.messages[record], t.err = &decoded, cmp.Or(t.err, err)
		return record
	}
}

// SendMsg implements [grpc.ServerStream].
func (t *topicStream) SendMsg(response any) error {
	if t.err != nil {
		return t.err
	}
	in := response.(*granaryv1.SubscribeResponse)
	out := &granaryv1.SubscribeResponse{Position: in.Position, Live: in.Live}
	for _, item := range in.Items {
		record := item.GetRecord()
		decoded := cmp.Or(t.messages[record], &published.Record{})
		for i, m := range decoded.Messages(0, len(decoded.Items)) {
			if !strings.HasPrefix(m.Key, t.req.KeyPrefix) {
				continue
			}
			wrapped := &granaryv1.StreamMessage{Stream: t.req.GetStream(), Seq: record.Seq, Position: record.Position,
				Effect: uint32(i), Time: m.Time, Type: string(proto.MessageName(m))}
			payload, _ := m.MarshalVT()
			wrapped.Payload, wrapped.PayloadProtobuf = render.InFormat(wrapped.Type, payload, t.req.Format)
			out.Items = append(out.Items,
				&granaryv1.SubscribeItem{Grain: item.Grain, Item: &granaryv1.SubscribeItem_Message{Message: wrapped}})
		}
		delete(t.messages, record)
	}
	return t.ServerStream.SendMsg(out)
}

// unexpiredStream removes expired messages from the responses of StreamService.Subscribe, and counts them.
type unexpiredStream struct {
	grpc.ServerStream
	broker *broker.Broker
	source broker.Source
	// oldest is the journal time before which the subscriber did not ask for messages, so it misses none.
	oldest int64
}

func (subs *subscriptions) hideExpired(
	req *granaryv1.SubscribeRequest, srv grpc.ServerStream, topic *topicStream,
) grpc.ServerStream {
	if req.GetStream() == "" {
		return srv
	}
	s := &unexpiredStream{ServerStream: srv, broker: subs.broker, source: broker.NewSource(req.GetStream(), nil)}
	if topic != nil {
		s.source = topic.source
	} else if name, _, ok := strings.Cut(req.GetKeyPrefix(), "/"); ok && app.IsStream(req.GetStream()) {
		s.source.Prefix = name + "/"
	}
	if req.GetPosition() == "" {
		s.oldest = subs.broker.ExpiredBefore(srv.Context(), s.source)
	}
	return s
}

// SendMsg implements [grpc.ServerStream].
func (s *unexpiredStream) SendMsg(response any) error {
	in, before := response.(*granaryv1.SubscribeResponse), s.broker.ExpiredBefore(s.Context(), s.source)
	if before == 0 {
		return s.ServerStream.SendMsg(in)
	}
	out := &granaryv1.SubscribeResponse{Position: in.Position, Live: in.Live}
	for _, item := range in.Items {
		if at := item.GetMessage().GetTime().AsTime().UnixMicro(); at >= before {
			out.Items = append(out.Items, item)
		} else if at >= s.oldest {
			out.Expired++
		}
	}
	return s.ServerStream.SendMsg(out)
}
