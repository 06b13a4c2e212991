package broker

import (
	"strings"

	"github.com/granary-dev/granary/cluster/history/published"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains/system/queue"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// MessageOf converts an item of StreamService.Subscribe, in protobuf format, to the message that Pull would return.
func MessageOf(item *granaryv1.SubscribeItem) (*pb.Message, error) {
	in, m := item.GetMessage(), &pb.Message{}
	kind, key, _ := strings.Cut(item.GetGrain(), "/")
	if queue.IsKind(kind) {
		return m, m.UnmarshalVT(in.GetPayloadProtobuf())
	}
	position, err := answer.ParsePosition(in.GetPosition())
	m.Grain, m.Type, m.Data = item.GetGrain(), in.GetType(), in.GetPayloadProtobuf()
	m.Key, m.Tombstone = published.StreamKey(in.GetKey(), key), in.GetTombstone()
	r := published.Record{Items: append(make([]*pb.Message, in.GetEffect()), m), Position: position,
		Time: in.GetTime().AsTime().UnixMicro()}
	for _, identified := range r.Messages(0, len(r.Items)) {
		m = identified
	}
	return m, err
}
