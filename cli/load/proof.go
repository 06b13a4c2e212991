package load

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/cli/loadcalls"
	"github.com/granary-dev/granary/cli/loadreport"
	"github.com/granary-dev/granary/loadtest/appload"
	"github.com/granary-dev/granary/loadtest/driver"
	"github.com/granary-dev/granary/loadtest/ledger"
	"github.com/granary-dev/granary/loadtest/measurements"
	"github.com/granary-dev/granary/loadtest/ratings"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// proof is a workload and how to find out what became of it.
type proof[T any] struct {
	what, kinds string // the command, and the kinds that it needs
	workload    driver.Workload[T]
	check       func(context.Context, grpc.ClientConnInterface, *ledger.Sent, ledger.Options) (*ledger.Report, error)
	// ready says what speaks against sending anything at all. May be nil.
	ready func(context.Context, grpc.ClientConnInterface) error
	// judge says how well what was learnt foretells. May be nil.
	judge func(context.Context, grpc.ClientConnInterface) (*ratings.Quality, error)
	// recount reads what a load without a ledger has left. May be nil.
	recount func(context.Context, grpc.ClientConnInterface, *driver.Report) (*measurements.Recount, error)
	// features is the ledger of an app. May be nil.
	features func(context.Context, grpc.ClientConnInterface) (*appload.Report, error)
	// traffic returns the work that the last run gave an app. May be nil.
	traffic func() *appload.Traffic
	// calls returns the outcomes of calls to actors. May be nil.
	calls func() *loadcalls.Report
	// after runs when the load has ended. May be nil.
	after func(context.Context, grpc.ClientConnInterface)
	// connections is their number, if it exceeds that of the streams.
	connections int
	// asks beside the load, if their rate is above 0.
	asks driver.AskOptions
	// stopIfRefused ends the run early when the cluster refuses all of the first events.
	stopIfRefused bool
}

// prove runs a load and its ledger, and tells the result.
func prove[T any](ctx context.Context, a *cli.App, t *cli.Target, s loadShape, p proof[T]) error {
	conns, err := t.DialSeveral(ctx, p.what, max(s.driver.Streams, p.connections, 1), (*cli.Target).DialCluster)
	if err != nil {
		return err
	}
	defer cli.CloseAll(conns)
	s.driver.Forget = s.ledger == ledgerOff
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	for _, c := range conns {
		s.driver.Conns = append(s.driver.Conns, denialGuard{c, cancel})
	}
	if p.ready != nil {
		if err := p.ready(ctx, conns[0]); err != nil {
			return conns[0].Failure(p.what, err)
		}
	}
	measure := func(s loadShape) (*loadreport.Result, error) { return p.measure(ctx, a, s, conns[0]) }
	var report *loadreport.Result
	if s.search {
		report, err = findCapacity(ctx, a, s, measure)
	} else {
		report, err = measure(s)
	}
	if cause := context.Cause(ctx); cli.AccessDenied(cause) {
		return conns[0].Failure(p.what, cause)
	}
	if report == nil {
		return conns[0].Failure(p.what, err)
	}
	// A signal ends the phase that it interrupts. An interrupted load is still verified.
	late := ctx
	if ctx.Err() != nil {
		late = context.WithoutCancel(ctx)
	}
	var checkErr, judgeErr error
	verify := s.ledger != ledgerOff && (!p.stopIfRefused || report.Load.Refused < report.Load.Sent)
	if verify && p.features != nil {
		report.Features, checkErr = p.features(late, conns[0])
	} else if verify {
		report.Ledger, checkErr = CheckLedger(late, a, conns[0], report.Load.Ledger, s.ledger == ledgerSample, p.check)
	}
	if p.judge != nil && err == nil {
		report.Quality, judgeErr = p.judge(late, conns[0])
	}
	if p.recount != nil {
		report.Recount, checkErr = p.recount(late, conns[0], report.Load)
	}
	if p.after != nil {
		p.after(late, conns[0])
	}
	switch {
	case checkErr != nil:
		err = conns[0].Failure(p.what+": verifying events", checkErr)
	case judgeErr != nil:
		err = conns[0].Failure(p.what+": evaluating recommendations", judgeErr)
	case err != nil && !errors.Is(err, context.Canceled):
		err = conns[0].Failure(p.what, err)
	case s.search:
		err = cmp.Or(Verdict(p.what, p.kinds, report), capacityVerdict(p.what, report))
	default:
		err = Verdict(p.what, p.kinds, report)
	}
	return finishLoad(a, p.what, s, report, err)
}

