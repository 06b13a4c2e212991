package gateway_test

import (
	"testing"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
	"github.com/granary-dev/granary/test/testkit/testapp"
)

func TestRolesOfASubscriptionToAnApp(t *testing.T) {
	t.Parallel()
	const service = "/granary.messaging.v1.SubscriptionService/"
	s := startSecured(t)
	testapp.New(t, s.admin.conn).Apply(`
app: shop
events: {order: {fields: {user: string}}}
entities: {user: {key: user, features: {orders: {count: order}}}}`)
	s.admin.expect("", "/granary.messaging.v1.TopicService/CreateTopic",
		&pb.CreateTopicRequest{Topic: &pb.Topic{Name: "t"}})
	as := func(roles ...string) caller { return s.admin.withCertificate("").withToken(s.key("k", roles...)) }
	owner := as("admin:stream/t", "admin:stream/s.dead", "publish:app/shop")
	stranger := as("admin:stream/t", "admin:stream/s.dead", "publish:app/other", "read:app/shop")
	reader := as("read:stream/t", "publish:app/shop")

	create := &pb.CreateSubscriptionRequest{Subscription: &pb.Subscription{Name: "s", Stream: "t",
		Push: &pb.Subscription_Kind{Kind: &pb.KindSink{App: "shop", Type: "order"}}}}
	stranger.expect(denied, service+"CreateSubscription", create)
	owner.expect("", service+"CreateSubscription", create)
	reader.expect(denied, service+"Ack", &pb.AckRequest{Subscription: "s", Lease: 1, AckIds: []uint64{1}})
	stranger.expect(denied, service+"Seek", &pb.SeekRequest{Subscription: "s", Start: &pb.Start{}})
	for stream, c := range map[string]caller{"": as("read:app/shop"), "t": s.admin} {
		stats := &appv1.GetAppStatsResponse{}
		orPanic(0, c.open(appv1.AppService_GetAppStats_FullMethodName, &appv1.GetAppStatsRequest{App: "shop"}).RecvMsg(stats))
		if feeds := stats.Subscriptions; len(feeds) != 1 || feeds[0].Name != "s" || feeds[0].Stream != stream {
			t.Errorf("got %v, want the stream %q", stats, stream)
		}
	}
	owner.expect("", service+"DeleteSubscription", &pb.DeleteSubscriptionRequest{Subscription: "s"})
}

func TestFeaturesOfDecisionsNeedTheRoleOfTheApp(t *testing.T) {
	t.Parallel()
	const service = "/granary.messaging.v1.SubscriptionService/"
	s := startSecured(t)
	testapp.New(t, s.admin.conn).Apply(`
app: shop
events: {order: {fields: {user: string}}}
entities: {user: {key: user, features: {orders: {count: order}}}}`)
	as := func(roles ...string) caller { return s.admin.withCertificate("").withToken(s.key("k", roles...)) }
	ofApp := as("read:app/shop")
	ofStream := as("admin:stream/app.decisions", "admin:stream/fed.dead", "publish:app/shop")
	for name, want := range map[string]string{"plain": "", "featured": denied} {
		sub := &pb.Subscription{Name: name, Stream: "app.decisions/shop", Features: name == "featured"}
		ofApp.expect("", service+"CreateSubscription", &pb.CreateSubscriptionRequest{Subscription: sub})
		ofApp.expect("", service+"Pull", &pb.PullRequest{Subscription: name})
		ofStream.expect(want, service+"Pull", &pb.PullRequest{Subscription: name})

		sub.Name, sub.Push = "fed", &pb.Subscription_Kind{Kind: &pb.KindSink{App: "shop", Type: "order"}}
		ofStream.expect(want, service+"CreateSubscription", &pb.CreateSubscriptionRequest{Subscription: sub})
	}
}
