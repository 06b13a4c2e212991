package gateway

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/intake"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/cluster/telemetry/overview"
	"github.com/granary-dev/granary/gateway/api"
	"github.com/granary-dev/granary/gateway/api/grain"
	"github.com/granary-dev/granary/gateway/api/render"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/internal/retry"
	"github.com/granary-dev/granary/messaging/broker"
	"github.com/granary-dev/granary/messaging/subscription"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// Pauses before a shard without a leader is asked again, and the most types of a filter.
const (
	askAgain     = 20 * time.Millisecond
	askAgainMost = time.Second
	maxTypes     = 64
)

// How long a subscription waits for a shard that another node may be able to reach.
const (
	isolatedAfter  = 3 * time.Second  // this node reaches no shard
	unreachedAfter = 15 * time.Second // longer than a dead leader's last report counts
)

// subscriptions serves StreamService.Subscribe.
type subscriptions struct {
	catalog *grains.Catalog
	intake  *intake.Intake
	shards  shardcall.Caller
	kinds   *grain.Kinds
	broker  *broker.Broker
	cluster Cluster // may be nil
	ready   func() error
	slots   *semaphore.Weighted
	life    *api.Lifecycle
	log     *slog.Logger
	metrics *metrics
}

// Methods implements [api.Service].
func (subs *subscriptions) Methods() []api.Method {
	return []api.Method{
		api.ServerStream(granaryv1.StreamService_Subscribe_FullMethodName, "Subscribe", subs.subscribe).Needs(readSource).
			OverHTTP1("read one grain's records from " + granaryv1.GrainService_History_FullMethodName),
	}
}

// subscriber drives the machine of one call of Subscribe, on the goroutine of its handler. Shards tell it on theirs what
// they have committed; it reads entries and sends responses itself, one after the other, so that a client that does not
// read costs a page of entries and a response, and no shard anything but a place in its list of who waits.
type subscriber struct {
	subs    *subscriptions
	srv     grpc.ServerStream
	machine *subscription.Subscription
	reads   []*actors.Read // by shard id - 1; nil: none is out
	failed  []int          // how often in a row a shard could not be asked
	later   map[uint64]time.Time
	since   []time.Time // of the first of those failures

	mu   sync.Mutex // guards told; shards take it, so nothing slow happens under it
	told []uint64   // shards whose read is done
	wake chan struct{}
}

// subscribe is StreamService.Subscribe.
func (subs *subscriptions) subscribe(req *granaryv1.SubscribeRequest, srv grpc.ServerStream) error {
	topic, err := subs.openTopic(req, srv)
	if err != nil {
		return err
	}
	cfg, refusal := subs.subscriptionConfig(req, topic != nil)
	if refusal != nil {
		return refusal
	}
	if srv = subs.hideExpired(req, srv, topic); topic != nil {
		topic.configure(cfg)
		topic.ServerStream, srv = srv, topic
	}
	machine, refusal := subs.subscription(srv.Context(), cfg)
	if refusal != nil {
		return refusal
	}
	if !subs.slots.TryAcquire(1) {
		return &answer.Refusal{Code: codes.ResourceExhausted, Reason: answer.TooManySubscriptions, RetryAfter: time.Second,
			Message: "the node is at its subscription limit; retry on another node"}
	}
	defer subs.slots.Release(1)
	subs.metrics.subscriptions.Inc()
	defer subs.metrics.subscriptions.Dec()
	return subs.drive(machine, cfg, srv)
}

// drive sends the responses of a machine until it or the stream ends.
func (subs *subscriptions) drive(machine *subscription.Subscription, cfg *subscription.Config, srv grpc.ServerStream,
) error {
	s := &subscriber{subs: subs, srv: srv, machine: machine, reads: make([]*actors.Read, cfg.Shards), failed: make([]int, cfg.Shards),
		since: make([]time.Time, cfg.Shards), later: map[uint64]time.Time{}, wake: make(chan struct{}, 1)}
	defer s.giveUp()
	return s.run(srv.Context())
}

