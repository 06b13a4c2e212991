package gateway_test

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/gateway"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/system/queue"
	clusternode "github.com/granary-dev/granary/node"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
	probev1 "github.com/granary-dev/granary/proto/granary/probe/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/testnode"
)

// loopKind records what it receives, and republishes it if the amount is set.
var loopKind = grains.Kind[*probev1.Probe]{
	Name: "loop", Version: 1, Streams: []string{"loop.out"},
	Handlers: grains.Handlers[*probev1.Probe]{
		grains.On(func(t *grains.Turn, s *probev1.Probe, e *probev1.Append) error {
			if s.Values, s.Last = append(s.Values, e.Value), t.EventTime().Unix(); e.Amount != 0 {
				t.Publish("loop.out", e)
			}
			return nil
		}),
	},
}

// queues is a real node with the topic "t". Its helpers use the subscription "s".
type queues struct {
	testing.TB
	pb.TopicServiceClient
	pb.SubscriptionServiceClient
	options clusternode.Options
	limits  gateway.Limits
	wrap    func(routing.Router) routing.Router
	process *testnode.Server
	conn    *grpc.ClientConn
}

func startQueues(t *testing.T, s *pb.Subscription) *queues {
	t.Parallel()
	q := &queues{TB: t, options: clusternode.Options{
		DataDir: "data", FS: vfs.NewMem(), Shards: 2, Logger: slog.New(slog.DiscardHandler),
		Catalog: orPanic(grains.NewCatalog(append(queue.Kinds(), loopKind.MustDefine())...)),
	}}
	q.start()
	testkit.Cleanup(t, func() { _ = q.conn.Close() })
	orPanic(q.CreateTopic(t.Context(), &pb.CreateTopicRequest{Topic: &pb.Topic{Name: "t"}}))
	q.want("", q.subscribe(s))
	return q
}

func (q *queues) start() {
	q.process = testnode.Serve(q.TB,
		clusternode.ProcessOptions{Options: q.options, Limits: q.limits, WrapRouter: q.wrap, Metrics: true})
	// Unlike the server's own connection, this one does not retry, so tests see every refusal.
	q.conn = orPanic(grpc.NewClient(q.process.Addr(), grpc.WithTransportCredentials(insecure.NewCredentials())))
	q.TopicServiceClient = pb.NewTopicServiceClient(q.conn)
	q.SubscriptionServiceClient = pb.NewSubscriptionServiceClient(q.conn)
}

func (q *queues) stop() {
	_ = q.conn.Close()
	q.process.Stop()
}

func errorOnly[T any](_ T, err error) error { return err }

func (q *queues) want(reason string, err error) {
	q.Helper()
	if err == nil && reason != "" || err != nil && answer.FromStatus(err).Reason != reason {
		q.Fatalf("got error %v, want %q", err, reason)
	}
}

func (q *queues) subscribe(s *pb.Subscription) error {
	s.Name, s.Stream = cmp.Or(s.Name, "s"), cmp.Or(s.Stream, "t")
	s.LeaseDuration = cmp.Or(s.LeaseDuration, durationpb.New(time.Hour))
	req := &pb.CreateSubscriptionRequest{Subscription: s, Start: &pb.Start{Beginning: true}}
	return errorOnly(q.CreateSubscription(q.Context(), req))
}

func (q *queues) send(messages ...*pb.TopicMessage) error {
	return errorOnly(q.Publish(q.Context(), &pb.PublishRequest{Topic: "t", Messages: messages}))
}

// publish sends words, with their first letters as keys.
func (q *queues) publish(words string) {
	q.Helper()
	var messages []*pb.TopicMessage
	for word := range strings.FieldsSeq(words) {
		messages = append(messages, &pb.TopicMessage{Key: word[:1], Text: word})
	}
	q.want("", q.send(messages...))
}

