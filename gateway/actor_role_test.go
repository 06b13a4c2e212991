package gateway_test

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains/app"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/query/sql"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/testapp"
)

// startBoxes gives the actor box/ada of the apps bank and bank2 a timer and two dead letters.
func startBoxes(t *testing.T) (*secured, []*v1.DeadLetter) {
	t.Parallel()
	s := startSecured(t)
	c := testapp.New(t, s.admin.conn)
	for _, name := range []string{"bank", "bank2"} {
		c.ApplyBox(name, "state: {}")
		c.CallBox("ada", "later", "")
		for range 2 {
			c.CallBox("ada", "tell", `{"to":"ada","method":"crash"}`)
		}
	}
	var letters []*v1.DeadLetter
	testkit.Eventually(t, "the dead letters", func() bool {
		letters = orPanic(v1.NewDeadLetterServiceClient(s.admin.conn).List(t.Context(),
			&v1.DeadLetterServiceListRequest{})).DeadLetters
		return len(letters) == 4
	})
	return s, letters
}

func TestAnAppsRolesCoverItsActors(t *testing.T) {
	s, letters := startBoxes(t)
	const ada = "granary.actor/bank/box/ada"
	as := func(role string) caller { return s.admin.withCertificate("").withToken(s.key("k", role)) }
	reader, owner, stranger := as("read:app/bank"), as("admin:app/bank"), as("admin:app/bank2")
	type request struct {
		path    string
		message proto.Message
	}
	listings := func(prefix string) []request {
		return []request{
			{"GrainService/List", &v1.ListRequest{Kind: app.ActorKind, Prefix: prefix}},
			{"GrainService/ListReminders", &v1.ListRemindersRequest{Kind: app.ActorKind, Prefix: prefix}},
			{"DeadLetterService/List", &v1.DeadLetterServiceListRequest{Kind: app.ActorKind, Prefix: prefix}},
			{"StreamService/Subscribe", &v1.SubscribeRequest{KeyPrefix: prefix,
				Source: &v1.SubscribeRequest_Kind{Kind: app.ActorKind}}},
			{"StreamService/Subscribe", &v1.SubscribeRequest{KeyPrefix: prefix,
				Source: &v1.SubscribeRequest_Stream{Stream: app.ActorStream}}},
		}
	}
	for _, r := range append(listings("bank/"),
		request{"GrainService/Get", &v1.GetRequest{Grain: ada}},
		request{"GrainService/History", &v1.HistoryRequest{Grain: ada}},
		request{"GrainService/ListReminders", &v1.ListRemindersRequest{Kind: app.ActorKind, Key: "bank/box/ada"}},
		request{"DeadLetterService/Get", &v1.DeadLetterServiceGetRequest{Grain: ada, Seq: letters[0].Seq}},
		request{"/granary.messaging.v1.SubscriptionService/CreateSubscription",
			&pb.CreateSubscriptionRequest{Subscription: &pb.Subscription{Name: "s", Stream: app.ActorStream + "/bank"}}},
	) {
		stranger.expect(denied, r.path, r.message)
		reader.expect("", r.path, r.message)
	}
	for _, r := range append(listings(""), listings("bank")...) { // these also match bank2
		owner.expect(denied, r.path, r.message)
	}
	reader.expectSQL("SELECT key FROM bank_box", "ada")
	stranger.expectSQL("SELECT key FROM bank_box", sql.InvalidSQL+" sql: no such table*")
	reader.expectSQL("SELECT grain FROM system_reminders", ada)
	reader.expectSQL("SELECT DISTINCT grain FROM system_dead_letters", ada)
	for _, r := range []request{
		{"DeadLetterService/Retry", &v1.RetryRequest{Grain: ada, Seq: letters[0].Seq}},
		{"DeadLetterService/Drop", &v1.DropRequest{Grain: ada, Seq: letters[1].Seq}},
		{"RetentionService/DeleteGrain", &v1.DeleteGrainRequest{Grain: ada}},
	} {
		stranger.expect(denied, r.path, r.message)
		reader.expect(denied, r.path, r.message)
		owner.expect("", r.path, r.message)
	}
}

func TestActorsTakeNoGenericEvents(t *testing.T) {
	s, _ := startBoxes(t)
	for _, c := range []struct{ kind, key, event, reason string }{
		{app.ActorKind, "bank/box/ada", "Call", answer.ReservedKind},
		{app.OutletKind, "bank/0", "ActorMessage", answer.UnknownKind},
	} {
		event := &v1.Event{Grain: c.kind + "/" + c.key, Type: c.event, Payload: &v1.Event_Protobuf{}}
		res, err := v1.NewEventServiceClient(s.admin.conn).Publish(t.Context(),
			&v1.PublishRequest{Events: []*v1.Event{event}})
		if err == nil && res.Results[0].Status.GetCode() == 0 {
			t.Errorf("%s has taken an event", c.kind)
		}
		s.admin.expect(c.reason, "EventService/Ask", &v1.AskRequest{Event: event})
		s.admin.expect(answer.UnknownKind, "/granary.messaging.v1.SubscriptionService/CreateSubscription",
			&pb.CreateSubscriptionRequest{Subscription: &pb.Subscription{Name: "s", Stream: app.ActorStream,
				Push: &pb.Subscription_Kind{Kind: &pb.KindSink{Kind: c.kind, Type: c.event}}}})
	}
	if f := s.admin.call("/granary.messaging.v1.TopicService/CreateTopic", // a view needs a topic too
		&pb.CreateTopicRequest{Topic: &pb.Topic{Name: app.ActorStream}}); f.code == 0 {
		t.Error("a topic has taken the name of the actors' stream")
	}
}
