// Package loadtest is the load generator behind `granary load`. [Run] takes any [Workload] through the same steps: it
// prepares it, sends it once or searches for the capacity, verifies it, and judges the result. README.md lists the
// packages below.
//
// Invariant: a check shares no code with what it checks. Package judge imports nothing of the engine, and
// appload/bruteforce nothing of the windows that it recomputes.
package loadtest

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"strconv"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/granary-dev/granary/internal/retry"
	"github.com/granary-dev/granary/loadtest/driver"
	"github.com/granary-dev/granary/loadtest/report"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// Workload is a load and its verification.
type Workload interface {
	// Prepare checks or fills the cluster, once and before anything is measured.
	Prepare(context.Context, Options) error
	// Send runs the load until it or the context ends, and adds its measurements to the result. It leaves Load nil if
	// there is nothing to verify. A search calls it for each trial.
	Send(context.Context, Options, *report.Result) error
	// Verify reads the cluster back, and adds what it found to the result. An error means that it could not read.
	Verify(context.Context, Options, *report.Result) error
}

// Verification is how much of a run is read back.
type Verification int32

// The extents of a verification. The zero value is VerifyAll too.
const (
	VerifyAll Verification = iota + 1
	VerifySample
	VerifyNothing
)

// Options are common to all workloads.
type Options struct {
	driver.Options
	// Asks run beside the load, if their rate is above 0.
	Asks         driver.AskOptions
	Verification Verification
	Thresholds   []report.Threshold
	// FindCapacity repeats the load to find the highest rate that meets the thresholds, starting at Rate.
	FindCapacity bool
	// Timeout limits a request before or after the load.
	Timeout time.Duration
	// Settings go into the result.
	Settings map[string]string
	// Hint is the next step if nothing is acknowledged.
	Hint string

	// These report the progress. Each is required by the step that it belongs to.
	Sending   func(driver.Progress)
	Verifying func(done, total int)
	Tried     func(report.Trial)
}

// Run returns a result unless the load could not start. A result comes with an error if the run failed, and that error
// takes precedence over a threshold, so that lost events never pass for a slow run.
func Run(ctx context.Context, w Workload, o Options) (*report.Result, error) {
	if err := w.Prepare(ctx, o); err != nil {
		return nil, err
	}
	ctx, deny := context.WithCancelCause(ctx)
	defer deny(nil)
	s := sender{workload: w, conns: guard(o.Conns, deny)}
	send := s.measure
	if o.FindCapacity {
		send = s.search
	}
	r, sendErr := send(ctx, o)
	if cause := context.Cause(ctx); isDenial(cause) {
		return nil, cause
	}
	if r == nil {
		return nil, sendErr
	}
	// A signal ends the step that it interrupts. An interrupted load is still verified.
	if ctx.Err() != nil {
		ctx = context.WithoutCancel(ctx)
	}
	if errors.Is(sendErr, context.Canceled) {
		sendErr = nil
	}
	verifyErr := w.Verify(ctx, o, r)
	if verifyErr != nil {
		verifyErr = &Failure{Problem: "verifying events", Cause: verifyErr}
	}
	if o.FindCapacity {
		return r, cmp.Or(verifyErr, sendErr, Verdict(r, o.Hint), capacityVerdict(r.Capacity))
	}
	r.Check(o.Thresholds)
	return r, cmp.Or(verifyErr, sendErr, Verdict(r, o.Hint), thresholdVerdict(r))
}

// sender sends a workload over connections that end the run when access is denied. Other requests use those of the
// options, because a role that may publish need not see the nodes.
type sender struct {
	workload Workload
	conns    []grpc.ClientConnInterface
}

// measure runs the load once, with the asks beside it, and watches the nodes.
func (s sender) measure(ctx context.Context, o Options) (*report.Result, error) {
	r := &report.Result{Settings: o.Settings}
	stopWatching := report.WatchNodes(ctx, granaryv1.NewClusterServiceClient(o.Conns[0]))
	o.Conns, o.Asks.Conns, o.Asks.WarmUp = s.conns, s.conns, o.WarmUp
	var asker sync.WaitGroup
	asking, stopAsking := context.WithCancel(ctx)
	if o.Asks.Rate > 0 {
		asker.Go(func() { r.Asks, _ = driver.Ask(asking, o.Asks) }) // it fails only for invalid options
	}
	err := s.workload.Send(ctx, o, r)
	stopAsking()
	asker.Wait()
	r.Cluster, r.Interrupted = stopWatching(), ctx.Err() != nil
	if r.Load == nil {
		return nil, err
	}
	return r, err
}

// longestPause follows a failed trial, so that its backlog does not fail the next one.
const longestPause = 5 * time.Second

// search measures at several rates, and returns the best result.
func (s sender) search(ctx context.Context, o Options) (*report.Result, error) {
	var pause time.Duration
	trial := func(rate float64) (*report.Result, error) {
		if !retry.Sleep(ctx, pause) {
			return nil, ctx.Err()
		}
		o.Rate, o.Settings = rate, maps.Clone(o.Settings)
		o.Settings["rate"] = strconv.FormatFloat(rate, 'f', -1, 64)
		return s.measure(ctx, o)
	}
	return report.FindCapacity(o.Rate, o.Thresholds, trial, func(t report.Trial) {
		pause = 0
		if !t.Passed {
			pause = min(o.For, longestPause)
		}
		o.Tried(t)
	})
}
