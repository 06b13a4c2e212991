package sim

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains"
	brokerkinds "github.com/granary-dev/granary/grains/system/queue"
	"github.com/granary-dev/granary/loadtest/judge"
	"github.com/granary-dev/granary/messaging/broker"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

const (
	queueTopic = "work"
	echoStream = "work.echo"
	// hotKey gets bursts that are large enough to park it.
	hotKey        = "hot"
	hotBursts     = 4
	burstMessages = 2500
)

// echoKind republishes what a subscription feeds it, so that consumers can check exactly-once delivery.
var echoKind = grains.Kind[grains.NoState]{
	Name: "echo", Version: 1, Streams: []string{echoStream},
	Handlers: grains.Handlers[grains.NoState]{
		grains.On(func(t *grains.Turn, _ grains.NoState, e *wrapperspb.UInt64Value) error {
			t.Publish(echoStream, e)
			return nil
		}),
	},
}

// messaging is the workload of topics and subscriptions. It runs if the catalog has echoKind.
type messaging struct {
	coroutines
	brokers       map[*node]*broker.Broker
	subscriptions []*pb.Subscription // upstream first
	histories     map[string]*judge.QueueHistory
	published     []judge.QueueMessage
	producers     int
	drained       bool
}

func (w *world) startMessaging() *messaging {
	m := &messaging{coroutines: coroutines{world: w}}
	if _, ok := w.catalog.Kind(echoKind.Name); !ok {
		return m
	}
	const cold = `key != "` + hotKey + `"`
	sink := &pb.Subscription_Kind{Kind: &pb.KindSink{Kind: echoKind.Name, Type: "UInt64Value"}}
	m.brokers, m.histories = map[*node]*broker.Broker{}, map[string]*judge.QueueHistory{}
	m.subscriptions = []*pb.Subscription{
		{Name: "keyed", Stream: queueTopic},
		{Name: "feed", Stream: queueTopic, Filter: cold, Push: sink},
		{Name: "shared", Stream: queueTopic, Filter: cold, Mode: pb.Mode_MODE_SHARED, MaxAttempts: 2},
		{Name: "echoes", Stream: echoStream, Mode: pb.Mode_MODE_FAILOVER},
		{Name: "dead", Stream: "shared.dead", Mode: pb.Mode_MODE_SHARED},
	}
	m.spawn(m.run)
	return m
}

// callBroker calls a random node. The response may be lost.
func callBroker[Req, Res any](
	m *messaging, f func(*broker.Broker, context.Context, Req) (Res, error), req Req,
) (res Res, err error) {
	w := m.world
	n := w.gateway(0, true)
	if n.serves() {
		if m.brokers[n] == nil {
			host := brokerHost{n.requests, n, &m.coroutines}
			m.brokers[n] = broker.New(w.catalog, host, host)
		}
		res, err = f(m.brokers[n], context.Background(), req)
	}
	if !n.serves() || !w.healed && w.chance(0.02) {
		err = answer.Stopping()
	}
	if w.trace("%T: %v", req, err); err != nil {
		if r := answer.Of(err); r.RetryAfter == 0 && r.Reason != brokerkinds.LeaseExpired {
			w.fail("%T failed: %v", req, err)
		}
		m.sleep(200 * time.Millisecond)
	}
	return res, err
}

func retryBroker[Req, Res any](m *messaging, f func(*broker.Broker, context.Context, Req) (Res, error), req Req) Res {
	for {
		if res, err := callBroker(m, f, req); err == nil {
			return res
		}
	}
}

func (m *messaging) run() {
	topic := &pb.Topic{Name: queueTopic, Retention: pb.Retention_RETENTION_UNTIL_ACKED}
	retryBroker(m, (*broker.Broker).CreateTopic, &pb.CreateTopicRequest{Topic: topic})
	for id := range 3 {
		m.producers++
		m.spawn(func() { m.produce(id) })
	}
	for _, s := range m.subscriptions {
		s.LeaseDuration, s.MaxBackoff = durationpb.New(time.Second), durationpb.New(300*time.Millisecond)
		retryBroker(m, (*broker.Broker).CreateSubscription,
			&pb.CreateSubscriptionRequest{Subscription: s, Start: &pb.Start{Beginning: true}})
		m.histories[s.Name] = &judge.QueueHistory{Ordered: s.Mode != pb.Mode_MODE_SHARED}
		for range 2 {
			m.spawn(func() { m.consume(s) })
		}
	}
	w := m.world
	w.subscribed = true
	m.await(func() bool { return m.producers == 0 })
	for _, s := range m.subscriptions {
		m.await(w.settled) // sends to this subscription's stream have arrived
		req := &pb.GetSubscriptionRequest{Subscription: s.Name}
		for {
			if status := retryBroker(m, (*broker.Broker).GetSubscription, req).Status; status.Lag == 0 && !status.LagTruncated {
				break
			}
			m.sleep(2 * time.Second)
		}
	}
	m.drained = true
}