// expect pulls the words, which are sorted by key. Without words it expects that nothing is ready.
func (q *queues) expect(consumer, words string) *pb.PullResponse {
	q.Helper()
	n := uint32(len(strings.Fields(words)))
	res := orPanic(q.Pull(q.Context(), &pb.PullRequest{Subscription: "s", Consumer: consumer, MinMessages: n,
		MaxMessages: n, Wait: durationpb.New(time.Duration(min(n, 1)) * time.Minute)}))
	slices.SortStableFunc(res.Messages, func(a, b *pb.Message) int { return cmp.Compare(a.Key, b.Key) })
	var got []string
	for _, m := range res.Messages {
		got = append(got, string(m.Data))
	}
	if text := strings.Join(got, " "); text != words {
		q.Fatalf("pulled %.200q, want %.200q", text, words)
	}
	return res
}

// ack acknowledges the messages at the indexes, or all.
func (q *queues) ack(res *pb.PullResponse, indexes ...int) error {
	req := &pb.AckRequest{Subscription: "s", Lease: res.Lease}
	for i, m := range res.Messages {
		if _, listed := slices.BinarySearch(indexes, i); listed || indexes == nil {
			req.AckIds = append(req.AckIds, m.AckId)
		}
	}
	return errorOnly(q.Ack(q.Context(), req))
}

func (q *queues) nack(res *pb.PullResponse, index int, delay time.Duration) {
	orPanic(q.Nack(q.Context(), &pb.NackRequest{Subscription: "s", Lease: res.Lease, Reason: "broken",
		AckIds: []uint64{res.Messages[index].AckId}, Delay: durationpb.New(delay)}))
}

func (q *queues) status() *pb.SubscriptionStatus {
	return orPanic(q.GetSubscription(q.Context(), &pb.GetSubscriptionRequest{Subscription: "s"})).Status
}

func (q *queues) firstDeadLetter() *pb.Message {
	q.want("", q.subscribe(&pb.Subscription{Name: "d", Stream: "s.dead"}))
	return orPanic(q.Pull(q.Context(), &pb.PullRequest{Subscription: "d", Wait: durationpb.New(time.Minute)})).Messages[0]
}

func (q *queues) loop(key string) *probev1.Probe {
	res := orPanic(granaryv1.NewGrainServiceClient(q.conn).Get(q.Context(),
		&granaryv1.GetRequest{Grain: "loop/" + key, Format: granaryv1.StateFormat_STATE_FORMAT_PROTOBUF}))
	state := &probev1.Probe{}
	return orPanic(state, state.UnmarshalVT(res.GetState().GetValue()))
}

func numbered(key string, from, to, step int) string {
	var words []string
	for i := from; i < to; i += step {
		words = append(words, key+strconv.Itoa(i))
	}
	return strings.Join(words, " ")
}

func TestQueueUnackedMessageDoesNotStallOtherKeys(t *testing.T) {
	q := startQueues(t, &pb.Subscription{})
	q.publish("a")
	stuck := q.expect("x", "a")
	const backlog = queue.MaxWindow + 10_000
	for i := 0; i < backlog; i += 10_000 {
		q.publish(numbered("a", i, i+10_000, 1))
	}
	const others = "b c d e f g h i j k l m n o p" // some share the stuck key's shard
	q.publish(others)
	q.want("", q.ack(q.expect("y", others)))
	if s := q.status(); s.Lag != backlog+1 || s.Leased != 1 || s.LagTruncated {
		t.Errorf("status: %v", s)
	}
	q.want("", q.ack(stuck))
	q.publish("a-last")
	for i := 0; i < backlog; i += 10_000 {
		q.want("", q.ack(q.expect("y", numbered("a", i, i+10_000, 1))))
	}
	q.expect("y", "a-last")
}