// subscriptionConfig checks a request.
func (subs *subscriptions) subscriptionConfig(
	req *granaryv1.SubscribeRequest, topic bool,
) (*subscription.Config, *answer.Refusal) {
	table := subs.shards.Table()
	cfg := &subscription.Config{Shards: table.Len(), Table: table, Prefix: req.GetKeyPrefix(), UntilLive: req.GetUntilLive()}
	var kind *grains.Definition
	var refusal *answer.Refusal
	switch from := req.GetSource().(type) {
	case *granaryv1.SubscribeRequest_Stream:
		if !topic {
			cfg.Stream, refusal = from.Stream, subs.kinds.CheckStream(from.Stream)
		}
	case *granaryv1.SubscribeRequest_Kind:
		if kind, refusal = subs.intake.Kind("kind", from.Kind); refusal == nil {
			cfg.Kind = kind.Name
		}
	default:
		refusal = answer.Invalid(answer.InvalidSubscription, "source", "a stream or a kind is required")
	}
	if refusal != nil {
		return nil, refusal
	}
	format := req.GetFormat()
	if refusal := render.CheckFormat(format); refusal != nil {
		return nil, refusal
	}
	if refusal := api.CheckPrefix("key_prefix", cfg.Prefix); refusal != nil {
		return nil, refusal
	}
	if name, rest, ok := strings.Cut(cfg.Prefix, "/"); ok && cfg.Stream == app.ActorStream {
		cfg.Prefix, cfg.KeyPrefix = name+"/", rest // an outlet publishes for the actor, with the key ACTOR/KEY
	}
	if cfg.Types, refusal = wantedTypes(kind, req.GetTypes()); refusal != nil {
		return nil, refusal
	}
	switch from := req.GetFrom().(type) {
	case *granaryv1.SubscribeRequest_Start:
		cfg.Beginning = from.Start == granaryv1.SubscribeStart_SUBSCRIBE_START_BEGINNING
		if _, known := granaryv1.SubscribeStart_name[int32(from.Start)]; !known {
			return nil, answer.Invalid(answer.InvalidSubscription, "start", "unknown start value %d", from.Start)
		}
	case *granaryv1.SubscribeRequest_Position:
		if cfg.Position = from.Position; cfg.Position == "" {
			return nil, answer.Invalid(answer.InvalidPosition, "position",
				"is empty; use a position from a Subscribe response, or set start")
		}
	}
	h := actors.History{Kind: kind}
	var one actors.HistoryRecord // used again: it is large
	cfg.Record = func(lineage, index uint64, r *entry.Record) *granaryv1.HistoryRecord {
		h.Lineage, one.Index, one.Record = lineage, index, *r
		out := render.Record(subs.catalog, &h, &one, format)
		if out.Payload != nil && len(out.PayloadProtobuf) > 0 && out.SizeVT() > api.MaxPageBytes {
			out.Payload = nil // it is there as protobuf, which takes less
		}
		return out
	}
	cfg.Payload = func(name string, payload []byte) (*structpb.Struct, []byte) {
		return render.InFormat(name, payload, format)
	}
	return cfg, nil
}

// splitPatience is how long a node may take to hear that a shard was split, of which a subscriber knows already.
const splitPatience = 3 * time.Second

// subscription makes the machine of a subscriber.
func (subs *subscriptions) subscription(ctx context.Context, cfg *subscription.Config) (*subscription.Subscription, *answer.Refusal) {
	ctx, cancel := context.WithTimeout(ctx, splitPatience)
	defer cancel()
	for {
		machine, refusal := subscription.New(*cfg)
		if refusal == nil || refusal.Reason != answer.ShardSplit {
			return machine, refusal
		}
		select {
		case <-ctx.Done():
			return nil, answer.Invalid(answer.InvalidPosition, "position",
				"belongs to a cluster with more shards; use a position from a Subscribe response")
		case <-subs.life.Stopping:
			return nil, answer.Stopping()
		case <-time.After(refusal.RetryAfter):
		}
		cfg.Table = subs.shards.Table()
		cfg.Shards = cfg.Table.Len()
	}
}

