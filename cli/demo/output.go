package demo

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/client"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// Run returns the query's current reply as JSON.
func (q Query) Run(ctx context.Context, conn grpc.ClientConnInterface) (*granaryv1.QueryResponse, error) {
	payload, err := proto.Marshal(q.Payload)
	if err != nil {
		return nil, err
	}
	return granaryv1.NewGrainServiceClient(conn).Query(ctx, &granaryv1.QueryRequest{
		Grain: q.Grain, Type: string(proto.MessageName(q.Payload)),
		Query: &granaryv1.QueryRequest_Protobuf{Protobuf: payload},
	})
}

// Follow sends a stream's messages to items, from the beginning, until ctx ends.
func Follow(ctx context.Context, conn grpc.ClientConnInterface, stream string,
	items chan<- *granaryv1.SubscribeItem) error {
	sub := client.Subscribe(ctx, conn, &granaryv1.SubscribeRequest{
		Source: &granaryv1.SubscribeRequest_Stream{Stream: stream},
		From:   &granaryv1.SubscribeRequest_Start{Start: granaryv1.SubscribeStart_SUBSCRIBE_START_BEGINNING},
		Format: granaryv1.StateFormat_STATE_FORMAT_JSON,
	})
	defer sub.Close()
	for item, err := range sub.Items() {
		if err != nil {
			return err
		}
		select {
		case items <- item:
		case <-ctx.Done():
		}
	}
	return nil
}
