package client

import (
	"context"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

// lossyBroker records calls and loses the response to the first.
type lossyBroker struct {
	grpc.ClientConnInterface
	mu              sync.Mutex
	calls, batchIDs []string
}

func (b *lossyBroker) Invoke(ctx context.Context, method string, req, res any, _ ...grpc.CallOption) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if ctx.Err() != nil {
		return ctx.Err()
	}
	switch res := res.(type) {
	case *pb.PublishResponse:
		b.batchIDs = append(b.batchIDs, req.(*pb.PublishRequest).BatchId)
	case *pb.PullResponse:
		res.Messages = slices.Repeat([]*pb.Message{{}}, int(req.(*pb.PullRequest).MaxMessages))
		res.LeaseDuration = durationpb.New(30 * time.Second)
	}
	if b.calls = append(b.calls, path.Base(method)); len(b.calls) == 1 {
		return status.Error(codes.Unavailable, "lost")
	}
	return nil
}

func TestTopicProducerRetriesWithTheSameBatchID(t *testing.T) {
	b, large := &lossyBroker{}, &pb.TopicMessage{Data: make([]byte, topicBatchBytes)}
	err := NewTopicProducer(b, "t", TopicProducerOptions{}).Publish(t.Context(), large, large)
	if ids := b.batchIDs; err != nil || len(ids) != 3 || ids[0] != ids[1] || ids[1] == ids[2] {
		t.Errorf("batch ids %q: %v", ids, err)
	}
}

func TestReceiveReleasesALostLeaseAndAcksSlowWorkEarly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &lossyBroker{}
		c := NewConsumer(b, "s", ConsumerOptions{ReceiveMax: 2})
		c.attached = t.Context()
		ctx, cancel := context.WithTimeout(t.Context(), 25*time.Second)
		defer cancel()
		err := c.Receive(ctx, func(context.Context, *pb.Message) error {
			time.Sleep(14 * time.Second)
			return nil
		})
		if want := "Pull Release Pull Extend Ack Extend Ack"; err != nil || strings.Join(b.calls, " ") != want {
			t.Errorf("got %v (%v), want %s", b.calls, err, want)
		}
	})
}
