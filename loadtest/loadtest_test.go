package loadtest

import (
	"context"
	"errors"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/granary-dev/granary/loadtest/appload"
	"github.com/granary-dev/granary/loadtest/crowd"
	"github.com/granary-dev/granary/loadtest/driver"
	"github.com/granary-dev/granary/loadtest/ledger"
	"github.com/granary-dev/granary/loadtest/measurements"
	"github.com/granary-dev/granary/loadtest/queue"
	"github.com/granary-dev/granary/loadtest/report"
)

// denying refuses every call.
type denying struct{ grpc.ClientConnInterface }

func (denying) Invoke(context.Context, string, any, any, ...grpc.CallOption) error {
	return status.Error(codes.PermissionDenied, "no role")
}

// scripted has three events, of which the cluster acknowledges two.
type scripted struct {
	send   func(Options)
	verify func(*report.Result)
}

func (scripted) Prepare(context.Context, Options) error { return nil }

func (s scripted) Send(ctx context.Context, o Options, r *report.Result) error {
	if s.send != nil {
		s.send(o)
	}
	r.Load = &driver.Report{Sent: 3, Acknowledged: 2, Refused: 1}
	return ctx.Err()
}

func (s scripted) Verify(ctx context.Context, _ Options, r *report.Result) error {
	if s.verify != nil {
		s.verify(r)
	}
	return ctx.Err()
}

// run cannot list the nodes, which must not end it.
func run(ctx context.Context, t *testing.T, w Workload, failIf string) (*report.Result, error) {
	t.Helper()
	threshold, err := report.ParseThreshold(failIf)
	if err != nil {
		t.Fatal(err)
	}
	o := Options{Thresholds: []report.Threshold{threshold}}
	o.Conns = []grpc.ClientConnInterface{denying{}}
	return Run(ctx, w, o)
}

func TestEachViolationFailsBeforeAThreshold(t *testing.T) {
	for name, verify := range map[string]func(*report.Result){
		"lost":            func(r *report.Result) { r.Ledger = &ledger.Report{Missing: 1} },
		"twice":           func(r *report.Result) { r.Ledger = &ledger.Report{Twice: 1, Grains: 1} },
		"wrong feature":   func(r *report.Result) { r.Features = &appload.Report{Values: 5, Wrong: 1} },
		"low recount":     func(r *report.Result) { r.Recount = &measurements.Recount{Measured: 1} },
		"high recount":    func(r *report.Result) { r.Recount = &measurements.Recount{Measured: 3} },
		"of a queue":      func(r *report.Result) { r.Queue = &queue.Report{Found: 1} },
		"of test clients": func(r *report.Result) { r.Probe = &crowd.Report{Found: 1, OK: 2, Grains: 1} },
	} {
		r, err := run(t.Context(), t, scripted{verify: verify}, "errors>0")
		f, ok := errors.AsType[*Failure](err)
		if !ok || f.Threshold || !strings.HasPrefix(f.Problem, "verification failed") || r.Outcome().Verified != "" {
			t.Errorf("%s: got %v", name, err)
		}
	}
	_, err := run(t.Context(), t, scripted{}, "errors>0")
	if f, ok := errors.AsType[*Failure](err); !ok || !f.Threshold {
		t.Errorf("without a violation: got %v", err)
	}
	if _, err := run(t.Context(), t, scripted{}, "errors>1"); err != nil {
		t.Errorf("within the threshold: got %v", err)
	}
}

func TestInterruptedLoadIsVerifiedAndPassesNoThreshold(t *testing.T) {
	ctx, signal := context.WithCancel(t.Context())
	w := scripted{func(Options) { signal() }, func(r *report.Result) { r.Ledger = &ledger.Report{} }}
	r, err := run(ctx, t, w, "errors>1")
	if err == nil || !strings.Contains(err.Error(), "only part of the run") || r.Ledger == nil {
		t.Errorf("got %v with %+v", err, r)
	}
}

func TestSignalEndsVerification(t *testing.T) {
	ctx, signal := context.WithCancel(t.Context())
	r, err := run(ctx, t, scripted{verify: func(*report.Result) { signal() }}, "errors>1")
	if !errors.Is(err, context.Canceled) || len(r.Checks) != 1 {
		t.Errorf("got %v with %+v", err, r)
	}
}

func TestDenialEndsTheRun(t *testing.T) {
	w := scripted{send: func(o Options) { _ = o.Conns[0].Invoke(t.Context(), "", nil, nil) }}
	if r, err := run(t.Context(), t, w, "errors>1"); r != nil || !isDenial(err) {
		t.Errorf("got %v with %+v", err, r)
	}
}
