package gateway

import (
	"cmp"
	"context"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/gateway/answer"
	"github.com/granary-dev/granary/gateway/subscription"
	"github.com/granary-dev/granary/internal/broker"
	"github.com/granary-dev/granary/persistence/entry"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// topicResponseBytes is small because a response grows when its records are expanded into messages.
const topicResponseBytes = 16 << 10

// messagesRequest is a granary.messaging.v1.PublishRequest.
type messagesRequest struct{ request[pb.PublishRequest] }

// decode counts first, because an empty message takes two bytes on the wire and a hundred times as many in memory.
func (r *messagesRequest) decode(data []byte) {
	r.msg = &r.decoded
	if count := countMessages(data); count > broker.MaxBatch {
		r.refusal = broker.TooManyMessages(count, broker.MaxBatch)
	} else if err := r.msg.UnmarshalVTUnsafe(data); err != nil {
		r.refusal = malformed(err)
	}
}

func countMessages(data []byte) (count int) {
	err := fields(data, func(number protowire.Number, _ protowire.Type, _ []byte, _ uint64) error {
		if number == 2 {
			count++
		}
		return nil
	})
	if err != nil {
		return len(data) / 2 // the generated decoder may get further
	}
	return count
}

// publishMessages is TopicService.Publish.
func (g *Gateway) publishMessages(ctx context.Context, in *messagesRequest) (*pb.PublishResponse, error) {
	n := len(in.msg.Messages)
	cost := int64(in.msg.SizeVT() + costOfEvent*min(n, broker.MaxBatch))
	if !g.budget.TryAcquire(cost) {
		return nil, answer.Overloaded()
	}
	defer g.budget.Release(cost)
	g.metrics.events.Add(float64(n))
	g.charge(ctx, max(0, n-1)) // the call itself counted as one
	ticket, r := g.admitCall(ctx, strings.Clone(in.msg.Topic), n, cost)
	if r != nil {
		return nil, r
	}
	defer g.finish(ticket)
	return brokered((*broker.Broker).Publish)(g, ctx, in.msg)
}

// checkStream refuses a name that is neither a topic nor a stream of kinds.
func (g *Gateway) checkStream(ctx context.Context, name string) *answer.Refusal {
	if !g.broker.Available() {
		return g.outputs.check(name)
	}
	if _, err := g.broker.Source(ctx, name); err != nil {
		return answer.Of(err)
	}
	return nil
}

// topicStream serves StreamService.Subscribe for a topic. The subscription reads the records of the topic's grains,
// and this expands each into its messages.
type topicStream struct {
	grpc.ServerStream
	req      *granaryv1.SubscribeRequest
	source   broker.Source
	messages map[*granaryv1.HistoryRecord][]*pb.Message
	err      error
}

// openTopic returns nil unless the request names a topic.
func (g *Gateway) openTopic(req *granaryv1.SubscribeRequest, srv grpc.ServerStream) (*topicStream, error) {
	if req.GetStream() == "" || !g.broker.Available() {
		return nil, nil
	}
	switch source, err := g.broker.Source(srv.Context(), req.GetStream()); {
	case err != nil && answer.Of(err).Reason != answer.UnknownStream:
		return nil, err
	case source.Kind == "":
		return nil, nil
	case len(req.Types) > 0:
		return nil, answer.Invalid(answer.InvalidType, "types", "the messages of a topic have no types")
	default:
		return &topicStream{srv, req, source, map[*granaryv1.HistoryRecord][]*pb.Message{}, nil}, nil
	}
}

func (t *topicStream) configure(cfg *subscription.Config) {
	cfg.Stream, cfg.Kind, cfg.Prefix, cfg.Bytes = "", t.source.Kind, t.source.Prefix, topicResponseBytes
	cfg.Record = func(lineage, index uint64, r *entry.Record) *granaryv1.HistoryRecord {
		record := &granaryv1.HistoryRecord{Seq: r.Seq, PayloadProtobuf: r.Payload,
			Position: answer.Position(entry.Position{Lineage: lineage, Index: index, Ordinal: r.Ordinal})}
		messages, err := t.source.Messages(lineage, index, r)
		t.messages[record], t.err = messages, cmp.Or(t.err, err)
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
		for i, m := range t.messages[record] {
			if !strings.HasPrefix(m.Key, t.req.KeyPrefix) {
				continue
			}
			wrapped := &granaryv1.StreamMessage{Stream: t.req.GetStream(), Seq: record.Seq, Position: record.Position,
				Effect: uint32(i), Time: m.Time, Type: string(proto.MessageName(m))}
			payload, _ := m.MarshalVT()
			wrapped.Payload, wrapped.PayloadProtobuf = inFormat(wrapped.Type, payload, t.req.Format)
			out.Items = append(out.Items,
				&granaryv1.SubscribeItem{Grain: item.Grain, Item: &granaryv1.SubscribeItem_Message{Message: wrapped}})
		}
		delete(t.messages, record)
	}
	return t.ServerStream.SendMsg(out)
}
