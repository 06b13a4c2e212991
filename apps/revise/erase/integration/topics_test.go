// Package integration tests erasures on whole nodes. Beside the unit tests, these tests would make Go
// compile the whole node a second time.
package integration

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/cluster/history/search"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/node"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
	probev1 "github.com/granary-dev/granary/proto/granary/probe/v1"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/testapp"
	"github.com/granary-dev/granary/test/testkit/testnode"
)

const payments = `
app: pay
events:
  sale:
    fields: {id: string, card: string, shop: {type: string, required: true}, email: string, item: string}
    id: id
entities:
  card: {key: card, features: {n: {count: sale}}}
  shop: {key: shop, features: {n: {count: sale}, buyer: {last: sale.email}}}
decide:
  sale: {rules: [{name: busy, when: card.n > 100, then: decline}]}
sources:
  site: {each: batch, by: type, events: {sold: sale}}
`

// echoKind stands for a user's kind.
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

// served is a node with its API, an app and the topic "t".
type served struct {
	*testing.T
	pb.SubscriptionServiceClient
	topics  pb.TopicServiceClient
	catalog *grains.Catalog
	server  *testnode.Server
	app     *testapp.Client
}

func serve(t *testing.T, source string) *served {
	t.Parallel()
	s := &served{T: t, catalog: testapp.Catalog(echoKind)}
	s.server = testnode.Serve(t, node.ProcessOptions{
		Options: node.Options{DataDir: "data", FS: vfs.NewMem(), Shards: 2, Catalog: s.catalog}})
	s.SubscriptionServiceClient = pb.NewSubscriptionServiceClient(s.server.Conn)
	s.topics, s.app = pb.NewTopicServiceClient(s.server.Conn), testapp.New(t, s.server.Conn)
	s.app.Apply(source)
	must(s.topics.CreateTopic(t.Context(), &pb.CreateTopicRequest{Topic: &pb.Topic{Name: "t", Partitions: 1}}))
	return s
}

func (s *served) subscribe(settings *pb.Subscription, paused bool) {
	must(s.CreateSubscription(s.Context(),
		&pb.CreateSubscriptionRequest{Subscription: settings, Start: &pb.Start{Beginning: true}, Paused: paused}))
}

func feed(sink *pb.KindSink, filter string) *pb.Subscription {
	sink.App = "pay"
	return &pb.Subscription{Name: "feed", Stream: "t", Filter: filter, Push: &pb.Subscription_Kind{Kind: sink}}
}

func sale(id, card, shop string) string {
	return fmt.Sprintf(`{"id":%q,"card":%q,"shop":%q,"email":"%s@example.com"}`, id, card, shop, card)
}

func (s *served) publish(messages ...*pb.TopicMessage) {
	must(s.topics.Publish(s.Context(), &pb.PublishRequest{Topic: "t", Messages: messages}))
}

func (s *served) status(name string) *pb.SubscriptionStatus {
	return must(s.GetSubscription(s.Context(), &pb.GetSubscriptionRequest{Subscription: name})).Status
}

func (s *served) await(name string, acked, dead uint64) {
	s.Helper()
	var status *pb.SubscriptionStatus
	testkit.Eventually(s, "the deliveries of "+name, func() bool {
		status = s.status(name)
		return status.Lag == 0 && status.Acked+status.DeadLettered >= acked+dead
	})
	if status.Acked != acked || status.DeadLettered != dead {
		s.Fatalf("got %v, want %d acknowledged and %d dead letters", status, acked, dead)
	}
}

func (s *served) tryErase(entity, key string, person, dry bool) (*appv1.DeleteEntityResponse, error) {
	req := &appv1.DeleteEntityRequest{App: s.app.App, Entity: entity, Key: key, WithOwners: person}
	if dry {
		res, err := s.app.PreviewDeletion(s.Context(),
			&appv1.PreviewDeletionRequest{App: req.App, Entity: entity, Key: key, WithOwners: person})
		return res.GetDeletion(), err
	}
	return s.app.DeleteEntity(s.Context(), req)
}

func (s *served) erase(entity, key string, person bool) { must(s.tryErase(entity, key, person, false)) }