// produce publishes numbered messages. Each id uses another way to deduplicate.
func (m *messaging) produce(id int) {
	w, last, sequence := m.world, map[string]uint64{}, uint64(0)
	for sequence == 0 || !w.healed {
		req, size := &pb.PublishRequest{Topic: queueTopic}, 1+w.rnd.IntN(10)
		if id == 0 && last[hotKey] < hotBursts*burstMessages && w.chance(0.3) {
			size = burstMessages
		}
		for range size {
			key := hotKey
			if size < burstMessages {
				key = fmt.Sprint(id, "-", w.rnd.IntN(5))
			}
			last[key]++
			message := &pb.TopicMessage{Key: key, Text: fmt.Sprint(last[key])}
			switch sequence++; id {
			case 0:
				req.BatchId = fmt.Sprint(sequence)
			case 1:
				message.Id = message.Text
			default:
				req.Producer, message.Sequence = "p", sequence
			}
			req.Messages = append(req.Messages, message)
			m.published = append(m.published, judge.QueueMessage{Key: key, N: last[key]})
		}
		retryBroker(m, (*broker.Broker).Publish, req)
		m.sleep(time.Second)
	}
	m.producers--
}

// consume is a succession of consumers that stall, vanish and disconnect.
func (m *messaging) consume(s *pb.Subscription) {
	w, name := m.world, fmt.Sprint(m.world.rnd.Uint32())
	feed := func(b *broker.Broker, ctx context.Context, s *pb.Subscription) (any, error) {
		return nil, b.Feed(ctx, s.Name, name, 0)
	}
	disconnect := func(b *broker.Broker, ctx context.Context, s *pb.Subscription) (any, error) {
		return nil, b.Disconnect(ctx, s.Name, name)
	}
	for !m.drained {
		if m.sleep(600 * time.Millisecond); s.Push != nil {
			_, _ = callBroker(m, feed, s)
			continue
		}
		res, got := m.pull(s, name)
		switch {
		case len(got) == 0:
		case w.healed || w.chance(0.7):
			m.settle(s, res, got)
		case w.chance(0.4):
			m.sleep(time.Second)
			_, _ = callBroker(m, (*broker.Broker).Extend, &pb.ExtendRequest{Subscription: s.Name, Lease: res.Lease})
			m.sleep(2 * time.Second)
			m.settle(s, res, got)
		default:
			if w.count("consumer left"); w.chance(0.5) {
				_, _ = callBroker(m, disconnect, s)
			}
			name = fmt.Sprint(w.rnd.Uint32())
		}
	}
}

func (m *messaging) pull(s *pb.Subscription, consumer string) (*pb.PullResponse, []judge.QueueMessage) {
	w := m.world
	req := &pb.PullRequest{Subscription: s.Name, Consumer: consumer, MaxMessages: 3000, Json: true}
	if !w.healed && w.chance(0.6) {
		req.MaxMessages, req.Wait = 1+w.rnd.Uint32N(30), durationpb.New(w.between(0, 200*time.Millisecond))
	}
	pull := judge.QueuePull{Start: int64(w.now)}
	res, err := callBroker(m, (*broker.Broker).Pull, req)
	if pull.End = int64(w.now); err != nil {
		return nil, nil
	}
	for _, message := range res.Messages {
		n, _ := strconv.ParseUint(message.Json.GetStringValue(), 10, 64)
		pull.Messages = append(pull.Messages, judge.QueueMessage{Key: message.Key, N: n})
		pull.IDs = append(pull.IDs, message.Id)
	}
	w.trace("%s: lease %d has %d messages", s.Name, res.Lease, len(res.Messages))
	m.histories[s.Name].Pulls = append(m.histories[s.Name].Pulls, pull)
	return res, pull.Messages
}

// settle nacks some messages and acknowledges those that it still holds.
func (m *messaging) settle(s *pb.Subscription, res *pb.PullResponse, got []judge.QueueMessage) {
	w, failed := m.world, map[string]bool{}
	var acks, nacks []uint64
	var ack judge.QueueAck
	for i, message := range res.Messages {
		switch {
		case failed[message.Key]:
		case !w.healed && w.chance(0.5/float64(len(got))):
			nacks, failed[message.Key] = append(nacks, message.AckId), res.Ordered
		default:
			acks, ack.Messages = append(acks, message.AckId), append(ack.Messages, got[i])
		}
	}
	if len(nacks) > 0 {
		_, _ = callBroker(m, (*broker.Broker).Nack, &pb.NackRequest{Subscription: s.Name, Lease: res.Lease, AckIds: nacks})
	}
	if len(acks) == 0 {
		return
	}
	ack.Start = int64(w.now)
	_, err := callBroker(m, (*broker.Broker).Ack, &pb.AckRequest{Subscription: s.Name, Lease: res.Lease, AckIds: acks})
	if ack.End, ack.Confirmed = int64(w.now), err == nil; err == nil || answer.Of(err).Reason != brokerkinds.LeaseExpired {
		m.histories[s.Name].Acks = append(m.histories[s.Name].Acks, ack)
	}
}

// drain waits for the consumers and checks their histories. After a clock jump, leases last up to two minutes longer.
func (m *messaging) drain() bool {
	w := m.world
	if m.histories == nil {
		return true
	}
	if !m.join("a subscription still lags") {
		return false
	}
	dead := map[judge.QueueMessage]bool{}
	for _, ack := range m.histories["dead"].Acks {
		for _, message := range ack.Messages {
			dead[message] = true
		}
	}
	for _, name := range sorted(m.histories) {
		h := m.histories[name]
		for _, message := range m.published {
			if name == "keyed" || message.Key != hotKey && (name == "echoes" || name == "shared" && !dead[message]) {
				h.Expected = append(h.Expected, message)
			}
		}
		if err := h.Check(); err != nil {
			w.fail("subscription %s: %v", name, err)
		}
	}
	w.report.Faults["message dead-lettered"] += len(dead)
	return !w.over
}
