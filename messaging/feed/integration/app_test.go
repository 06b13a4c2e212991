// Package integration tests feeds on whole nodes. Beside the unit tests, these tests would make Go
// compile the whole node a second time.
package integration

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/node"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	brokerv1 "github.com/granary-dev/granary/proto/granary/broker/v1"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
	probev1 "github.com/granary-dev/granary/proto/granary/probe/v1"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/testapp"
	"github.com/granary-dev/granary/test/testkit/testnode"
)

const shop = `
app: shop
events:
  order: {fields: {id: string, user: string, amount: int}, id: id}
entities:
  user:
    key: user
    features:
      orders: {count: order}
      recent: {last: order.amount, n: 3}
`

var echoKind = grains.Kind[grains.NoState]{
	Name: "echo", Version: 1, Streams: []string{"echo.out"},
	Handlers: grains.Handlers[grains.NoState]{grains.On(func(t *grains.Turn, _ grains.NoState, e *probev1.Append) error {
		t.Publish("echo.out", e)
		return nil
	})},
}.MustDefine()

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// fixture is a node with an app and the topic "t".
type fixture struct {
	*testing.T
	pb.SubscriptionServiceClient
	options node.ProcessOptions
	server  *testnode.Server
	app     *testapp.Client
}

func newFixture(t *testing.T, source string, o node.ProcessOptions) *fixture {
	o.Options = node.Options{DataDir: "data", FS: vfs.NewMem(), Shards: 4, Catalog: testapp.Catalog(echoKind)}
	f := &fixture{T: t, options: o, app: &testapp.Client{}}
	f.start()
	f.app.Apply(source)
	must(pb.NewTopicServiceClient(f.server.Conn).CreateTopic(t.Context(),
		&pb.CreateTopicRequest{Topic: &pb.Topic{Name: "t"}}))
	return f
}

func (f *fixture) start() {
	name := f.app.App
	f.server = testnode.Serve(f.T, f.options)
	f.SubscriptionServiceClient, f.app = pb.NewSubscriptionServiceClient(f.server.Conn), testapp.New(f.T, f.server.Conn)
	f.app.App = name
}

func (f *fixture) create(s *pb.Subscription) (*pb.CreateSubscriptionResponse, error) {
	return f.CreateSubscription(f.Context(),
		&pb.CreateSubscriptionRequest{Subscription: s, Start: &pb.Start{Beginning: true}})
}

// toApp returns the subscription "s".
func toApp(stream, app, event string) *pb.Subscription {
	return &pb.Subscription{Name: "s", Stream: stream,
		Push: &pb.Subscription_Kind{Kind: &pb.KindSink{App: app, Type: event}}}
}

func order(id, user string, amount any) *pb.TopicMessage {
	return &pb.TopicMessage{Key: user, Text: fmt.Sprintf(`{"id":%q,"user":%q,"amount":%v}`, id, user, amount)}
}

func (f *fixture) publish(messages ...*pb.TopicMessage) {
	must(pb.NewTopicServiceClient(f.server.Conn).Publish(f.Context(), &pb.PublishRequest{Topic: "t", Messages: messages}))
}

func (f *fixture) status() *pb.SubscriptionStatus {
	return must(f.GetSubscription(f.Context(), &pb.GetSubscriptionRequest{Subscription: "s"})).Status
}

func (f *fixture) await(acked, dead uint64) {
	f.Helper()
	testkit.SucceedsSoon(f, func() error {
		res, err := f.GetSubscription(f.Context(), &pb.GetSubscriptionRequest{Subscription: "s"})
		if s := res.GetStatus(); err != nil || s.Acked != acked || s.DeadLettered != dead {
			return fmt.Errorf("got %v, %w; want %d acked and %d dead-lettered", s, err, acked, dead)
		}
		return nil
	})
}

// wantUser takes the recent amounts with the newest first.
func (f *fixture) wantUser(user string, orders int64, recent ...int64) {
	f.Helper()
	f.app.AwaitFeatures("user", user, map[string]any{"orders": orders, "recent": recent})
}