func TestQueueNackKeepsKeyOrder(t *testing.T) {
	q := startQueues(t, &pb.Subscription{})
	q.publish("a1 a2 a3 b1 b2")
	first := q.expect("x", "a1 a2 a3 b1 b2")
	q.nack(first, 1, 0)
	q.nack(first, 3, time.Hour)
	q.want("NOT_LEASED", q.ack(first, 0, 2))
	q.expect("y", "")
	q.want("", q.ack(first, 0))
	second := q.expect("y", "a2 a3")
	if m := second.Messages; m[0].Id != first.Messages[1].Id || m[0].Attempt != 2 || m[1].Attempt != 1 {
		t.Errorf("redelivered %v", m)
	}
	q.expect("y", "")
}

func TestQueueAckGapsSurviveRestart(t *testing.T) {
	q := startQueues(t, &pb.Subscription{Mode: pb.Mode_MODE_SHARED})
	var even []int
	for i := range 5000 {
		even = append(even, 2*i)
	}
	for i := 0; i < 30_000; i += 10_000 {
		q.publish(numbered("a", i, i+10_000, 1))
		q.want("", q.ack(q.expect("x", numbered("a", i, i+10_000, 1)), even...))
	}
	q.stop()
	q.start()
	q.expect("y", "")
	orPanic(q.Release(t.Context(), &pb.ReleaseRequest{Subscription: "s", Consumer: "x"}))
	q.expect("y", numbered("a", 1, 20_000, 2))
	q.expect("y", numbered("a", 20_001, 30_000, 2))
	q.expect("y", "")
}

func TestQueueDisconnectEndsLeasesAndFailsOver(t *testing.T) {
	q := startQueues(t, &pb.Subscription{Mode: pb.Mode_MODE_FAILOVER})
	ctx, disconnect := context.WithCancel(t.Context())
	orPanic(orPanic(q.Attach(ctx, &pb.AttachRequest{Subscription: "s", Consumer: "x"})).Recv())
	q.publish("a")
	held := q.expect("x", "a")
	q.publish("b")
	q.expect("y", "")
	disconnect()
	q.expect("y", "a b")
	q.want("LEASE_EXPIRED", q.ack(held))
}

func TestQueueExpiryAndDeadLetters(t *testing.T) {
	q := startQueues(t, &pb.Subscription{MaxAttempts: 2})
	q.publish("a1 a2")
	first := q.expect("x", "a1 a2")
	extend := &pb.ExtendRequest{Subscription: "s", Lease: first.Lease, LeaseDuration: durationpb.New(time.Second / 10)}
	orPanic(q.Extend(t.Context(), extend))
	q.nack(q.expect("x", "a1 a2"), 0, 0)
	q.want("LEASE_EXPIRED", errorOnly(q.Extend(t.Context(), extend)))
	last := q.expect("x", "a2")
	q.want("", q.ack(last))
	q.want("", q.ack(last))
	m, s := q.firstDeadLetter(), q.status()
	if string(m.Data) != "a1" || m.Headers["dead-letter-id"] != first.Messages[0].Id ||
		m.Headers["dead-letter-reason"] != "broken" || s.Acked != 1 || s.DeadLettered != 1 || s.Lag != 0 {
		t.Errorf("dead letter %v, status %v", m, s)
	}
}

func TestQueueDelayAndSeek(t *testing.T) {
	q := startQueues(t, &pb.Subscription{})
	q.publish("a1")
	due := time.Now().Add(200 * time.Millisecond)
	q.want("", q.send(&pb.TopicMessage{Key: "a", Text: "a3", DeliverTime: timestamppb.New(due.Add(time.Hour))},
		&pb.TopicMessage{Key: "a", Text: "a2", DeliverTime: timestamppb.New(due)}))
	held := q.expect("x", "a1 a2")
	starts := map[string]*pb.Start{"": {}, "a1 a2": {Beginning: true}, "a2": {Time: timestamppb.New(due)}}
	for words, start := range starts {
		orPanic(q.Seek(t.Context(), &pb.SeekRequest{Subscription: "s", Start: start}))
		q.want("LEASE_EXPIRED", q.ack(held))
		q.expect("x", words)
	}
}