// wantNowhere searches the journals of all built-in kinds.
func (s *served) wantNowhere(texts ...string) {
	s.Helper()
	run := &search.Search{Caller: shardcall.Caller{Router: s.server.Node().Router(), Clock: shardcall.SystemClock{}}}
	for _, kind := range s.catalog.Kinds() {
		if kind != echoKind {
			run.Grains = append(run.Grains, kind.Name+"/")
		}
	}
	for _, text := range texts {
		run.Needles = append(run.Needles, []byte(text))
	}
	must(0, run.Run(s.Context(), func(page *search.Page) error {
		for whole := range page.Records() {
			r := whole[0]
			if r.Kind == app.EntityKind && !page.Owns(&r.Record) { // retention tells the other half of a deletion
				continue
			}
			s.Errorf("%v %s of %s/%s in shard %d has one of %q: %q",
				r.Type, r.Event, r.Kind, r.Key, page.Shard, texts, r.Payload)
		}
		return nil
	}))
}

func (s *served) pull(name string, limit uint32) *pb.PullResponse {
	return must(s.Pull(s.Context(), &pb.PullRequest{Subscription: name, MaxMessages: limit}))
}

func (s *served) nack(name string, pulled *pb.PullResponse, req *pb.NackRequest) {
	req.Subscription, req.Lease = name, pulled.Lease
	for _, m := range pulled.Messages {
		req.AckIds = append(req.AckIds, m.AckId)
	}
	must(s.Nack(s.Context(), req))
}

// wantTopic compares the payloads in any order.
func (s *served) wantTopic(name string, want ...string) {
	s.Helper()
	got := testapp.Query(s, s.server.Conn, fmt.Sprintf(`SELECT CAST(data AS TEXT) FROM %q`, name))
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		s.Errorf("%s has %q, want %q", name, got, want)
	}
}

// tail returns the first items of a live feed.
func (s *served) tail(stream string, count int) (items []*v1.SubscribeItem) {
	ctx, cancel := context.WithTimeout(s.Context(), time.Minute)
	defer cancel()
	live := must(v1.NewStreamServiceClient(s.server.Conn).Subscribe(ctx, &v1.SubscribeRequest{
		Source: &v1.SubscribeRequest_Stream{Stream: stream},
		From:   &v1.SubscribeRequest_Start{Start: v1.SubscribeStart_SUBSCRIBE_START_BEGINNING}}))
	for caughtUp := false; !caughtUp || len(items) < count; {
		res := must(live.Recv())
		items, caughtUp = append(items, res.Items...), res.Live
	}
	return items
}

func TestErasureLeavesTheOtherMessagesOfATopic(t *testing.T) {
	s := serve(t, payments)
	s.subscribe(feed(&pb.KindSink{Type: "sale"}, `!("other" in headers)`), false)
	other := map[string]string{"other": "yes", "to": "ada-card@example.com"}
	s.publish(&pb.TopicMessage{Key: "ada-card", Text: sale("s-1", "ada-card", "deli")},
		&pb.TopicMessage{Key: "bob-card", Text: sale("s-2", "bob-card", "deli")},
		&pb.TopicMessage{Key: "user:ada-card", Text: `{"mail": "ada-card@example.com", "n": "by ada-card"}`, Headers: other},
		&pb.TopicMessage{Text: `{"card": "eve", "mail": "nada-card@example.org"}`,
			Headers: map[string]string{"other": "yes"}},
		&pb.TopicMessage{Text: `{"id":"s-3","card":"ada-card","shop":{}}`},
		&pb.TopicMessage{Text: `{"id":"s-4","card":"ada-card","sho`},
		&pb.TopicMessage{Text: `{"id":"s-5","card":"bob-card"}`})
	retried := &pb.TopicMessage{Id: "of-ada-card", Text: sale("s-6", "ada-card", "deli")}
	s.publish(retried)
	must(s.topics.Publish(t.Context(), &pb.PublishRequest{Topic: "t", Producer: "p", Messages: []*pb.TopicMessage{
		{Sequence: 1, Text: sale("s-7", "ada-card", "deli")}, {Sequence: 2, Text: sale("s-8", "bob-card", "deli")}}}))
	s.await("feed", 5, 3)
	s.subscribe(&pb.Subscription{Name: "audit", Stream: "t"}, false)
	leased := s.pull("audit", 2)
	s.nack("audit", s.pull("audit", 1),
		&pb.NackRequest{Reason: "no mailbox ada-card@example.com", Delay: durationpb.New(0)})

	s.erase("card", "ada-card", false)
	s.publish(retried)
	s.wantNowhere(`"ada-card`, ":ada-card", "ada-card@example.com", "-ada-card", "\x08ada-card")
	left := []string{sale("s-2", "bob-card", "deli"), `{"n":"by [erased]"}`,
		`{"card": "eve", "mail": "nada-card@example.org"}`,
		`{"id":"s-5","card":"bob-card"}`, sale("s-8", "bob-card", "deli")}
	s.wantTopic("t", left...)
	s.wantTopic("feed.dead", "", `{"id":"s-5","card":"bob-card"}`) // that of the broken message has never had a key
	if items := s.tail("t", len(left)); len(items) != len(left) || items[0].GetMessage().Effect != 1 {
		t.Errorf("the live feed has %v", items)
	}
	s.nack("audit", leased, &pb.NackRequest{Delay: durationpb.New(0)})
	again := s.pull("audit", 100)
	if len(again.Messages) != len(left) || again.Messages[0].Id != leased.Messages[1].Id || again.Messages[0].Redacted {
		t.Errorf("after %v, got %v", leased, again)
	}
	if status := s.status("audit"); status.Lag != uint64(len(left)) || status.DeadLettered != 0 {
		t.Errorf("got %v", status)
	}
}