func TestTopicFeedsAnApp(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop, node.ProcessOptions{})
	f.app.Send("order", order("direct", "ada", 1).Text)
	f.publish(order("direct", "ada", 1), order("twice", "ada", 2), order("twice", "ada", 2), order("twice", "ada", 9),
		order("bad", "ada", `"x"`), &pb.TopicMessage{Key: "ada", Text: "junk"}, &pb.TopicMessage{Key: "ada", Tombstone: true},
		order("", "ada", 3), order("", "ada", 3))
	must(f.create(toApp("t", "shop", "order")))
	f.await(5, 4)
	f.wantUser("ada", 4, 3, 3, 2)

	must(f.create(&pb.Subscription{Name: "dead", Stream: "s.dead"}))
	var reasons []string
	for _, m := range must(f.Pull(t.Context(),
		&pb.PullRequest{Subscription: "dead", MinMessages: 4, Wait: durationpb.New(testkit.Timeout)})).Messages {
		reasons = append(reasons, m.Headers["dead-letter-reason"])
	}
	want := []string{"a tombstone is not an event", `amount: want a 64-bit integer, got "x"`,
		`id "twice" was already published with a different body`, "the event is not valid JSON"}
	if slices.Sort(reasons); !reflect.DeepEqual(reasons, want) {
		t.Errorf("got the reasons %q, want %q", reasons, want)
	}

	must(f.Seek(t.Context(), &pb.SeekRequest{Subscription: "s", Start: &pb.Start{Beginning: true}}))
	f.await(10, 8)
	f.wantUser("ada", 4, 3, 3, 2)
}

func TestDeadLettersHaveOnlyDeclaredMembers(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop, node.ProcessOptions{})
	f.publish(order("1", "ada", `1,"pan":"secret"`), order("1", "ada", `1,"pan":"other"`),
		order("1", "ada", `2,"pan":"secret"`), order("2", "ada", `{"pan":"secret"}`), order("3", "ada", "secret"))
	must(f.create(toApp("t", "shop", "order")))
	f.await(2, 3)
	must(f.create(&pb.Subscription{Name: "dead", Stream: "s.dead"}))
	letters := must(f.Pull(t.Context(),
		&pb.PullRequest{Subscription: "dead", MinMessages: 3, Wait: durationpb.New(testkit.Timeout)})).Messages
	if text := fmt.Sprint(letters); strings.Contains(text, "secret") || strings.Count(text, "user") != 2 {
		t.Errorf("got the dead letters %s", text)
	}
}

func TestInvalidAppSubscriptions(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop, node.ProcessOptions{})
	keyed, hasty := toApp("t", "shop", "order"), toApp("t", "shop", "order")
	keyed.GetKind().Key, hasty.LeaseDuration = "key", durationpb.New(time.Second)
	for s, want := range map[*pb.Subscription]string{
		toApp("t", "shoe", "order"): "UNKNOWN_APP", toApp("t", "shop", "odrer"): "UNKNOWN_EVENT",
		toApp("t", "shop", ""): "INVALID_SUBSCRIPTION", keyed: "INVALID_SUBSCRIPTION", hasty: "INVALID_SUBSCRIPTION",
	} {
		if _, err := f.create(s); err == nil || answer.FromStatus(err).Reason != want {
			t.Errorf("%v: got %v, want %s", s, err, want)
		}
	}
}

func TestStreamOfAKindKeepsItsZeros(t *testing.T) {
	t.Parallel()
	f := newFixture(t, `
app: echoes
events: {echo: {fields: {value: int, amount: int}}}
entities: {value: {key: value, features: {mean: {avg: echo.amount}}}}`, node.ProcessOptions{})
	must(f.create(toApp("echo.out", "echoes", "echo")))
	for _, e := range []*probev1.Append{{Value: 7, Amount: 10}, {Value: 7}} {
		must(v1.NewEventServiceClient(f.server.Conn).Publish(t.Context(), &v1.PublishRequest{Events: []*v1.Event{
			{Grain: "echo/a", Type: "Append", Payload: &v1.Event_Protobuf{Protobuf: must(e.MarshalVT())}},
		}}))
	}
	f.await(2, 0)
	f.app.AwaitFeatures("value", "7", map[string]any{"mean": 5})
}

func TestSubscriptionWaitsForItsEvent(t *testing.T) {
	t.Parallel()
	f := newFixture(t, shop, node.ProcessOptions{})
	s := toApp("t", "shop", "refund")
	s.MaxAttempts = 1
	withRefunds := strings.Replace(shop, "events:", "events:\n  refund: {fields: {user: string}}", 1)
	f.app.Apply(withRefunds)
	f.app.AwaitBackfill()
	must(f.create(s))
	f.app.Apply(shop)
	f.app.AwaitBackfill()
	f.publish(order("", "ada", 1))
	testkit.Eventually(t, "a warning in the cluster's status", func() bool {
		status := must(v1.NewClusterServiceClient(f.server.Conn).Status(t.Context(), &v1.StatusRequest{}))
		return slices.ContainsFunc(status.Warnings, func(w *v1.Warning) bool {
			return w.Condition == "push_failing" && strings.Contains(w.String(), "its app or event does not exist")
		})
	})
	if s := f.status(); s.Lag != 1 || !strings.Contains(s.LastError, "refund") {
		t.Errorf("got %v, want a lag of 1 and an error that names the event", s)
	}
	f.app.Apply(withRefunds)
	f.await(1, 0)
}