// measure runs the load once. The result is nil if the run could not be made.
func (p *proof[T]) measure(ctx context.Context, a *cli.App, s loadShape, conn grpc.ClientConnInterface,
) (report *loadreport.Result, err error) {
	report = &loadreport.Result{Settings: s.settings}
	s.driver.Rate = float64(s.rate)
	stopWatching := loadreport.WatchNodes(ctx, granaryv1.NewClusterServiceClient(conn))
	stopAsking := p.ask(ctx, s.driver.Conns, report)
	report.Load, err = p.run(ctx, a, s)
	stopAsking()
	report.Cluster, report.Interrupted = stopWatching(), ctx.Err() != nil
	if report.Load == nil {
		return nil, err
	}
	if p.calls != nil {
		report.Calls = p.calls()
	}
	if p.traffic != nil {
		report.Traffic = p.traffic()
	}
	return report, err
}

// finishLoad checks the thresholds and writes the result and the report, even for a run that failed. The run's own
// failure takes precedence over a threshold, so that lost events never pass for a slow run.
func finishLoad(a *cli.App, what string, s loadShape, report *loadreport.Result, err error) error {
	if !s.search { // a search has checked each trial
		err = cmp.Or(err, checkThresholds(what, s.thresholds, report))
	}
	if err != nil {
		report.Failure = strings.TrimPrefix(err.Error(), what+": ")
	}
	shown := PrintResult(a, report)
	if s.report != "" {
		if writeErr := writeReport(s.report, report); writeErr != nil && err == nil {
			err = cli.Fail("pass another file to --report", "%s: write the report: %w", what, writeErr)
		} else if writeErr != nil {
			fmt.Fprintln(a.Err, "warning: write the report:", cli.Plain(writeErr.Error()))
		} else if !a.JSON() {
			fmt.Fprintln(a.Err, "wrote", cli.Plain(s.report))
		}
	}
	return cmp.Or(err, shown)
}