func TestErasureReachesTheMessagesThatAFeedHasNotDelivered(t *testing.T) {
	s := serve(t, payments)
	s.app.Send("sale", `{"id":"s-0","card":"ada-card","shop":"cafe","item":"blue-hat"}`)
	s.subscribe(feed(&pb.KindSink{Type: "sale"}, ""), true)
	hat := `{"id":"s-2","card":"bob-card","shop":"cafe","item":"blue-hat"}`
	s.publish(&pb.TopicMessage{Text: sale("s-1", "ada-card", "cafe")}, &pb.TopicMessage{Text: hat},
		&pb.TopicMessage{Key: "deli-shop", Text: sale("s-3", "bob-card", "deli-shop"),
			Headers: map[string]string{"at": "deli-shop"}})
	due := timestamppb.New(time.Now().Add(4 * time.Second))
	s.publish(&pb.TopicMessage{Text: sale("s-4", "ada-card", "cafe"), DeliverTime: due},
		&pb.TopicMessage{Text: sale("s-5", "bob-card", "cafe"), DeliverTime: due})
	time.Sleep(2 * time.Second) // lets the feed read ahead

	s.erase("card", "ada-card", false)
	s.erase("shop", "deli-shop", false)
	must(s.Resume(t.Context(), &pb.ResumeRequest{Subscription: "feed"}))
	s.app.AwaitFeatures("card", "bob-card", map[string]any{"n": int64(3)})
	s.wantNowhere("ada-card", "deli-shop")
	s.wantTopic("t", hat, `{"id":"s-3","card":"bob-card","email":"bob-card@example.com"}`, sale("s-5", "bob-card", "cafe"))
	testkit.Eventually(t, "an empty window", func() bool { return s.status("feed").Lag == 0 })
	if status := s.status("feed"); status.DeadLettered != 0 {
		t.Errorf("got %v", status)
	}
}

