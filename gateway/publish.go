package gateway

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"
	spb "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps"
	"github.com/granary-dev/granary/cluster/capacity/flow"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/intake"
	"github.com/granary-dev/granary/gateway/api"
	"github.com/granary-dev/granary/gateway/api/app"
	"github.com/granary-dev/granary/internal/pace"
	"github.com/granary-dev/granary/messaging/broker"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// publisher takes the events and messages of clients to their shards, within the in-flight budget and flow control.
type publisher struct {
	limits  Limits
	now     func() time.Time
	log     *slog.Logger
	metrics *metrics
	life    *api.Lifecycle
	port    *port
	budget  *semaphore.Weighted
	calls   sync.Pool // not global, because a channel cannot leave the simulated time of a test

	// Attach sets these.
	guard  *api.Guard
	router routing.Router
	intake *intake.Intake
	broker *broker.Broker
	apps   *apps.Services
	flow   *flow.Controller // may be nil
	// background is the budget for imports. It may be nil.
	background pace.Budget

	mu      sync.Mutex
	streams map[*stream]struct{}
}

// Methods implements [api.Service].
func (pub *publisher) Methods() []api.Method {
	return []api.Method{
		api.CustomUnary[granaryv1.PublishRequest](granaryv1.EventService_Publish_FullMethodName, "Publish", pub.publish).
			Needs(publishEvents).HoldsShutdown(),
		api.CustomUnary[granaryv1.AskRequest](granaryv1.EventService_Ask_FullMethodName, "Ask", pub.askFor).
			Needs(publishEvents).HoldsShutdown(),
		api.BidiStream[granaryv1.PublishStreamRequest, streamRequest](
			granaryv1.EventService_PublishStream_FullMethodName, "PublishStream", pub.publishStream).
			Needs(streamEvents).HoldsShutdown().OverHTTP1("send batches to " + granaryv1.EventService_Publish_FullMethodName),
		api.CustomUnary[pb.PublishRequest]("/granary.messaging.v1.TopicService/Publish", "PublishMessages",
			pub.publishMessages).Needs(publishTopic).HoldsShutdown(),
		api.Unary(appv1.AppService_SendEvents_FullMethodName, "SendEvents", pub.sendEvents).
			Needs(app.Send).HoldsShutdown().AlsoAt(app.EventsRoute),
		api.Unary(appv1.SourceService_SendToSource_FullMethodName, "SendToSource", pub.sendToSource).
			Needs(app.Publish).HoldsShutdown().WithoutRetries(),
		api.Unary(appv1.AppService_Rank_FullMethodName, "Rank", pub.rank).
			Needs(app.Publish).HoldsShutdown().AlsoAt(app.RankRoute),
		api.Unary(appv1.ActorService_CallActor_FullMethodName, "CallActor", pub.callActor).
			Needs(app.Publish).HoldsShutdown().AlsoAt(app.CallRoute),
		api.BidiStream[appv1.StreamEventsRequest, appStreamRequest](
			appv1.AppService_StreamEvents_FullMethodName, "StreamEvents", pub.streamEvents).
			Needs(streamToApps).HoldsShutdown().OverHTTP1("send batches to /apps/APP/events/EVENT"),
	}
}

// take is the only way for a client's events into a group.
func (pub *publisher) take(ctx context.Context, req *intake.Request, group *intake.Group) *answer.Refusal {
	if r := pub.intake.CheckPayloads(req, batchValues(ctx, pub.guard)); r != nil {
		return r
	}
	if r := pub.intake.Take(req, pub.now(), group); r != nil {
		return r
	}
	return pub.guard.AuthorizeEvents(ctx, group)
}

// call waits for the parts of one Publish.
type call struct {
	pending atomic.Int32
	done    chan struct{} // gets one value when pending comes to 0
	onDone  func(*intake.Part)
}

func (pub *publisher) newCall() *call {
	c, reused := pub.calls.Get().(*call)
	if !reused {
		c = &call{done: make(chan struct{}, 1)}
		c.onDone = func(*intake.Part) { c.leave(1) }
	}
	return c
}

func (c *call) leave(n int) {
	if c.pending.Add(-int32(n)) == 0 {
		c.done <- struct{}{}
	}
}

// finishAbandoned keeps the ticket as [holdingRouter] does. The call and its parts are not reused.
func (pub *publisher) finishAbandoned(ctx context.Context, c *call, ticket *flow.Ticket) {
	select {
	case <-c.done:
	case <-pub.life.Stopping:
	}
	pub.finishCall(ctx, ticket)
}