func TestSubscriptionOutlastsItsApp(t *testing.T) {
	t.Parallel()
	var router routing.Router
	f := newFixture(t, shop, node.ProcessOptions{WrapRouter: func(r routing.Router) routing.Router {
		router = r
		return r
	}})
	must(f.create(toApp("t", "shop", "order")))
	f.publish(order("a", "ada", 1), order("", "ada", 2))
	f.await(2, 0)
	must(f.app.DeleteApp(t.Context(), &appv1.DeleteAppRequest{App: "shop"}))
	f.publish(order("", "ada", 3))
	must(0, apps.New(f.options.Catalog, router, shardcall.SystemClock{}).Erase.Purge(t.Context(), "shop"))
	f.app.Apply(shop)
	f.await(3, 0)
	f.wantUser("ada", 1, 3)

	// The new app does not know the ids of the old one. The events have the times of their messages.
	must(f.Seek(t.Context(), &pb.SeekRequest{Subscription: "s", Start: &pb.Start{Beginning: true}}))
	f.await(6, 0)
	f.wantUser("ada", 3, 3, 2, 1)
}

// faultyRouter refuses one batch of events, and the first ack.
type faultyRouter struct {
	routing.Router
	batches *atomic.Int32
	lostAck *atomic.Pointer[brokerv1.Ack]
}

func (r faultyRouter) Publish(ctx context.Context, shard uint64, b *actors.Batch, wait bool) error {
	if b.Events[0].Kind.Name == app.EntityKind && r.batches.Add(1) == 2 {
		return routing.ErrStopping
	}
	if ack, ok := b.Events[0].Message.(*brokerv1.Ack); ok && r.lostAck.CompareAndSwap(nil, ack) {
		return routing.ErrStopping
	}
	return r.Router.Publish(ctx, shard, b, wait)
}

func TestEventsCountOnceThroughFaults(t *testing.T) {
	t.Parallel()
	const users, perRound = 20, 60
	faults := faultyRouter{batches: &atomic.Int32{}, lostAck: &atomic.Pointer[brokerv1.Ack]{}}
	f := newFixture(t, shop, node.ProcessOptions{WrapRouter: func(r routing.Router) routing.Router {
		return faultyRouter{r, faults.batches, faults.lostAck}
	}})
	publishRound := func(round int) {
		var messages []*pb.TopicMessage
		for i := range users * perRound {
			messages = append(messages, order("", fmt.Sprint(i%users), round*perRound+i/users))
		}
		f.publish(messages...)
	}
	publishRound(0)
	must(f.create(toApp("t", "shop", "order")))
	testkit.Eventually(t, "the lost ack", func() bool { return faults.lostAck.Load() != nil })
	ack := faults.lostAck.Load()
	if !slices.ContainsFunc(ack.Stored, func(p *brokerv1.Point) bool { return p.Index > 0 }) {
		t.Errorf("%v does not name its events, so a restore could keep it without them", ack)
	}
	publishRound(1)
	must(v1.NewClusterServiceClient(f.server.Conn).SplitShard(t.Context(), &v1.SplitShardRequest{Shard: 1}))
	publishRound(2)
	f.server.Stop()
	f.start()
	f.await(3*users*perRound, 0)
	for user := range users {
		f.wantUser(fmt.Sprint(user), 3*perRound, 3*perRound-1, 3*perRound-2, 3*perRound-3)
	}
}

// acklessRouter refuses acks while refusing is set.
type acklessRouter struct {
	routing.Router
	refusing, refused *atomic.Bool
}

func (r acklessRouter) Publish(ctx context.Context, shard uint64, b *actors.Batch, wait bool) error {
	if _, ok := b.Events[0].Message.(*brokerv1.Ack); ok && r.refusing.Load() {
		r.refused.Store(true)
		return routing.ErrStopping
	}
	return r.Router.Publish(ctx, shard, b, wait)
}

func TestEventsCountOnceAfterALongOutage(t *testing.T) {
	t.Parallel()
	var refusing, refused atomic.Bool
	refusing.Store(true)
	f := newFixture(t, shop, node.ProcessOptions{WrapRouter: func(r routing.Router) routing.Router {
		return acklessRouter{r, &refusing, &refused}
	}})
	f.publish(order("a", "ada", 1), order("", "ada", 2))
	must(f.create(toApp("t", "shop", "order")))
	testkit.Eventually(t, "the refused ack", refused.Load)
	f.wantUser("ada", 2, 2, 1)
	f.publish(order("", "bob", 3))
	f.server.Stop()
	refusing.Store(false)
	f.options.Now = func() time.Time { return time.Now().Add(2 * grains.LongIDWindow) }
	f.start()
	f.await(3, 0)
	f.app.Send("order", order("last", "ada", 4).Text)
	f.wantUser("ada", 3, 4, 2, 1)
	f.wantUser("bob", 1, 3)
}
