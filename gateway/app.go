package gateway

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/tidwall/gjson"
	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc"

	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/apps/write/actorcall"
	"github.com/granary-dev/granary/apps/write/ingest"
	"github.com/granary-dev/granary/cluster/capacity/flow"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/gateway/api"
	"github.com/granary-dev/granary/gateway/api/app"
	"github.com/granary-dev/granary/grains/app/kinds/actorkind"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/internal/auth"
	"github.com/granary-dev/granary/internal/excerpt"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

const maxAuditedLabels = 10

// costOfBatch is a batch's share of the budget. It is capped, so that an oversized batch gets to its refusal.
func costOfBatch(req *appv1.SendEventsRequest) int64 {
	return int64(min(req.SizeVT()+costOfEvent*len(req.GetEvents()), minInFlight))
}

// authorizeBatch limits an analyst to live labels. History is not published, and an import can be undone as a whole.
func (pub *publisher) authorizeBatch(ctx context.Context, req *appv1.SendEventsRequest) error {
	target := api.Target{App: req.GetApp()}
	if pub.guard.MayPublish(ctx, target) {
		return nil
	}
	if err := pub.guard.Authorize(ctx, auth.Label, target); err != nil {
		return err
	}
	a, err := pub.apps.Registry.Load(ctx, req.App)
	if err != nil {
		return err
	}
	event := a.Event(req.Event)
	live := !req.History && req.ImportId == "" && !slices.ContainsFunc(req.Events, saysImported)
	if event != nil && event.Implicit && live {
		pub.guard.Audit.Action(api.CallerOf(ctx), true, "ADMITTED", describeLabels(req))
		return nil
	}
	return pub.guard.Authorize(ctx, auth.Publish, target)
}

// describeLabels is for the audit log, because a label does not record who sent it.
func describeLabels(req *appv1.SendEventsRequest) string {
	var ids []string
	for _, label := range req.Events[:min(len(req.Events), maxAuditedLabels)] {
		ids = append(ids, excerpt.Of(gjson.Get(label, spec.LabelIDField).String()))
	}
	return fmt.Sprintf("app:%q event:%q labels:%d ids:%q", req.App, req.Event, len(req.Events), ids)
}

func saysImported(label string) bool { return gjson.Get(label, spec.LabelImportedMember).Bool() }

func (pub *publisher) prepare(ctx context.Context, req *appv1.SendEventsRequest) (ingest.Request, error) {
	pub.metrics.events.Add(float64(len(req.GetEvents())))
	batch, err := pub.apps.Ingest.Prepare(ctx, req)
	if err != nil {
		shared, ok := errors.AsType[*ingest.SharedIDError](err)
		if ok && pub.guard.Visible(ctx, api.Target{App: req.App}) {
			return nil, shared.WithOwners
		}
		return nil, err
	}
	if !req.ListConflicts {
		batch = conflictsFail{batch}
	}
	if !pub.guard.Visible(ctx, api.Target{App: req.App}) {
		batch = publisherRequest{batch, pub.apps.Registry, req.App}
	}
	return batch, nil
}

// conflictsFail keeps a caller that checks only the status from taking a dropped event for a stored one.
type conflictsFail struct{ ingest.Request }

// Wait implements [ingest.Request].
func (r conflictsFail) Wait(ctx context.Context) (*appv1.SendEventsResponse, error) {
	res, err := r.Request.Wait(ctx)
	if err == nil && len(res.Conflicts) > 0 {
		return nil, app.Conflict(res)
	}
	return res, err
}

// sendEvents is AppService.SendEvents.
func (pub *publisher) sendEvents(ctx context.Context, req *appv1.SendEventsRequest) (*appv1.SendEventsResponse, error) {
	err := app.ObjectsToText(req)
	if err != nil {
		return nil, err
	}
	if err := pub.authorizeBatch(ctx, req); err != nil {
		return nil, err
	}
	n, cost := len(req.Events), costOfBatch(req)
	err = pub.shedCall(ctx, n)
	if err != nil {
		return nil, err
	}
	if !pub.budget.TryAcquire(cost) {
		return nil, answer.Overloaded()
	}
	defer pub.budget.Release(cost)
	pub.charge(ctx, min(n, registry.MaxRequestEvents)-1) // the call itself counted as one
	batch, err := pub.prepare(ctx, req)
	if err != nil {
		return nil, err
	}
	if req.WaitAll {
		api.AllowTime(ctx, api.MaxWait)
	}
	var source flow.Source
	if n >= bulkEvents { // a smaller call joins no queue
		source = connectionOf(ctx)
	}
	if n > registry.MaxEvents { // with one ticket, it would fill the queues by itself
		batch.Start(ctx, pacedRouter{pub.router, pub, source}, true)
		return batch.Wait(ctx)
	}
	ticket, refusal := pub.admitCall(ctx, source, n, cost, batch.Keys()...)
	if refusal != nil {
		return nil, refusal
	}
	batch.Start(ctx, holdingRouter{pub.router, pub, ticket}, n >= bulkEvents)
	batch.AwaitOwners(ctx)
	pub.finishCall(ctx, ticket) // flow control measures commits, not the wait for the other entities
	return batch.Wait(ctx)
}