// ask asks beside a load until it is stopped, and then reports.
func (p *proof[T]) ask(ctx context.Context, conns []grpc.ClientConnInterface, report *loadreport.Result) (stop func()) {
	if p.asks.Rate <= 0 {
		return func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	o, done := p.asks, make(chan struct{})
	o.Conns = conns
	go func() {
		defer close(done)
		report.Asks, _ = driver.Ask(ctx, o) // the options are checked with the flags
	}()
	return func() {
		cancel()
		<-done
	}
}

func (p *proof[T]) run(ctx context.Context, a *cli.App, s loadShape) (*driver.Report, error) {
	const hopeless = 100 // refusals before the first acknowledgement
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	w, stopIfRefused := p.workload, p.stopIfRefused && !s.search
	live := a.NewLiveLine()
	defer live.Clear()
	show := func(p driver.Progress) {
		if stopIfRefused && p.Acknowledged == 0 && p.Refused >= hopeless {
			stop()
		}
		text := fmt.Sprintf("%s: %s sent, %s acknowledged, %s/s", p.Elapsed.Round(time.Second),
			cli.Count(p.Sent), cli.Count(p.Acknowledged), cli.Count(uint64(p.Rate)))
		if p.P99 > 0 {
			text += fmt.Sprintf(", p50 %s, p99 %s", cli.Millis(p.P50.Seconds()*1e3), cli.Millis(p.P99.Seconds()*1e3))
		}
		if p.Refused > 0 {
			text += fmt.Sprintf(", %s refused", cli.Count(p.Refused))
		}
		if p.Reconnects > 0 {
			text += ", " + cli.Plural(p.Reconnects, "reconnect")
		}
		live.Show(text)
	}
	if s.unary > 0 {
		return driver.RunUnary(ctx, w, s.driver, s.unary, show)
	}
	return driver.Run(ctx, w, s.driver, show)
}

// CheckLedger compares what was sent with the grains' histories: all of them, or a sample of 10%.
func CheckLedger(
	ctx context.Context, a *cli.App, conn grpc.ClientConnInterface, sent *ledger.Sent, sample bool,
	check func(context.Context, grpc.ClientConnInterface, *ledger.Sent, ledger.Options) (*ledger.Report, error),
) (*ledger.Report, error) {
	if sent == nil {
		return nil, nil
	}
	live := a.NewLiveLine()
	defer live.Clear()
	o := ledger.Options{Progress: func(done, total int) {
		live.Show(fmt.Sprintf("verifying: %s of %s read", cli.Count(done), cli.Plural(total, "grain")))
	}}
	if sample {
		o.Sample = 0.1
	}
	return check(ctx, conn, sent, o)
}

// Verdict is the failure of a run that did not show what it should.
func Verdict(what, kinds string, report *loadreport.Result) error {
	r, l := report.Load, report.Ledger
	switch {
	case l != nil && !l.OK():
		return cli.Fail("stop the node, keep its data directory, and run: granary verify --data-dir DIR",
			"%s: verification failed: %s missing, %s duplicated (details above)",
			what, cli.Count(l.Missing+l.PassedMissing), cli.Count(l.Twice+l.PassedTwice))
	case report.Features != nil && report.Features.Wrong > 0:
		return cli.Fail("stop the node, keep its data directory, and run: granary verify --data-dir DIR",
			"%s: verification failed: %s wrong (details above)", what, cli.Plural(report.Features.Wrong, "value"))
	case report.Features != nil && report.Features.Values == 0 && r.Acknowledged > 0:
		return cli.Fail("pass --ledger off to run without verification", "%s: no feature could be verified", what)
	case r.Sent > 0 && r.Acknowledged == 0 && what == loadApp:
		return cli.Fail("granary status", "%s: no event was acknowledged: %s", what, cmp.Or(r.FirstRefusal, "no answer"))
	case r.Sent > 0 && r.Acknowledged == 0 && report.Calls != nil:
		return cli.Fail("granary app show APP", "%s: every call ended in an error: %s", what,
			cmp.Or(r.FirstRefusal, "no result"))
	case report.Recount != nil && report.Recount.Wrong(r.Acknowledged, r.Unknown) != "":
		return cli.Fail("stop the node, keep its data directory, and run: granary verify --data-dir DIR", "%s: %s", what,
			report.Recount.Wrong(r.Acknowledged, r.Unknown))
	case r.Refused > 0 && r.Acknowledged == 0 && kinds == "":
		return cli.Fail("compare the template with: granary kind show KIND",
			"%s: no event was acknowledged: %s", what, r.FirstRefusal)
	case r.Sent > 0 && r.Acknowledged == 0:
		return cli.Fail("check that granary kind ls lists "+cmp.Or(kinds, "the template's kind"),
			"%s: no event was acknowledged%s", what, cli.Listed(r.Refusals))
	}
	return nil
}

// denialGuard cancels a load when its credentials are refused. A load counts other refusals and continues.
type denialGuard struct {
	grpc.ClientConnInterface
	cancel context.CancelCauseFunc
}

func (g denialGuard) check(err error) error {
	if cli.AccessDenied(err) {
		g.cancel(err)
	}
	return err
}

func (g denialGuard) Invoke(ctx context.Context, method string, req, reply any, options ...grpc.CallOption) error {
	return g.check(g.ClientConnInterface.Invoke(ctx, method, req, reply, options...))
}

func (g denialGuard) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, options ...grpc.CallOption,
) (grpc.ClientStream, error) {
	stream, err := g.ClientConnInterface.NewStream(ctx, desc, method, options...)
	if err != nil {
		return nil, g.check(err)
	}
	return guardedStream{stream, g}, nil
}

type guardedStream struct {
	grpc.ClientStream
	guard denialGuard
}

func (s guardedStream) RecvMsg(m any) error {
	err := s.ClientStream.RecvMsg(m)
	response, _ := m.(*granaryv1.PublishStreamResponse)
	for _, batch := range response.GetBatches() {
		if refused := batch.GetExceptions(); len(refused) > 0 { // a denial covers the whole batch
			_ = s.guard.check(status.ErrorProto(refused[0].GetResult().GetStatus()))
		}
	}
	return s.guard.check(err)
}