func TestRedactedMessagesStayDuplicatesAndKeepTheirPlaces(t *testing.T) {
	s := serve(t, payments)
	s.subscribe(feed(&pb.KindSink{Source: "site"}, ""), false)
	item := func(card, shop string) string { return fmt.Sprintf(`{"type":"sold","card":%q,"shop":%q}`, card, shop) }
	batch := func(items ...string) string { return `{"batch":[` + strings.Join(items, ",") + `]}` }
	s.publish(&pb.TopicMessage{Key: "deli-shop", Text: batch(item("ada-card", "cafe"), item("bob-card", "deli-shop"))},
		&pb.TopicMessage{Key: "cafe", Text: batch(item("ada-card", "cafe"))},
		&pb.TopicMessage{Key: "cafe", Text: batch(item("bob-card", "cafe"), `{"type":"sold","card":"ada-card"}`)})
	s.await("feed", 2, 1)
	s.subscribe(&pb.Subscription{Name: "audit", Stream: "t"}, false)
	first := s.pull("audit", 1)

	s.erase("card", "ada-card", false)
	s.erase("shop", "deli-shop", false)
	s.wantNowhere("ada-card", "deli-shop")
	s.wantTopic("t", batch(`"[erased]"`, `{"type":"sold","card":"bob-card"}`),
		batch(item("bob-card", "cafe"), `"[erased]"`))
	must(s.Seek(t.Context(), &pb.SeekRequest{Subscription: "feed", Start: &pb.Start{Beginning: true}}))
	s.await("feed", 4, 1)
	s.app.AwaitFeatures("card", "bob-card", map[string]any{"n": int64(2)})

	s.publish(&pb.TopicMessage{Key: "deli-shop", Text: "{}"})
	must(s.Seek(t.Context(), &pb.SeekRequest{Subscription: "audit", Start: &pb.Start{Beginning: true}}))
	if again := s.pull("audit", 1); again.Messages[0].Id != first.Messages[0].Id || !again.Messages[0].Redacted {
		t.Errorf("got %v after %v", again, first)
	}
	if rest := s.pull("audit", 10); len(rest.Messages) != 1 || rest.Messages[0].Key != "cafe" {
		t.Errorf("got %v, want the later message of the erased key to wait", rest)
	}
}

func TestErasureReachesTheReadersOfDecisions(t *testing.T) {
	s := serve(t, payments)
	for _, name := range []string{"letters", "held", "gone"} {
		s.subscribe(&pb.Subscription{Name: name, Stream: "app.decisions/pay", Features: true, MaxAttempts: 5,
			Mode: pb.Mode_MODE_SHARED}, false)
	}
	for i := range 8 { // both halves of a split get some
		s.app.Send("sale", sale(fmt.Sprint("a-", i), fmt.Sprint("ada-card", i), "deli-shop"),
			sale(fmt.Sprint("b-", i), fmt.Sprint("bob-card", i), "deli-shop"))
	}
	for _, name := range []string{"letters", "gone"} {
		s.nack(name, s.pull(name, 100), &pb.NackRequest{DeadLetter: true, Reason: "ada-card0 is unknown"})
		s.pull(name, 100)
		s.await(name, 0, 16)
	}
	must(s.DeleteSubscription(t.Context(), &pb.DeleteSubscriptionRequest{Subscription: "gone"}))
	held := s.pull("held", 100)
	must(s.server.Node().Split(t.Context(), 1))
	must(s.server.Node().Split(t.Context(), 2))

	for i := range 8 {
		s.erase("card", fmt.Sprint("ada-card", i), false)
	}
	s.erase("shop", "deli-shop", false)
	s.wantNowhere("ada-card", "deli-shop")
	s.nack("held", held, &pb.NackRequest{Delay: durationpb.New(0)})
	s.subscribe(&pb.Subscription{Name: "dead", Stream: "letters.dead"}, false)
	for name, got := range map[string]any{"held": s.pull("held", 100).Messages, "dead": s.pull("dead", 100).Messages,
		"tail": s.tail("app.decisions", 8)} {
		text := fmt.Sprint(got)
		if strings.Contains(text, "ada-card") || strings.Contains(text, "deli-shop") || !strings.Contains(text, "bob-card7") {
			t.Errorf("%s has %s", name, text)
		}
	}
	if held, dead := s.status("held"), s.status("dead"); held.Lag != 8 || held.DeadLettered != 0 || dead.Lag != 8 {
		t.Errorf("got %v and %v, want 8 messages in each", held, dead)
	}
}

