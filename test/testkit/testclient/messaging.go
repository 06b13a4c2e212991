package testclient

import (
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// CreateTopic creates a topic.
func (c Client) CreateTopic(topic *pb.Topic) {
	c.T.Helper()
	c.Retry(codes.OK, func() error {
		_, err := pb.NewTopicServiceClient(c.Conn).CreateTopic(c.T.Context(), &pb.CreateTopicRequest{Topic: topic})
		return err
	})
}

// Publish publishes to a topic. The producer may be empty.
func (c Client) Publish(topic, producer string, messages ...*pb.TopicMessage) *pb.PublishResponse {
	c.T.Helper()
	var res *pb.PublishResponse
	c.Retry(codes.OK, func() (err error) {
		req := &pb.PublishRequest{Topic: topic, Producer: producer, Messages: messages}
		res, err = pb.NewTopicServiceClient(c.Conn).Publish(c.T.Context(), req)
		return err
	})
	return res
}

// Subscriptions returns the service.
func (c Client) Subscriptions() pb.SubscriptionServiceClient {
	return pb.NewSubscriptionServiceClient(c.Conn)
}

// Subscribe creates a subscription from the beginning, with leases that outlast a test.
func (c Client) Subscribe(name, stream, filter string) {
	c.T.Helper()
	_, err := c.Subscriptions().CreateSubscription(c.T.Context(), &pb.CreateSubscriptionRequest{
		Start: &pb.Start{Beginning: true},
		Subscription: &pb.Subscription{Name: name, Stream: stream, Filter: filter,
			LeaseDuration: durationpb.New(12 * time.Hour)}})
	c.Must(err)
}

// Pull does not wait for messages.
func (c Client) Pull(name string, limit uint32) *pb.PullResponse {
	c.T.Helper()
	r, err := c.Subscriptions().Pull(c.T.Context(), &pb.PullRequest{Subscription: name, MaxMessages: limit})
	c.Must(err)
	return r
}

// Tail reads a stream from a position, or from the beginning.
func (c Client) Tail(stream, from string) (messages, expired int, position string) {
	c.T.Helper()
	req := &granaryv1.SubscribeRequest{Source: &granaryv1.SubscribeRequest_Stream{Stream: stream}, UntilLive: true,
		From: &granaryv1.SubscribeRequest_Start{Start: granaryv1.SubscribeStart_SUBSCRIBE_START_BEGINNING}}
	if from != "" {
		req.From = &granaryv1.SubscribeRequest_Position{Position: from}
	}
	call, err := granaryv1.NewStreamServiceClient(c.Conn).Subscribe(c.T.Context(), req)
	c.Must(err)
	for {
		r, err := call.Recv()
		c.Must(err)
		if messages, expired = messages+len(r.Items), expired+int(r.Expired); r.Live {
			return messages, expired, r.Position
		}
	}
}

// SelectTexts returns the first column of a query.
func (c Client) SelectTexts(statement string) (texts []string) {
	c.T.Helper()
	c.Retry(codes.OK, func() error {
		res, err := sqlv1.NewSQLServiceClient(c.Conn).Query(c.T.Context(), &sqlv1.QueryRequest{Sql: statement})
		for _, row := range res.GetRows() {
			texts = append(texts, row.Values[0].GetText())
		}
		return err
	})
	return texts
}