func TestQueueDeduplicatesAndFilters(t *testing.T) {
	q := startQueues(t, &pb.Subscription{Filter: `data.n > 1.5 && headers.a == "1"`})
	for _, req := range []*pb.PublishRequest{{BatchId: "b"}, {Producer: "p"}, {}} {
		req.Topic = "t"
		for i, text := range []string{`{"n":1}`, `{"n":2}`, "junk"} {
			m := &pb.TopicMessage{Text: text, Headers: map[string]string{"a": "1", "b": "", "c": ""}}
			if req.Messages = append(req.Messages, m); req.Producer != "" {
				m.Sequence = uint64(2*i + 1)
			} else if req.BatchId == "" {
				m.Id = text
			}
		}
		for _, want := range []uint32{0, 3} {
			if res := orPanic(q.Publish(t.Context(), req)); res.Duplicates != want {
				t.Errorf("%v: %v", req, res)
			}
		}
		q.expect("x", `{"n":2}`)
		q.expect("x", "")
	}
	q.want("ID_CONFLICT", q.send(&pb.TopicMessage{Id: "junk"}))
}

func TestQueueFeedsKinds(t *testing.T) {
	sink := &pb.KindSink{Kind: "loop", Type: "Append", Key: "data.to"}
	q := startQueues(t, &pb.Subscription{Push: &pb.Subscription_Kind{Kind: sink}})
	q.want("PUSH_SUBSCRIPTION", errorOnly(q.Pull(t.Context(), &pb.PullRequest{Subscription: "s"})))
	q.publish(`{"to":"a","value":1} {"to":"a","typo":2} {"to":"b","amount":1}`)
	q.want("", q.send(&pb.TopicMessage{Key: "{", Text: `{"to":"a","value":3}`,
		Headers: map[string]string{"event-time": "1970-01-01T00:01:00Z"}}))
	testkit.Eventually(q, "the events", func() bool { return slices.Equal(q.loop("a").Values, []uint64{1, 3}) })
	if m := q.firstDeadLetter(); !strings.Contains(m.Headers["dead-letter-reason"], "typo") || q.loop("a").Last != 60 {
		t.Errorf("dead letter %v, state %v", m, q.loop("a"))
	}

	q.want("", q.subscribe(&pb.Subscription{Name: "cycle", Stream: "loop.out", Filter: "data.amount > 0",
		Push: &pb.Subscription_Kind{Kind: &pb.KindSink{Kind: "loop"}}}))
	testkit.Eventually(q, "the hop limit", func() bool {
		res := orPanic(granaryv1.NewGrainServiceClient(q.conn).Get(t.Context(), &granaryv1.GetRequest{Grain: "loop/b"}))
		return res.Seq > 64
	})
	if n := len(q.loop("b").Values); n != 64 {
		t.Errorf("the cycle ran %d turns, want 64", n)
	}
}

