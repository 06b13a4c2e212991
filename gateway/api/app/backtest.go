package app

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/apps"
	"github.com/granary-dev/granary/apps/analyze/backtest"
	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/apps/stored/history"
	"github.com/granary-dev/granary/cluster/history/scan"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/gateway/api"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/internal/auth"
	"github.com/granary-dev/granary/internal/pace"
	"github.com/granary-dev/granary/internal/spelling"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	"github.com/granary-dev/granary/query/sql"
)

const (
	// maxBacktests run on a node at once. One of rules uses all CPUs, and any other one.
	maxBacktests          = 2
	backtestProgressEvery = 500 * time.Millisecond
	changedBatchBytes     = 128 << 10
	backtestCacheBytes    = 128 << 20
)

// Backtests serves BacktestService.
type Backtests struct {
	Apps    *apps.Services
	Scanner *scan.Cluster
	Guard   *api.Guard
	Life    *api.Lifecycle
	// Limits bound the time and temporary space of a backtest, as they do for a training set.
	Limits sql.Limits
	// Budget and Tasks may be nil.
	Budget pace.Budget
	Tasks  shardcall.Tasks

	running atomic.Int32
}

// Methods implements [api.Service]. The handler checks the app that the file names.
func (s *Backtests) Methods() []api.Method {
	return []api.Method{
		api.ServerStream(appv1.BacktestService_BacktestApp_FullMethodName, "BacktestApp", s.backtestApp).
			Needs(api.Access{Action: auth.Read, PerEvent: true}).AlsoAsEvents(),
	}
}

// admit takes one of the node's slots. Call done at the end of the backtest.
func (s *Backtests) admit(ctx context.Context) (_ context.Context, done func(), _ error) {
	if s.running.Add(1) > maxBacktests {
		s.running.Add(-1)
		return nil, nil, &answer.Refusal{Code: codes.ResourceExhausted, Reason: answer.GatewayOverloaded,
			RetryAfter: time.Second,
			Message:    "this node is running too many backtests; retry when one has ended, or use another node"}
	}
	ctx, stop := s.Life.UntilStopping(ctx)
	ctx, cancel := s.Limits.WithHistoryTimeout(pace.With(ctx, s.Budget))
	return ctx, func() {
		cancel()
		stop()
		s.running.Add(-1)
	}, nil
}

// backtestApp sends from another goroutine, so a client that does not read loses its slot after a timeout.
func (s *Backtests) backtestApp(req *appv1.BacktestAppRequest, srv grpc.ServerStream) error {
	ctx, done, err := s.admit(srv.Context())
	if err != nil {
		return err
	}
	defer done()
	b := &backtestCall{Backtests: s, request: req, responses: make(chan *appv1.BacktestAppResponse)}
	err = b.prepare(ctx, func(name string) error { return s.Guard.Authorize(ctx, auth.Read, api.Target{App: name}) })
	if err == nil {
		sent := make(chan error, 1)
		s.Life.Go(func() { sent <- b.send(srv) })
		err = sql.TempFileError(b.run(ctx))
		close(b.responses)
		err = cmp.Or(err, b.awaitSender(ctx, sent))
	}
	if err != nil {
		return answer.FromStatus(cmp.Or(context.Cause(ctx), err))
	}
	return nil
}

// backtestCall is one running backtest.
type backtestCall struct {
	*Backtests
	request   *appv1.BacktestAppRequest
	query     backtest.Query
	label     int
	events    *history.Reader
	read      atomic.Uint64
	progress  backtest.Progress
	responses chan *appv1.BacktestAppResponse
	// alone is set once another node has failed at its share.
	alone bool
}

func (b *backtestCall) prepare(ctx context.Context, authorize func(app string) error) error {
	s, req := b.Backtests, b.request
	file, err := s.Apps.Registry.Parse(ctx, req.Source, req.Files, authorize)
	if err != nil {
		return err
	}
	a, err := s.Apps.Registry.LoadFresh(ctx, file.Spec.App)
	if err != nil {
		return err
	}
	q := &b.query
	q.App, err = plan.DraftIn(a.State, file.Spec)
	if err != nil {
		return answer.Invalid(registry.InvalidApp, "source", "%v", err)
	}
	err = b.choose(req)
	if err != nil {
		return err
	}
	err = s.Apps.Registry.AddModels(ctx, file, a.Active.Spec)
	if err != nil {
		return err
	}
	b.events = &history.Reader{App: a, Locate: s.Apps.Locate, Scanner: s.Scanner, Scanned: &b.read}
	q.Models, q.Journaled, q.WithJSON = file.Models, backtest.Unchanged(a.Active, q.App.Active), req.WithChanged
	q.SpecOf = func(number uint32) (*appv1.Spec, error) {
		v, err := s.Apps.Registry.Version(ctx, file.Spec.App, number)
		if err != nil && answer.Of(err).Reason == registry.UnknownVersion {
			return nil, nil
		}
		return v.GetSpec(), err
	}
	q.ExpiredBefore = b.events.ExpiredBefore(q.App.Active.Version)
	q.Active, q.ExpiredBeforeIn = a.Active, b.events.ExpiredBefore
	q.Freeze = func() { b.events.At = s.Apps.Registry.Now().UnixMicro() }
	q.Reserve = sharedSpace(s.Limits.TempBytes)
	b.events.Reserve = q.Reserve
	q.CacheBytes, q.Progress = backtestCacheBytes, &b.progress
	q.Deleted, err = b.events.Deleted(ctx)
	if err != nil {
		return err
	}
	both := &appv1.Spec{App: file.Spec.App, Lists: slices.Concat(file.Spec.Lists, a.Active.Spec.Lists)}
	q.Lists, err = s.Apps.Lists.Read(ctx, both)
	return err
}