func TestErasureReachesTheRowsAndOpenWindowsOfViews(t *testing.T) {
	s := serve(t, payments)
	s.subscribe(feed(&pb.KindSink{Type: "sale"}, ""), false)
	views := sqlv1.NewViewServiceClient(s.server.Conn)
	create := func(name string, query *sqlv1.ContinuousQuery) {
		must(views.CreateView(t.Context(),
			&sqlv1.CreateViewRequest{View: name, Query: query, Start: &pb.Start{Beginning: true}}))
	}
	create("phones", &sqlv1.ContinuousQuery{Sql: `SELECT data ->> 'phone' AS phone FROM t`})
	create("cards", &sqlv1.ContinuousQuery{Sql: `SELECT card AS key, item FROM pay_sale`})
	create("chained", &sqlv1.ContinuousQuery{Sql: `SELECT data ->> 'key' AS who FROM cards`})
	create("hourly", &sqlv1.ContinuousQuery{Sql: `SELECT data ->> 'email' AS email FROM t`,
		Window: durationpb.New(time.Hour),
		Settle: durationpb.New(0), Idle: durationpb.New(time.Hour)})
	at := func(ago time.Duration) map[string]string {
		return map[string]string{"event-time": time.Now().Add(-ago).Format(time.RFC3339)}
	}
	s.publish(
		&pb.TopicMessage{Headers: at(5 * time.Hour),
			Text: `{"id":"s-1","card":"42","shop":"deli","item":"7","email":"ada@example.com","phone":"+1-555-0100"}`},
		&pb.TopicMessage{Headers: at(5 * time.Hour),
			Text: `{"id":"s-2","card":"7","shop":"deli","item":"42","email":"bob@example.com","phone":"+1-555-0101"}`})
	progress := func(name string) *sqlv1.Progress {
		return must(views.GetView(t.Context(), &sqlv1.GetViewRequest{View: name})).View.Progress
	}
	testkit.Eventually(t, "the rows", func() bool {
		return progress("phones").GetRows() == 2 && progress("chained").GetRows() == 2 && progress("hourly").GetPending() == 2
	})

	s.erase("card", "42", false)
	s.wantTopic("phones", `{"phone":null}`, `{"phone":"+1-555-0101"}`)
	s.wantTopic("cards", `{"key":null,"item":"7"}`, `{"key":"7","item":"42"}`)
	s.wantTopic("chained", `{"who":null}`, `{"who":"7"}`)
	if keys := testapp.Query(t, s.server.Conn, `SELECT key FROM cards`); slices.Contains(keys, "42") {
		t.Errorf("the rows have the keys %q", keys)
	}
	later := &pb.TopicMessage{Headers: at(0), Text: sale("s-3", "eve", "deli")}
	s.publish(later, later) // one would be taken for an outlier
	testkit.Eventually(t, "the window", func() bool { return progress("hourly").GetRows() > 0 })
	s.wantTopic("hourly", `{"email":"bob@example.com"}`)
	s.wantNowhere("ada@example.com", "555-0100")
}

func TestErasureNamesTheMessagesThatItCannotEdit(t *testing.T) {
	s := serve(t, strings.Replace(payments, "card: string,", "card: {type: string, from: [card, to]},", 1))
	s.subscribe(feed(&pb.KindSink{Type: "sale"}, `key != "binary"`), false)
	s.subscribe(&pb.Subscription{Name: "echoed", Stream: "echo.out",
		Push: &pb.Subscription_Kind{Kind: &pb.KindSink{App: "pay", Type: "sale"}}}, true)
	s.subscribe(&pb.Subscription{Name: "echoes", Stream: "t", Filter: `key != "binary"`,
		Push: &pb.Subscription_Kind{Kind: &pb.KindSink{Kind: "echo", Type: "Append"}}}, false)
	s.publish(&pb.TopicMessage{Key: "binary", Data: []byte("\x0a\x08ada-card")},
		&pb.TopicMessage{Key: "ada-card", Text: `{"value":1,"to":"ada-card"}`})
	s.await("echoes", 1, 0)
	testkit.Eventually(t, "the echo", func() bool { return s.status("echoed").Lag == 1 })

	obstacles := must(s.tryErase("card", "ada-card", false, true)).Obstacles
	_, err := s.tryErase("card", "ada-card", false, false)
	for _, want := range []string{"the topic t has", "echo/ada-card has published"} {
		if !strings.Contains(fmt.Sprint(obstacles), want) || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %q and %v, want %q in both", obstacles, err, want)
		}
	}
	s.wantNowhere("echo/ada-card", `"ada-card"`)
}