func TestQueueErrorsAndLimits(t *testing.T) {
	q, ctx := startQueues(t, &pb.Subscription{}), t.Context()
	q.want("", q.subscribe(&pb.Subscription{}))
	for reason, s := range map[string]*pb.Subscription{
		"NAME_TAKEN": {Filter: "true"}, "UNKNOWN_STREAM": {Stream: "u"}, "INVALID_FILTER": {Filter: "key + 1"},
		"INVALID_SUBSCRIPTION": {DeadLetterTopic: "t"},
		"UNKNOWN_KIND":         {Push: &pb.Subscription_Kind{Kind: &pb.KindSink{Kind: queue.RegistryKind}}},
		"UNKNOWN_EVENT_TYPE":   {Push: &pb.Subscription_Kind{Kind: &pb.KindSink{Kind: "loop"}}},
	} {
		q.want(reason, q.subscribe(s))
	}
	q.want("EMPTY_BATCH", q.send())
	q.want("INVALID_MESSAGE", q.send(&pb.TopicMessage{Tombstone: true}))
	q.want("MESSAGE_TOO_LARGE", q.send(&pb.TopicMessage{Data: make([]byte, 1<<20+1)}))
	q.want("TOO_MANY_EVENTS", q.send(slices.Repeat([]*pb.TopicMessage{{}}, 10_001)...))
	for range 5 {
		q.want("", q.send(&pb.TopicMessage{Data: make([]byte, 1e6)}))
	}
	if n := len(orPanic(q.Pull(ctx, &pb.PullRequest{Subscription: "s"})).Messages); n != 3 {
		t.Errorf("a batch has %d messages of 1 MB, want 3", n)
	}
	q.want("TOPIC_IN_USE", errorOnly(q.DeleteTopic(ctx, &pb.DeleteTopicRequest{Topic: "t"})))
	orPanic(q.DeleteSubscription(ctx, &pb.DeleteSubscriptionRequest{Subscription: "s"}))
	q.want("UNKNOWN_SUBSCRIPTION", errorOnly(q.Pull(ctx, &pb.PullRequest{Subscription: "s"})))
	orPanic(q.DeleteTopic(ctx, &pb.DeleteTopicRequest{Topic: "t"}))
	orPanic(q.CreateTopic(ctx, &pb.CreateTopicRequest{Topic: &pb.Topic{Name: "t"}}))
	q.publish("new") // with the deleted topic in the cache
	q.want("", q.subscribe(&pb.Subscription{}))
	q.expect("x", "new")
	q.want("UNKNOWN_TOPIC", errorOnly(q.Publish(ctx, &pb.PublishRequest{Topic: "u"})))
}

func TestQueueRoles(t *testing.T) {
	t.Parallel()
	s := startSecured(t)
	create := func(s *pb.Subscription) proto.Message { return &pb.CreateSubscriptionRequest{Subscription: s} }
	sink := &pb.Subscription_Kind{Kind: &pb.KindSink{Kind: "account", Type: "Charged"}}
	for _, c := range []struct {
		method, allowed, refused string
		req                      proto.Message
	}{
		{"TopicService/CreateTopic", "admin:stream/t", "publish", &pb.CreateTopicRequest{Topic: &pb.Topic{Name: "t"}}},
		{"TopicService/Publish", "publish:stream/t", "read:stream/t", &pb.PublishRequest{Topic: "t", Producer: "p"}},
		{"CreateSubscription", "admin:stream/t", "read", create(&pb.Subscription{Name: "s", Stream: "t"})},
		{"CreateSubscription", "admin", "admin:stream/t", create(&pb.Subscription{Name: "p", Stream: "t", Push: sink})},
		{"CreateSubscription", "admin", "admin:stream/t", create(&pb.Subscription{Name: "d", Stream: "t", MaxAttempts: 1})},
		{"Pull", "read:stream/t", "read:stream/d.dead", &pb.PullRequest{Subscription: "s"}},
		{"Attach", "read:stream/t", "read:stream/d.dead", &pb.AttachRequest{Subscription: "s", Consumer: "x"}},
		{"Release", "read:stream/t", "read:account", &pb.ReleaseRequest{Subscription: "s", Consumer: "x"}},
		{"GetSubscription", "admin", "read", &pb.GetSubscriptionRequest{Subscription: "p"}},
		{"Seek", "admin:stream/t", "admin:stream/u", &pb.SeekRequest{Subscription: "s", Start: &pb.Start{}}},
	} {
		if !strings.Contains(c.method, "/") {
			c.method = "SubscriptionService/" + c.method
		}
		for role, reason := range map[string]string{c.refused: denied, c.allowed: ""} {
			s.admin.withCertificate("").withToken(s.key("k", role)).expect(reason, "/granary.messaging.v1."+c.method, c.req)
		}
	}
}