// publish is EventService.Publish.
func (pub *publisher) publish(ctx context.Context, in *publishRequest) (*granaryv1.PublishResponse, error) {
	if in.mayBeEmpty && len(in.Events) == 0 {
		return &granaryv1.PublishResponse{}, nil
	}
	pub.metrics.events.Add(float64(len(in.Events)))
	cost := int64(in.Bytes + costOfEvent*len(in.Events))
	if !pub.budget.TryAcquire(cost) {
		return nil, answer.Overloaded()
	}
	defer pub.budget.Release(cost)
	pub.charge(ctx, len(in.Events)-1) // the call itself counted as one

	group := intake.NewGroup()
	if r := pub.take(ctx, &in.Request, group); r != nil {
		group.Release()
		return nil, r
	}
	if len(group.Refused) > 0 {
		r := malformedEvents(group.Refused)
		pub.metrics.exceptions.Add(float64(len(group.Refused)))
		group.Release()
		return nil, r
	}

	ticket, r := pub.admitCall(ctx, sourceOf(ctx, group), len(in.Events), cost)
	if r != nil {
		group.Release()
		return nil, r
	}

	c := pub.newCall()
	c.pending.Store(int32(len(group.Parts)) + 1) // one more, so that it does not end while parts are handed out
	group.OnDone = c.onDone
	parts := group.Parts
	var refused []*answer.Refusal // by part
	for i, p := range parts {
		if err := pub.router.Publish(ctx, p.Shard, &p.Batch, false); err != nil {
			if refused == nil {
				refused = make([]*answer.Refusal, len(parts))
			}
			refused[i] = answer.Routing(err)
			c.leave(1)
		}
	}
	c.leave(1)
	select {
	case <-c.done:
		skipLatencyIf(ticket, refused != nil || slices.ContainsFunc(parts, wasUnavailable))
		pub.finish(ticket)
	case <-ctx.Done():
		pub.life.Go(func() { pub.finishAbandoned(ctx, c, ticket) })
		return nil, answer.Routing(context.Cause(ctx))
	}
	pub.calls.Put(c)
	out, err := pub.results(group, refused)
	group.Release()
	return out, err
}

func wasUnavailable(p *intake.Part) bool { return p.Batch.Refused == actors.Unavailable }

// malformedEvents is the refusal of a call because of some of its events.
func malformedEvents(refused []intake.Refused) *answer.Refusal {
	r := *refused[0].Answer()
	for _, other := range refused[1:] {
		r.Violations = append(r.Violations, other.Answer().Violations...)
	}
	if n := len(refused); n > 1 {
		r.Message = fmt.Sprintf("%s (%d events are invalid)", r.Message, n)
	}
	return &r
}

// results turns the outcomes of the parts into results, in the order of the events.
func (pub *publisher) results(group *intake.Group, refused []*answer.Refusal) (*granaryv1.PublishResponse, error) {
	out := &granaryv1.PublishResponse{Results: make([]*granaryv1.Result, group.Len())}
	var first *answer.Refusal
	taken, exceptions := 0, 0
	for i, p := range group.Parts {
		r := answer.Batch(&p.Batch)
		if refused != nil && refused[i] != nil {
			r = refused[i]
		}
		if r != nil {
			if first == nil {
				first = r
			}
			exceptions += len(p.Index)
			refuseAll(out, p, r.Proto())
			continue
		}
		taken += len(p.Index)
		results := p.Results()
		for j, at := range p.Index {
			result := answer.Result(&results[j], false)
			if result.Status != nil {
				exceptions++
			}
			out.Results[at] = result
		}
	}
	pub.metrics.exceptions.Add(float64(exceptions))
	if taken == 0 {
		return nil, first
	}
	return out, nil
}

// refuseAll gives the events of a part that no shard took one status.
func refuseAll(out *granaryv1.PublishResponse, p *intake.Part, status *spb.Status) {
	for j, at := range p.Index {
		out.Results[at] = &granaryv1.Result{Status: status, Deduplicated: p.Batch.Events[j].ID != ""}
	}
}

// messagesRequest is a granary.messaging.v1.PublishRequest.
type messagesRequest struct{ api.Request[pb.PublishRequest] }

// Decode counts first, because an empty message takes two bytes on the wire and a hundred times as many in memory.
func (r *messagesRequest) Decode(data []byte) {
	r.Request.Decode(nil)
	if count := countMessages(data); count > broker.MaxBatch {
		r.Refusal = broker.TooManyMessages(count, broker.MaxBatch)
	} else if err := r.Msg.UnmarshalVTUnsafe(data); err != nil {
		r.Refusal = api.Malformed(err)
	}
}

func countMessages(data []byte) (count int) {
	err := api.Fields(data, func(number protowire.Number, _ protowire.Type, _ []byte, _ uint64) error {
		if number == 2 {
			count++
		}
		return nil
	})
	if err != nil {
		return len(data) / 2 // the generated decoder may get further
	}
	return count
}

// publishMessages is TopicService.Publish.
func (pub *publisher) publishMessages(ctx context.Context, in *messagesRequest) (*pb.PublishResponse, error) {
	n := len(in.Msg.Messages)
	cost := int64(in.Msg.SizeVT() + costOfEvent*min(n, broker.MaxBatch))
	if !pub.budget.TryAcquire(cost) {
		return nil, answer.Overloaded()
	}
	defer pub.budget.Release(cost)
	pub.metrics.events.Add(float64(n))
	pub.charge(ctx, max(0, n-1)) // the call itself counted as one
	ticket, r := pub.admitCall(ctx, strings.Clone(in.Msg.Topic), n, cost)
	if r != nil {
		return nil, r
	}
	defer pub.finishCall(ctx, ticket)
	res, err := pub.broker.Publish(ctx, in.Msg)
	skipLatencyIf(ticket, err != nil && ctx.Err() == nil)
	return res, err
}