// costOfList estimates the memory of a ranking's candidates and of its journaled features.
const costOfList = 32 << 10

// rank is AppService.Rank.
func (pub *publisher) rank(ctx context.Context, req *appv1.RankRequest) (*appv1.RankResponse, error) {
	text, err := app.EventText(req.Json, req.Object)
	if err != nil {
		return nil, err
	}
	req.Json, req.Object = text, nil
	cost := int64(min(req.SizeVT()+costOfList, minInFlight))
	if !pub.budget.TryAcquire(cost) {
		return nil, answer.Overloaded()
	}
	defer pub.budget.Release(cost)
	pub.metrics.events.Inc()
	ticket, refusal := pub.admitCall(ctx, nil, 1, cost)
	if refusal != nil {
		return nil, refusal
	}
	defer pub.finishCall(ctx, ticket)
	res, err := pub.apps.Rankings.Rank(ctx, req)
	skipLatencyIf(ticket, err != nil)
	return res, err
}

// callActor is ActorService.CallActor.
func (pub *publisher) callActor(ctx context.Context, req *appv1.CallActorRequest) (*appv1.CallActorResponse, error) {
	err := pub.authorizeMethod(ctx, req)
	if err != nil {
		return nil, err
	}
	err = pub.shedCall(ctx, 1)
	if err != nil {
		return nil, err
	}
	cost := int64(min(req.SizeVT()+costOfEvent, minInFlight))
	if !pub.budget.TryAcquire(cost) {
		return nil, answer.Overloaded()
	}
	defer pub.budget.Release(cost)
	pub.metrics.events.Inc()
	api.AllowTime(ctx, defaultWait)
	ctx, cancel := context.WithTimeout(ctx, defaultWait)
	defer cancel()
	key := flow.Key{Grain: actorkind.Prefix(req.App, req.Actor) + req.Key, Name: req.Actor, Actor: true}
	ticket, refusal := pub.admitCall(ctx, nil, 1, cost, key)
	if refusal != nil {
		return nil, refusal
	}
	defer pub.finishCall(ctx, ticket)
	res, err := app.CallActor(ctx, pub.apps.Actors, holdingRouter{pub.router, pub, ticket}, req)
	skipLatencyIf(ticket, res.GetDeferred() || err != nil && !reachedScript(ctx, err))
	return res, pub.blameKey(err, key)
}

// authorizeMethod leaves repairs to the app's admins. Its audit record omits the arguments.
func (pub *publisher) authorizeMethod(ctx context.Context, req *appv1.CallActorRequest) error {
	if pub.guard == nil || !req.Repair {
		return nil
	}
	err := pub.guard.Authorize(ctx, auth.Admin, api.Target{App: req.App})
	if err != nil {
		return err
	}
	pub.guard.Audit.Action(api.CallerOf(ctx), true, "ADMITTED",
		fmt.Sprintf("app:%q actor:%q key:%q method:%q", req.App, req.Actor, req.Key, req.Method))
	return nil
}

// reachedScript reports whether a call has ended in its own turn, or its caller has left.
func reachedScript(ctx context.Context, err error) bool {
	reason := answer.Of(err).Reason
	return reason == answer.Rejected || reason == actorcall.ScriptFailed || ctx.Err() != nil
}

type appStreamRequest = api.Request[appv1.StreamEventsRequest]