// wantedTypes are the full names of types of events of a kind, or of messages where there is none; nil for all.
func wantedTypes(kind *grains.Definition, names []string) (map[string]bool, *answer.Refusal) {
	if len(names) == 0 {
		return nil, nil
	}
	if len(names) > maxTypes {
		return nil, answer.Invalid(answer.InvalidType, "types", "the request has %d types; at most %d are allowed",
			len(names), maxTypes)
	}
	types := map[string]bool{}
	for i, name := range names {
		if !protoreflect.FullName(name).IsValid() {
			return nil, answer.Invalid(answer.InvalidType, "types", "element %d is not a valid message name", i)
		}
		full := messageTypes(name)
		if kind != nil {
			full = eventTypes(kind, name)
		}
		if len(full) == 0 && kind != nil {
			return nil, answer.InvalidCode(codes.NotFound, answer.UnknownEventType, "types",
				"kind %s has no event type %s", kind.Name, answer.Text(name, 128))
		}
		if len(full) == 0 {
			return nil, answer.InvalidCode(codes.NotFound, answer.UnknownEventType, "types",
				"message type %s is unknown to this node", answer.Text(name, 128))
		}
		for _, f := range full {
			types[f] = true
		}
	}
	return types, nil
}

// eventTypes are the full names that a name of an event may stand for, in any version of a kind.
func eventTypes(kind *grains.Definition, name string) (full []string) {
	for _, k := range append([]*grains.Definition{kind}, kind.Earlier()...) {
		if e, ok := k.Event(name); ok {
			full = append(full, e.Names()...)
		}
	}
	return full
}

// messageTypes are the full names of the messages that this binary knows by a name.
func messageTypes(name string) (full []string) {
	if strings.Contains(name, ".") {
		if _, err := protoregistry.GlobalTypes.FindMessageByName(protoreflect.FullName(name)); err == nil {
			full = append(full, name)
		}
		return full
	}
	protoregistry.GlobalTypes.RangeMessages(func(t protoreflect.MessageType) bool {
		if string(t.Descriptor().Name()) == name {
			full = append(full, string(t.Descriptor().FullName()))
		}
		return true
	})
	return full
}

// run does what the machine wants until the call ends.
func (s *subscriber) run(ctx context.Context) error {
	for {
		if err := s.listen(); err != nil {
			return err
		}
		if err := s.askAll(); err != nil {
			return err
		}
		select {
		case <-s.subs.life.Stopping:
			return answer.Stopping()
		default:
		}
		if err := s.subs.shards.CheckNoSplit(len(s.reads)); err != nil {
			return err // the next one reads the new shard too, from the same place on
		}
		a := s.machine.Next()
		switch {
		case a.Response != nil:
			s.subs.metrics.subscriptionItems.Add(float64(len(a.Response.Items)))
			if err := s.srv.SendMsg(a.Response); err != nil {
				return answer.Routing(errors.Join(context.Canceled, err))
			}
		case a.Ended && a.Refusal != nil:
			return a.Refusal
		case a.Ended:
			return nil
		case a.Read != 0:
			if err := s.read(ctx, a); err != nil {
				return err
			}
		default:
			if err := s.askAll(); err != nil { // it may have come to the end of what is committed just now
				return err
			}
			if err := s.wait(ctx); err != nil {
				return err
			}
		}
	}
}

