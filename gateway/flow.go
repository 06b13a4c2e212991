package gateway

import (
	"context"
	"time"

	"google.golang.org/grpc/peer"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/capacity/flow"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/intake"
	"github.com/granary-dev/granary/gateway/api"
	"github.com/granary-dev/granary/internal/pace"
	"github.com/granary-dev/granary/internal/retry"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

const (
	// bulkEvents is the size from which a unary publish is admitted like a stream's batch.
	bulkEvents = 32
	// maxBulkWait is how long such a call waits for admission. It outlasts a leader election.
	maxBulkWait = 5 * time.Second
	// importedEventCPU is an estimate, because the work happens on other goroutines and nodes.
	importedEventCPU = 200 * time.Microsecond
)

// flowSource is a [Cluster] that measures its node. Without one, only the [Limits] bound bulk work.
type flowSource interface{ Flow() *flow.Controller }

// noteCall makes bulk and background work yield to calls like this one. The caller passes the result to noteAnswer.
func (pub *publisher) noteCall() (start time.Time) {
	start = time.Now()
	if pub.flow != nil {
		pub.flow.Call(start)
	}
	return start
}

func (pub *publisher) noteAnswer(start time.Time) {
	if pub.flow != nil {
		now := time.Now()
		pub.flow.Answered(now, now.Sub(start))
	}
}

// awaitTicket waits for admission. The ticket is nil if the work needs none.
func (pub *publisher) awaitTicket(ctx context.Context, source flow.Source, cost, parts int, timeout <-chan time.Time,
) (_ *flow.Ticket, refusal *answer.Refusal) {
	if pub.flow == nil {
		return nil, nil
	}
	granted := make(chan struct{})
	t := &flow.Ticket{Source: source, Cost: cost, Parts: parts, Grant: func() { close(granted) }}
	pub.flow.Request(time.Now(), t)
	select {
	case <-granted:
		return t, nil
	case <-pub.life.Stopping: // what was read from a stream is still answered
		pub.flow.Cancel(time.Now(), t)
		return nil, nil
	case <-ctx.Done():
		refusal = answer.Routing(context.Cause(ctx))
	case <-timeout:
		pub.flow.Refused.Add(1)
		refusal = answer.Overloaded()
		refusal.RetryAfter = time.Second
	}
	pub.flow.Cancel(time.Now(), t)
	return nil, refusal
}

// finish reports that one part of a ticket, which may be nil, has its outcome.
func (pub *publisher) finish(t *flow.Ticket) {
	if t != nil {
		pub.flow.Done(time.Now(), t)
	}
}

// sourceOf groups event publishes, so that retries against a stalled shard do not keep filling the window. A call to
// several shards does not tell which one has stalled, so it belongs to its connection.
func sourceOf(ctx context.Context, group *intake.Group) flow.Source {
	if len(group.Parts) == 1 {
		return group.Parts[0].Shard
	}
	return connectionOf(ctx)
}

func connectionOf(ctx context.Context) flow.Source {
	if p, ok := peer.FromContext(ctx); ok {
		return p.Addr.String()
	}
	return new(flow.Source)
}

// holdingRouter keeps a call's ticket until the shards have answered. They go on working for a caller that has timed
// out, so its retry must not get the same place.
type holdingRouter struct {
	routing.Router
	pub    *publisher
	ticket *flow.Ticket // may be nil
}

// Publish implements [routing.Router].
func (r holdingRouter) Publish(ctx context.Context, shard uint64, b *actors.Batch, wait bool) error {
	if r.ticket != nil {
		r.ticket.Hold()
	}
	return r.pub.publishPart(ctx, r.ticket, shard, b, wait)
}

// publishPart passes a batch to its shard as one part of a ticket.
func (pub *publisher) publishPart(ctx context.Context, t *flow.Ticket, shard uint64, b *actors.Batch, wait bool) error {
	done := b.Done
	b.Done = func(b *actors.Batch) {
		skipLatencyIf(t, b.Refused == actors.Unavailable || b.Ask && len(b.Results) > 0 && b.Results[0].Deferred)
		pub.finish(t)
		done(b)
	}
	err := pub.router.Publish(ctx, shard, b, wait)
	if err != nil {
		skipLatencyIf(t, true)
		pub.finish(t)
	}
	return err
}

// admitSource admits a batch of a connector's source. Like a stream, it waits without a limit.
func (pub *publisher) admitSource(ctx context.Context, producer string, messages, bytes int) (done func(), _ error) {
	ticket, refusal := pub.awaitTicket(ctx, producer, bytes+costOfEvent*messages, 1, nil)
	if refusal != nil {
		return nil, refusal
	}
	return func() { pub.finish(ticket) }, nil
}

// pacedRouter admits each batch of bulk work before it passes it to its shard. It waits without a limit.
type pacedRouter struct {
	routing.Router
	pub    *publisher
	source flow.Source
}

// Publish implements [routing.Router].
func (r pacedRouter) Publish(ctx context.Context, shard uint64, b *actors.Batch, wait bool) error {
	cost := costOfEvent * len(b.Events)
	for i := range b.Events {
		cost += len(b.Events[i].Payload) + len(b.Events[i].Transient)
	}
	ticket, refusal := r.pub.awaitTicket(ctx, r.source, cost, 1, nil)
	if refusal != nil {
		return refusal
	}
	return r.pub.publishPart(ctx, ticket, shard, b, wait)
}

// importRouter makes an import pay as background work. Live streams do not, because they must keep up.
type importRouter struct {
	routing.Router
	budget pace.Budget
}

// Publish implements [routing.Router].
func (r importRouter) Publish(ctx context.Context, shard uint64, b *actors.Batch, wait bool) error {
	r.budget.Spend(ctx, time.Duration(len(b.Events))*importedEventCPU)
	return r.Router.Publish(ctx, shard, b, wait)
}

// routerFor returns the router for one of the stream's batches.
func (s *appStream) routerFor(req *appv1.SendEventsRequest) routing.Router {
	router := pacedRouter{s.pub.router, s.pub, s}
	if s.pub.background != nil && (req.GetFromFile() || req.GetHistory()) {
		return importRouter{router, s.pub.background}
	}
	return router
}

// charge counts events against the caller's rate limit, and returns the time until it is within the limit again.
func (pub *publisher) charge(ctx context.Context, events int) time.Duration {
	if pub.guard == nil {
		return 0
	}
	return pub.guard.Charge(api.CallerOf(ctx).Principal, events)
}

// throttle delays a batch of a stream until the rate limit allows it. It returns false if the stream has ended.
func (pub *publisher) throttle(ctx context.Context, events int) bool {
	wait := pub.charge(ctx, events)
	return wait <= 0 || retry.Sleep(ctx, wait)
}

func (pub *publisher) producerNamespace(ctx context.Context) string {
	if pub.guard == nil {
		return ""
	}
	return api.CallerOf(ctx).Principal.Namespace()
}