// choose selects the events and their label.
func (b *backtestCall) choose(req *appv1.BacktestAppRequest) (err error) {
	q := &b.query
	decided, ranked := spec.Names(q.App.Active.Spec.Decide), spec.Names(q.App.Active.Spec.Rank)
	switch {
	case len(decided) == 0 && len(ranked) > 0, slices.Contains(ranked, req.Event):
		return answer.Invalid(registry.InvalidApp, "source",
			"a backtest covers decide but not rank, because items that were "+
				"not shown have no labels; compare scores as variants, or run granary eval app")
	case len(decided) == 0:
		return answer.Invalid(registry.InvalidApp, "source", "the file decides on no event; add decide")
	case req.Event == "" && len(decided) > 1:
		return answer.Invalid(answer.UnknownEvent, "event", "choose one of %s", strings.Join(decided, ", "))
	case req.Event != "" && !slices.Contains(decided, req.Event):
		return answer.Invalid(answer.UnknownEvent, "event", "%s", spelling.Unknown("decided event", req.Event, decided))
	}
	q.Event = q.App.Active.Event(cmp.Or(req.Event, decided[0]))
	b.label = spec.Index(q.Event.Labels, req.Label)
	if req.Label == "" {
		b.label = backtest.DefaultLabel(q.Event)
	} else if b.label < 0 {
		return answer.Invalid(registry.InvalidApp, "label", "%s",
			spelling.Unknown("label of "+q.Event.Name, req.Label, spec.Names(q.Event.Labels)))
	}
	if q.From, err = boundOf("from", req.From); err == nil {
		q.To, err = boundOf("until", req.Until)
	}
	if q.To != 0 && q.From >= q.To {
		return answer.Invalid(answer.InvalidTime, "until", "must be after from")
	}
	if err == nil {
		q.EditTime, err = boundOf("edit_time", req.EditTime)
	}
	if q.EditTime > q.From {
		return answer.Invalid(answer.InvalidTime, "edit_time", "needs from, and must not be after it")
	}
	return err
}

func boundOf(field string, t *timestamppb.Timestamp) (int64, error) {
	if t == nil {
		return 0, nil
	} else if !t.IsValid() || t.AsTime().UnixMicro() <= 0 {
		return 0, answer.Invalid(answer.InvalidTime, field, "must be a time after 1970")
	}
	return t.AsTime().UnixMicro(), nil
}

func (b *backtestCall) run(ctx context.Context) error {
	next, size := &appv1.BacktestAppResponse{}, 0
	out := b.output()
	if b.query.WithJSON {
		out.Changed = func(decision *appv1.ChangedDecision) error {
			next.Changed = append(next.Changed, decision)
			size += decision.SizeVT()
			if size < changedBatchBytes {
				return nil
			}
			batch := next
			next, size = &appv1.BacktestAppResponse{}, 0
			return b.enqueue(ctx, batch)
		}
	}
	q := b.query
	q.Spread = b.spread
	report, err := backtest.Compare(ctx, q, b.events, out)
	if errors.Is(err, errShareFailed) {
		b.alone = true
		report, err = backtest.Compare(ctx, q, b.events, out)
	}
	err = cmp.Or(err, ctx.Err())
	if err != nil {
		return err
	}
	next.Report = report
	return b.enqueue(ctx, next)
}

func (b *backtestCall) enqueue(ctx context.Context, res *appv1.BacktestAppResponse) error {
	ctx, cancel := b.Limits.WithTimeout(ctx)
	defer cancel()
	select {
	case b.responses <- res:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (b *backtestCall) awaitSender(ctx context.Context, sent <-chan error) error {
	ctx, cancel := b.Limits.WithTimeout(ctx)
	defer cancel()
	select {
	case err := <-sent:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// send also reports progress while no response is ready. A failure ends the stream's context.
func (b *backtestCall) send(srv grpc.ServerStream) error {
	tick := time.Tick(backtestProgressEvery)
	for res, more := (&appv1.BacktestAppResponse{}), true; more; {
		res.Read, res.Tested, res.Steps = b.read.Load(), b.progress.Tested.Load(), b.progress.Steps.Load()
		if err := srv.SendMsg(res); err != nil || res.Report != nil {
			return err
		}
		select {
		case res, more = <-b.responses:
		case <-tick:
			res = &appv1.BacktestAppResponse{}
		}
	}
	return nil
}
