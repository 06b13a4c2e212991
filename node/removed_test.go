package node

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
	"github.com/granary-dev/granary/test/testkit/simtime"
)

func (c *retaining) removeTopics(names ...string) {
	c.t.Helper()
	for _, name := range names {
		_, err := pb.NewTopicServiceClient(c.Conn).DeleteTopic(c.t.Context(), &pb.DeleteTopicRequest{Topic: name})
		c.must(err)
	}
}

func (c *retaining) expectRemoved() {
	c.t.Helper()
	c.stopAndVerify()
	for _, dir := range c.dirs {
		c.ExpectErased(dir, ".sst")
	}
}

func TestRemovedTopicLeavesNoBytes(t *testing.T) {
	t.Parallel()
	simtime.Run(t, "crash", func(t *testing.T) {
		testRemovedTopic(newDeleting(t, 1), func(c *retaining) {
			c.kill(0)
			c.start(0)
			c.dial()
		})
	})
	simtime.Run(t, "split", func(t *testing.T) {
		testRemovedTopic(newDeleting(t, 3), func(c *retaining) { c.split(0, 1) })
	})
}

func testRemovedTopic(c *retaining, afterRemoval func(*retaining)) {
	nextMonth := timestamppb.New(time.Now().AddDate(0, 1, 0))
	fill := func(topic, producer, text string) {
		for i := range uint64(8) {
			key := fmt.Sprint(i)
			c.Publish(topic, "", &pb.TopicMessage{Key: key, Text: text, DeliverTime: nextMonth})
			c.Publish(topic, producer, &pb.TopicMessage{Key: key, Text: text, DeliverTime: nextMonth, Sequence: i + 1})
		}
	}
	// The id 1 of the first topic is a prefix of the id 10 of the kept one.
	c.CreateTopic(&pb.Topic{Name: "delayed"})
	for i := range 8 {
		c.CreateTopic(&pb.Topic{Name: fmt.Sprint("empty", i)})
	}
	c.CreateTopic(&pb.Topic{Name: "kept"})
	c.CreateTopic(&pb.Topic{Name: "keyed", Retention: pb.Retention_RETENTION_LATEST_PER_KEY})
	fill("delayed", erasedKey, erasedText)
	fill("kept", "producer", keptText)
	var keyed []*pb.TopicMessage
	for i := range 600 { // several pages of grains
		keyed = append(keyed, &pb.TopicMessage{Key: fmt.Sprint(i), Text: erasedText})
	}
	c.Publish("keyed", "", keyed...)
	c.compact() // pins the delayed messages
	c.removeTopics("delayed", "keyed")
	afterRemoval(c)
	c.compact()

	c.Expect(fmt.Sprint(c.Publish("kept", "producer").LastSequence), "8")
	for _, kind := range []string{"granary.topic", "granary.producer"} {
		for _, key := range c.StoredKeys(kind) {
			if !strings.HasPrefix(key, "10/") {
				c.t.Fatalf("%s/%s remains", kind, key)
			}
		}
	}
	c.expectRemoved()
}

// A subscription journals a copy of each dead letter, and a view one of each row.
func TestRemovedSubscriptionAndViewLeaveNoCopies(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newDeleting(t, 1)
		ctx, subscriptions, views := t.Context(), pb.NewSubscriptionServiceClient(c.Conn), sqlv1.NewViewServiceClient(c.Conn)
		c.write("kept", keptText)
		c.CreateTopic(&pb.Topic{Name: "t"})
		c.createSubscription(&pb.Subscription{Name: "s", Stream: "t", MaxAttempts: 1})
		c.createSubscription(&pb.Subscription{Name: "letters", Stream: "s.dead"})
		_, err := views.CreateView(ctx, &sqlv1.CreateViewRequest{View: "v", Start: &pb.Start{Beginning: true},
			Query: &sqlv1.ContinuousQuery{Sql: "SELECT data FROM t"}})
		c.must(err)
		c.Publish("t", "", &pb.TopicMessage{Text: erasedText})
		c.await("the message is dead-lettered", func(*Node) bool {
			res, err := subscriptions.Pull(ctx, &pb.PullRequest{Subscription: "s"})
			if c.must(err); len(res.Messages) > 0 {
				_, err = subscriptions.Nack(ctx,
					&pb.NackRequest{Subscription: "s", Lease: res.Lease, AckIds: []uint64{res.Messages[0].AckId}})
				c.must(err)
			}
			res, err = subscriptions.Pull(ctx, &pb.PullRequest{Subscription: "letters"})
			return err == nil && len(res.Messages) > 0
		})
		c.await("the view has a row", func(*Node) bool { return len(c.SelectTexts("SELECT data FROM v")) > 0 })

		for _, name := range []string{"s", "letters"} {
			_, err = subscriptions.DeleteSubscription(ctx, &pb.DeleteSubscriptionRequest{Subscription: name})
			c.must(err)
		}
		_, err = views.DeleteView(ctx, &sqlv1.DeleteViewRequest{View: "v"})
		c.must(err)
		c.removeTopics("t", "s.dead", "v")
		c.compact()
		c.expectRemoved()
	})
}
