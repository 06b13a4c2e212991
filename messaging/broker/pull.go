package broker

import (
	"cmp"
	"context"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains/system/queue"
	brokerv1 "github.com/granary-dev/granary/proto/granary/broker/v1"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

const (
	defaultBatch = 100
	maxWait      = 5 * time.Minute
	// overtime is how long after its wait a pull keeps reading a backlog that has yielded nothing yet.
	overtime = 10 * time.Second
	// linger is how long a pull waits for a slow shard, another pull's scan or a congested window.
	linger = 200 * time.Millisecond
	// maxPause limits the pause between the rounds of a pull that unrelated commits keep waking.
	maxPause = 25 * time.Millisecond
)

// Pull implements SubscriptionService.Pull, also for push subscriptions.
func (b *Broker) Pull(ctx context.Context, req *pb.PullRequest) (*pb.PullResponse, error) {
	return b.PullIf(ctx, req, func(*pb.Subscription) error { return nil })
}

// PullIf is like Pull, but calls permit whenever it has read the subscription's settings.
func (b *Broker) PullIf(
	ctx context.Context, req *pb.PullRequest, permit func(*pb.Subscription) error,
) (*pb.PullResponse, error) {
	leased, err := b.lease(ctx, req, permit)
	if leased == nil {
		return &pb.PullResponse{}, err
	}
	res := &pb.PullResponse{
		Lease: leased.lease, LeaseDuration: proto.CloneOf(leased.config.Settings.LeaseDuration), Ordered: leased.ordered(),
		Messages: make([]*pb.Message, len(leased.deliveries)),
	}
	for i, d := range leased.deliveries {
		if res.Messages[i] = d.Message; req.Json {
			AsJSON(d.Message)
		}
	}
	return res, nil
}

// pull is one call. Each round reads the subscription, scans the journal if the window has too little, and claims a
// batch if that promises a result.
type pull struct {
	*Broker
	*reader
	req             *pb.PullRequest
	permit          func(*pb.Subscription) error
	limit           int
	start, deadline time.Time
	watcher         *watcher
	hasTurn, asked  bool

	initial []*brokerv1.Cursor // read before any commit index
	state   *snapshot
	shards  []uint64
	before  int64 // earlier messages have expired
	next    int64 // as in queue.Plan
	failed  error // why the last round may have missed messages

	// The scans that are not journaled yet.
	emptyUntil map[uint64]*brokerv1.Point
	read       int
	progress   bool
}

// lease returns nil if no message becomes ready in time.
func (b *Broker) lease(ctx context.Context, req *pb.PullRequest, permit func(*pb.Subscription) error) (*batch, error) {
	limit, now := cmp.Or(req.MaxMessages, max(defaultBatch, req.MinMessages)), b.clock.Now()
	if limit > MaxBatch || req.MinMessages > limit {
		return nil, answer.Invalid(answer.InvalidSubscription, "max_messages", "must be from min_messages to %d", MaxBatch)
	}
	if err := checkDuration(answer.InvalidWait, "wait", req.Wait, 0, maxWait); err != nil {
		return nil, err
	}
	p := &pull{Broker: b, req: req, permit: permit, limit: int(limit), start: now,
		deadline: now.Add(req.Wait.AsDuration()), watcher: b.newWatcher()}
	defer p.watcher.close()
	for idle := time.Duration(0); ; {
		late := b.clock.Now().Sub(p.deadline)
		leased, again, err := p.round(ctx, late >= 0)
		switch {
		case leased != nil || err != nil:
			return leased, err
		case ctx.Err() != nil:
			return nil, answer.Routing(context.Cause(ctx))
		case late >= overtime, !again && p.failed != nil && answer.Of(p.failed).RetryAfter == 0:
			return nil, p.failed
		case again:
		case late >= 0 && (p.failed == nil || p.outage() != nil):
			return nil, cmp.Or(p.failed, p.outage())
		default:
			p.sleep(ctx, idle)
			idle = min(idle+time.Millisecond, maxPause)
		}
	}
}

// round returns a batch, or whether another round should follow at once.
func (p *pull) round(ctx context.Context, last bool) (_ *batch, again bool, _ error) {
	defer p.endTurn()
	plan, err := p.plan(ctx, last)
	if err == nil && len(plan.Scans) > 0 && p.awaitTurn(ctx) {
		plan, err = p.plan(ctx, last)
	}
	if err != nil {
		return nil, false, err
	}
	if p.failed = nil; len(plan.Scans) > 0 {
		p.failed = p.refresh(ctx)
	}
	found, least := p.scan(ctx, plan), max(1, p.req.MinMessages)
	if last {
		least = 1
	}
	ready := plan.Ready >= int(least) || plan.Ready > 0 && plan.Full
	checkpoint := len(found.scans) > 0 && (p.read >= scanBytes || last && (p.progress || p.read >= idleBytes))
	if !ready && !found.urgent && !checkpoint {
		return nil, false, nil
	}
	// The outcome is awaited even if the caller leaves, so that its lease can be released.
	result, err := p.call(context.WithoutCancel(ctx), subscriptionGrain(p.req.Subscription), &brokerv1.Claim{
		Epoch: p.state.Epoch, Shards: uint64(p.state.table.Len()), Splits: p.state.splits, Scans: found.scans,
		Consumer: p.req.Consumer, MinMessages: least, MaxMessages: uint32(p.limit), ExpiredBefore: p.before,
	})
	p.endTurn()
	p.read, p.progress = 0, false
	switch {
	case err != nil:
		return nil, false, err
	case result.Id != 0:
		leased, err := p.deliver(ctx, result, found.records)
		return leased, true, err
	case ready && !found.urgent: // another consumer was faster, or this node's clock is ahead
		p.clock.Wait(ctx, nil, min(p.clock.Now().Sub(p.start), linger))
	}
	return nil, ready || found.urgent, nil
}

// plan reads the subscription.
func (p *pull) plan(ctx context.Context, last bool) (plan queue.Plan, _ error) {
	s, err := p.snapshot(ctx, p.req.Subscription)
	if err != nil {
		return plan, err
	}
	if p.req.Consumer != "" || s.Config.Settings.Mode == pb.Mode_MODE_FAILOVER {
		err = CheckConsumer(p.req.Consumer)
	}
	if err := cmp.Or(p.permit(s.Config.Settings), err); err != nil {
		return plan, err
	}
	if s.Config.Settings.GetKind().GetKind() != "" {
		p.limit = min(p.limit, feedBatch)
	}
	if p.state == nil {
		p.initial = s.Cursors
	}
	if p.state == nil || s.Epoch != p.state.Epoch || s.table.Len() != p.state.table.Len() {
		p.endTurn()
		if p.reader, err = p.readerOf(s.Config); err != nil {
			return plan, err
		}
		p.shards, p.emptyUntil = p.source.shards(s.table), map[uint64]*brokerv1.Point{}
	}
	p.before = p.ExpiredBefore(ctx, p.source)
	queue.DropExpired(s.Subscription, s.now, p.before)
	plan = queue.NewPlan(s.Subscription, s.now, p.req.Consumer, p.limit)
	plan.Scans = slices.DeleteFunc(plan.Scans, func(scan *brokerv1.Scan) bool {
		return len(scan.Only) == 0 && !slices.Contains(p.shards, scan.Shard)
	})
	if left := linger - p.clock.Now().Sub(p.start); plan.Congested && !last && left > 0 {
		plan.Scans, plan.Next = nil, min(plan.Next, s.now+left.Microseconds())
	}
	p.state, p.next = s, plan.Next
	return plan, nil
}

// awaitTurn reports whether it waited, which makes the plan stale.
func (p *pull) awaitTurn(ctx context.Context) (waited bool) {
	select {
	case <-p.turn:
		p.hasTurn = true
		return false
	default:
		p.hasTurn = p.clock.Wait(ctx, p.turn, linger)
		return true
	}
}

func (p *pull) endTurn() {
	if p.hasTurn {
		p.hasTurn = false
		p.turn <- struct{}{}
	}
}

// refresh makes the pull see every message that was committed before it began, or says why it may not.
func (p *pull) refresh(ctx context.Context) error {
	if !p.asked {
		p.asked = true
		for _, shard := range p.shards {
			p.watcher.watch(shard)
		}
		for waiting := true; waiting && p.watcher.check(p.shards) != nil; {
			waiting = p.clock.Wait(ctx, p.watcher.changed, linger)
		}
	}
	return p.watcher.check(p.shards)
}

// sleep waits at least for pause, and then until the stream or the subscription may have changed.
func (p *pull) sleep(ctx context.Context, pause time.Duration) {
	for _, shard := range p.shards {
		p.watcher.watch(shard)
	}
	p.watcher.watch(p.state.table.Shard("", queue.SubscriptionKind, p.req.Subscription))
	timeout := time.Duration(min(p.next-p.state.now, time.Second.Microseconds())) * time.Microsecond
	if p.failed == nil {
		timeout = min(timeout, p.deadline.Sub(p.clock.Now()))
	}
	p.clock.Wait(ctx, nil, pause)
	p.clock.Wait(ctx, p.watcher.changed, timeout-pause)
}
