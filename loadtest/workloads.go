package loadtest

import (
	"context"
	"fmt"
	"time"

	"github.com/granary-dev/granary/grains/runtime/rerun"
	"github.com/granary-dev/granary/loadtest/actorcalls"
	"github.com/granary-dev/granary/loadtest/appload"
	"github.com/granary-dev/granary/loadtest/driver"
	"github.com/granary-dev/granary/loadtest/ledger"
	"github.com/granary-dev/granary/loadtest/measurements"
	"github.com/granary-dev/granary/loadtest/queue"
	"github.com/granary-dev/granary/loadtest/ratings"
	"github.com/granary-dev/granary/loadtest/report"
	"github.com/granary-dev/granary/loadtest/templated"
	"github.com/granary-dev/granary/loadtest/transactions"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// driven is the part of a workload that sends a feed through the driver.
type driven[T any] struct {
	feed driver.Feed[T]
	// usersInput marks a feed that a mistake can make invalid as a whole. The run ends if its first events are refused.
	usersInput bool
}

func (driven[T]) Prepare(context.Context, Options) error { return nil }

func (d driven[T]) Send(ctx context.Context, o Options, r *report.Result) (err error) {
	const hopeless = 100 // refusals before the first acknowledgement
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	o.Forget = o.Verification == VerifyNothing
	r.Load, err = driver.Run(ctx, d.feed, o.Options, func(p driver.Progress) {
		if d.usersInput && !o.FindCapacity && p.Acknowledged == 0 && p.Refused >= hopeless {
			stop()
		}
		o.Sending(p)
	})
	return err
}

// skips reports whether there is nothing to read back. Refused events may name a kind that does not exist.
func (d driven[T]) skips(o Options, r *report.Result) bool {
	return o.Verification == VerifyNothing || d.usersInput && r.Load.Refused == r.Load.Sent
}

// journaled is a workload that is verified against the grains' histories.
type journaled[T any] struct {
	driven[T]
	kind ledger.Workload
}

func (j journaled[T]) Verify(ctx context.Context, o Options, r *report.Result) (err error) {
	if r.Load.Ledger == nil || j.skips(o, r) {
		return nil
	}
	options := ledger.Options{Progress: o.Verifying}
	if o.Verification == VerifySample {
		options.Sample = 0.1
	}
	r.Ledger, err = ledger.Check(ctx, o.Conns[0], j.kind, r.Load.Ledger, options)
	return err
}

// Transactions sends card transactions to accounts, which forward them to merchants.
func Transactions(f transactions.Feed) Workload {
	feed := driver.Feed[transactions.Happening]{
		Next: f.Next, Events: transactions.Events, Note: ledger.NoteTransaction,
		Owner: func(h transactions.Happening) uint32 { return h.Transaction.Customer },
	}
	return journaled[transactions.Happening]{driven[transactions.Happening]{feed: feed}, ledger.Transactions()}
}

// Ratings sends ratings to users, which forward them to products.
func Ratings(all []ratings.Rating) Workload {
	feed := driver.Feed[ratings.Rating]{
		Next: driver.Each(all), Events: ratings.Events, Note: ledger.NoteRating,
		Owner: func(r ratings.Rating) uint32 { return r.User },
	}
	return journaled[ratings.Rating]{driven[ratings.Rating]{feed: feed}, ledger.Ratings()}
}

// Template sends events of any kind.
func Template(f *templated.Feed) Workload {
	return journaled[templated.Event]{driven[templated.Event]{f.Driver(), true}, ledger.Events(f.Grain)}
}

// HoldOut is [Ratings] without the last one that each user liked. It then measures how often that is recommended.
func HoldOut(all []ratings.Rating) Workload {
	split := ratings.HoldOut(all)
	return holdOut{Ratings(split.Rest), split}
}

type holdOut struct {
	Workload
	split ratings.Split
}

func (h holdOut) Prepare(ctx context.Context, o Options) error {
	user, records, err := ratings.Touched(ctx, o.Conns[0], h.split.Users())
	if records > 0 {
		return &Failure{Next: "start an empty node with: granary dev",
			Problem: fmt.Sprintf("user/%d already has records, but --hold-out requires users without history", user)}
	}
	return err
}

func (h holdOut) Verify(ctx context.Context, o Options, r *report.Result) error {
	err := h.Workload.Verify(ctx, o, r)
	if err != nil || r.Load.Sent < uint64(len(h.split.Rest)) {
		return err
	}
	recommended, err := ratings.Foretold(ctx, o.Conns[0], h.split.Users())
	if err == nil {
		r.Quality = new(h.split.Judge(recommended))
	}
	return err
}

// Measurements sends minimal events to probes, and then recounts them.
func Measurements(f *measurements.Feed) Workload {
	feed := driver.Feed[measurements.Measurement]{
		Next: f.Next, Events: measurements.Events, Owner: func(m measurements.Measurement) uint32 { return m.Probe },
	}
	return recounted{driven[measurements.Measurement]{feed: feed}, f}
}

type recounted struct {
	driven[measurements.Measurement]
	probes *measurements.Feed
}

func (m recounted) Verify(ctx context.Context, o Options, r *report.Result) (err error) {
	r.Recount, err = m.probes.Count(ctx, o.Conns[0], r.Load.Source)
	return err
}

// App sends the events of an app, and then recomputes its features.
func App(f *appload.Feed) Workload { return app{driven[*appload.Event]{f.Driver(), true}, f} }

type app struct {
	driven[*appload.Event]
	events *appload.Feed
}

func (a app) Prepare(ctx context.Context, o Options) error {
	return a.events.LoadCatalogues(ctx, o.Conns[0])
}

func (a app) Send(ctx context.Context, o Options, r *report.Result) error {
	err := a.driven.Send(ctx, o, r)
	r.Traffic = a.events.TakeTraffic()
	return err
}

func (a app) Verify(ctx context.Context, o Options, r *report.Result) (err error) {
	const settle = 30 * time.Second // for the last events to reach their entities
	if !a.skips(o, r) {
		r.Features, err = a.events.Verify(ctx, o.Conns[0], settle, o.Verifying)
	}
	return err
}

// Actors calls the methods of an app's actors. It needs [driver.Options.Callers], and does not verify their states.
func Actors(app string, f *actorcalls.Feed) Workload {
	return actors{driven[actorcalls.Call]{f.Driver(), true}, app, f}
}

type actors struct {
	driven[actorcalls.Call]
	app   string
	calls *actorcalls.Feed
}

// Verify looks for dead letters, unless the role cannot list them.
func (a actors) Verify(ctx context.Context, o Options, r *report.Result) error {
	ctx, cancel := context.WithTimeout(ctx, o.Timeout)
	defer cancel()
	r.Calls = a.calls.Report()
	request := &granaryv1.DeadLetterServiceListRequest{Kind: rerun.ActorKind, Prefix: a.app + "/", PageSize: 1}
	response, _ := granaryv1.NewDeadLetterServiceClient(o.Conns[0]).List(ctx, request)
	if len(response.GetDeadLetters()) > 0 {
		r.Calls.DeadLetters = request.Kind + "/" + request.Prefix
	}
	return nil
}

// Queue publishes to a temporary topic and consumes it.
func Queue(o queue.Options) Workload { return messages{o} }

type messages struct{ options queue.Options }

func (messages) Prepare(context.Context, Options) error { return nil }

func (m messages) Send(ctx context.Context, o Options, r *report.Result) (err error) {
	m.options.Options, m.options.GiveUp = o.Options, max(o.Timeout, time.Minute)
	start := time.Now()
	r.Queue, err = queue.Run(ctx, m.options, o.Sending, o.Verifying)
	if err == nil {
		r.Load = &driver.Report{Started: start, Sent: uint64(r.Queue.Published), Acknowledged: uint64(r.Queue.Acked)}
	}
	return err
}

// Verify has nothing left to do, because the consumers check each delivery.
func (messages) Verify(context.Context, Options, *report.Result) error { return nil }