// listen tells the machine what shards said.
func (s *subscriber) listen() error {
	s.mu.Lock()
	told := s.told
	s.told = nil
	s.mu.Unlock()
	for _, shard := range told {
		r := s.reads[shard-1]
		s.reads[shard-1] = nil
		switch r.Failed {
		case actors.Folded:
			s.failed[shard-1] = 0
			s.machine.Expired(shard, r.Tail.Expired)
			s.machine.Committed(shard, r.Tail.Place)
		case actors.Unavailable, actors.NotLeader, actors.NoLeader, actors.Stopping: // it has no leader at the moment, and goes on where it was when it has one again
			n := s.failed[shard-1]
			if n == 0 {
				s.since[shard-1] = time.Now()
			}
			if s.cutOff(shard) {
				return answer.Outcome(r.Failed, r.Why).With("shard", strconv.FormatUint(shard, 10))
			}
			s.failed[shard-1]++
			s.later[shard] = time.Now().Add(retry.Nth(n, askAgain, askAgainMost))
		default:
			return answer.Outcome(r.Failed, r.Why).With("shard", strconv.FormatUint(shard, 10))
		}
	}
	return nil
}

// cutOff reports whether the client should continue on another node. A shard without a leader anywhere does not end
// the subscription, because the other shards still deliver.
func (s *subscriber) cutOff(shard uint64) bool {
	waited, cluster := time.Since(s.since[shard-1]), s.subs.cluster
	if waited >= isolatedAfter && s.subs.ready() != nil {
		return true
	}
	return waited >= unreachedAfter && cluster != nil &&
		slices.ContainsFunc(cluster.Leaders(), func(l overview.Leader) bool { return l.Shard == shard && l.Node != 0 })
}

// askAll asks the shards that the machine wants to hear of.
func (s *subscriber) askAll() error {
	for shard, when := range s.later {
		if !time.Now().Before(when) {
			delete(s.later, shard)
			if err := s.ask(shard); err != nil {
				return err
			}
		}
	}
	for _, shard := range s.machine.Asks() {
		if err := s.ask(shard); err != nil {
			return err
		}
	}
	return nil
}

// ask asks a shard how far it is committed. Where it was when the subscription began must be the latest; later, what one
// leader knew is enough.
func (s *subscriber) ask(shard uint64) error {
	r := &actors.Read{Stale: s.machine.Known(shard), Tail: &actors.Tail{After: s.machine.After(shard)}}
	r.Tail.Filter = s.machine.Filter()
	r.Done = func(*actors.Read) {
		s.mu.Lock()
		s.told = append(s.told, shard)
		s.mu.Unlock()
		poke(s.wake)
	}
	s.reads[shard-1] = r
	if err := s.subs.shards.Read(shard, r); err != nil {
		s.reads[shard-1] = nil
		return answer.Routing(err)
	}
	return nil
}

// read reads entries for the machine.
func (s *subscriber) read(ctx context.Context, a subscription.Action) error {
	ctx = routing.WithFilter(ctx, s.machine.Filter())
	entries, behind, err := s.subs.shards.ReadJournal(ctx, a.Read, a.After, a.Upto, subscription.PageBytes)
	var damaged *routing.EntryError
	switch {
	case errors.As(err, &damaged):
		refusal := s.machine.Unreadable(damaged)
		if refusal.Code == codes.DataLoss {
			s.subs.log.Error("subscription failed to read a journal entry", "shard", damaged.Shard, "index", damaged.Index,
				"error", damaged.Err)
		}
		s.machine.Took(a.Read, entries, behind, refusal)
	case err != nil:
		return answer.Routing(err)
	default:
		s.machine.Took(a.Read, entries, behind, nil)
	}
	return nil
}

// wait waits until a shard tells something, or is to be asked again. It also returns now and then, because a split can
// move the subscription's grains away from the only shard that it listens to.
func (s *subscriber) wait(ctx context.Context) error {
	first := time.Now().Add(askAgainMost)
	for _, when := range s.later {
		if when.Before(first) {
			first = when
		}
	}
	again := time.NewTimer(time.Until(first))
	defer again.Stop()
	select {
	case <-s.wake:
	case <-again.C:
	case <-ctx.Done():
		return answer.Routing(ctx.Err())
	case <-s.subs.life.Stopping:
		return answer.Stopping()
	}
	return nil
}

// giveUp tells the shards that nobody waits any more.
func (s *subscriber) giveUp() {
	for i, r := range s.reads {
		if r != nil {
			s.subs.shards.GiveUpRead(uint64(i)+1, r)
		}
	}
}