// appStream serves one StreamEvents call with three goroutines, which read, start and answer its batches in order.
// The client is not read from while the window, the stream's share or the gateway's budget is full.
type appStream struct {
	pub  *publisher
	srv  grpc.ServerStream
	ctx  context.Context
	room *semaphore.Weighted

	// Each error is set before its channel is closed.
	requests          chan *appv1.SendEventsRequest
	started           chan startedBatch
	readErr, startErr error
}

type startedBatch struct {
	ingest.Request
	cost    int64
	arrived time.Time
}

// streamEvents is AppService.StreamEvents.
func (pub *publisher) streamEvents(srv grpc.ServerStream) error {
	ctx, cancel := context.WithCancel(srv.Context())
	defer cancel()
	s := &appStream{pub: pub, srv: srv, ctx: ctx, room: semaphore.NewWeighted(int64(pub.limits.StreamInFlight)),
		requests: make(chan *appv1.SendEventsRequest), started: make(chan startedBatch, pub.limits.Window)}
	pub.metrics.streamOpened()
	defer pub.metrics.streamClosed()
	pub.life.Go(func() {
		s.readErr = ignoreEOF(pub.recovered(s.read))
		close(s.requests)
	})
	pub.life.Go(func() {
		s.startErr = pub.recovered(s.startAll)
		close(s.started)
	})
	return pub.runSender(srv, "publish", "batches", s.answerAll)
}

func (s *appStream) read() error {
	for {
		var in appStreamRequest
		if err := s.srv.RecvMsg(&in); err != nil {
			return err
		} else if in.Refusal != nil {
			return in.Refusal
		}
		select {
		case s.requests <- in.Msg.Batch:
		case <-s.ctx.Done():
			return answer.Routing(s.ctx.Err())
		}
	}
}

// startAll starts batches until one is refused, the client has no more, or the gateway stops.
func (s *appStream) startAll() error {
	open, cancel := s.pub.life.UntilStopping(s.ctx)
	defer cancel()
	for {
		select {
		case req, more := <-s.requests:
			if !more {
				return s.readErr
			} else if err := s.start(open, req); err != nil {
				return err
			}
		case <-open.Done():
			return answer.Routing(context.Cause(open))
		}
	}
}

// start waits for room only until open ends. A batch that has started is answered even if the gateway stops.
func (s *appStream) start(open context.Context, req *appv1.SendEventsRequest) (err error) {
	pub, b := s.pub, startedBatch{arrived: time.Now()}
	err = app.ObjectsToText(req)
	if err != nil {
		return err
	}
	if err := pub.authorizeBatch(s.ctx, req); err != nil {
		return err
	}
	events, cost := min(max(len(req.GetEvents()), 1), registry.MaxRequestEvents), costOfBatch(req)
	if !pub.throttle(open, events) || !s.acquire(open, cost) {
		return answer.Routing(context.Cause(open))
	}
	defer func() { s.release(cost) }()
	pub.metrics.batches.Inc()
	if b.Request, err = pub.prepare(s.ctx, req); err != nil {
		return err
	}
	b.Pipeline()
	b.Start(s.ctx, s.routerFor(req), true)
	b.cost = cost
	select {
	case s.started <- b:
		cost = 0 // the receiver releases it
		return nil
	case <-s.ctx.Done():
		return answer.Routing(s.ctx.Err())
	}
}

// share lets a batch that exceeds the stream's limit run alone.
func (s *appStream) share(cost int64) int64 { return min(cost, int64(s.pub.limits.StreamInFlight)) }

func (s *appStream) acquire(ctx context.Context, cost int64) bool {
	return s.room.Acquire(ctx, s.share(cost)) == nil && s.pub.budget.Acquire(ctx, cost) == nil
}

func (s *appStream) release(cost int64) {
	s.room.Release(s.share(cost))
	s.pub.budget.Release(cost)
}

func (s *appStream) answerAll(respond func(any) error) error {
	defer s.pub.life.Go(func() {
		for unanswered := range s.started {
			s.release(unanswered.cost)
		}
	})
	for b := range s.started {
		if err := s.answer(b, respond); err != nil {
			return err
		}
	}
	return s.startErr
}

func (s *appStream) answer(b startedBatch, respond func(any) error) error {
	defer s.release(b.cost)
	res, err := b.Wait(s.ctx)
	if err != nil {
		return err
	}
	s.pub.metrics.responses.Inc()
	s.pub.metrics.batchSeconds.Observe(time.Since(b.arrived).Seconds())
	return respond(&appv1.StreamEventsResponse{Result: res})
}
