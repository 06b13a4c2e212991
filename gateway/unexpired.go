package gateway

import (
	"google.golang.org/grpc"

	"github.com/granary-dev/granary/internal/broker"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// unexpiredStream removes expired messages from the responses of StreamService.Subscribe, and counts them.
type unexpiredStream struct {
	grpc.ServerStream
	broker *broker.Broker
	source broker.Source
	// oldest is the journal time before which the subscriber did not ask for messages, so it misses none.
	oldest int64
}

func (g *Gateway) hideExpired(
	req *granaryv1.SubscribeRequest, srv grpc.ServerStream, topic *topicStream,
) grpc.ServerStream {
	if req.GetStream() == "" {
		return srv
	}
	s := &unexpiredStream{ServerStream: srv, broker: g.broker, source: broker.NewSource(req.GetStream(), nil)}
	if topic != nil {
		s.source = topic.source
	}
	if req.GetPosition() == "" {
		s.oldest = g.broker.ExpiredBefore(srv.Context(), s.source)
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
