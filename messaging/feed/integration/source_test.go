package integration

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/node"
	brokerv1 "github.com/granary-dev/granary/proto/granary/broker/v1"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
	"github.com/granary-dev/granary/test/testkit"
)

const shopSource = "sources: {site: {verify: shopify, each: batch, by: {header: Topic}, events: {ordered: order}}}\n"

func toSource(source string) *pb.Subscription {
	s := toApp("t", "shop", "")
	s.GetKind().Source = source
	return s
}

func batchOf(topic string, orders ...*pb.TopicMessage) *pb.TopicMessage {
	var texts []string
	for _, m := range orders {
		texts = append(texts, m.Text)
	}
	return &pb.TopicMessage{Key: "k", Headers: map[string]string{"topic": topic},
		Text: `{"pan":"secret","batch":[` + strings.Join(texts, ",") + "]}"}
}

func TestTopicFeedsASource(t *testing.T) {
	t.Parallel()
	for store, secrets := range map[string]int{"all": 2, "declared": 0} {
		f := newFixture(t, strings.Replace(shop, "id: id}", "id: id, store: "+store+"}", 1)+shopSource, node.ProcessOptions{})
		f.publish(batchOf("ordered", order("1", "ada", 1), order("", "ada", 2)), batchOf("other", order("3", "ada", 3)),
			batchOf("ordered", order("1", "ada", `1,"try":2`)), batchOf("ordered"),
			batchOf("ordered", order("4", "ada", `"x"`), order("5", "ada", 5)), batchOf("", order("6", "ada", 6)))
		must(f.create(toSource("site")))
		f.await(4, 2)
		f.wantUser("ada", 3, 5, 2, 1)

		must(f.create(&pb.Subscription{Name: "dead", Stream: "s.dead"}))
		letters := fmt.Sprint(must(f.Pull(t.Context(),
			&pb.PullRequest{Subscription: "dead", MinMessages: 2, Wait: durationpb.New(testkit.Timeout)})).Messages)
		if !strings.Contains(letters, "item 0 as order: amount: want") || !strings.Contains(letters, "has no type") ||
			strings.Count(letters, "secret") != secrets || !strings.Contains(letters, "ada") {
			t.Errorf("store: %s has the dead letters %s", store, letters)
		}
	}
}

func TestInvalidSourceSubscriptions(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop+shopSource, node.ProcessOptions{})
	typed := toSource("site")
	typed.GetKind().Type = "order"
	for s, want := range map[*pb.Subscription]string{toSource("sight"): "UNKNOWN_SOURCE", typed: "INVALID_SUBSCRIPTION"} {
		if _, err := f.create(s); err == nil || answer.FromStatus(err).Reason != want {
			t.Errorf("%v: got %v, want %s", s, err, want)
		}
	}
}

func TestSourceCountsOnceThroughFaults(t *testing.T) {
	t.Parallel()
	faults := faultyRouter{batches: &atomic.Int32{}, lostAck: &atomic.Pointer[brokerv1.Ack]{}}
	f := newFixture(t, shop+"sources: {site: {each: batch, events: order}}", node.ProcessOptions{
		WrapRouter: func(r routing.Router) routing.Router { return faultyRouter{r, faults.batches, faults.lostAck} }})
	var orders []*pb.TopicMessage
	for user := range 20 {
		orders = append(orders, order("", fmt.Sprint(user), 1), order("", fmt.Sprint(user), 1))
	}
	f.publish(batchOf("", orders...), batchOf("", orders...))
	must(f.create(toSource("site")))
	f.await(2, 0)
	for user := range 20 {
		f.wantUser(fmt.Sprint(user), 4, 1, 1, 1)
	}
	ack := faults.lostAck.Load()
	if len(ack.Stored) < 2 || slices.ContainsFunc(ack.Stored, func(p *brokerv1.Point) bool { return p.Index == 0 }) {
		t.Errorf("%v does not name all shards of its events, so a restore could keep it without them", ack)
	}
}
