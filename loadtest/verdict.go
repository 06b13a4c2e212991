package loadtest

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/granary-dev/granary/loadtest/report"
)

// Failure is why a run did not pass.
type Failure struct {
	// Problem says what is wrong, and Next what to do about it.
	Problem, Next string
	// Threshold is true if the run was correct, but missed a threshold.
	Threshold bool
	// Cause is the error of a request, if that is the reason. Problem then names the step.
	Cause error
}

func (f *Failure) Error() string { return f.Problem }

func (f *Failure) Unwrap() error { return f.Cause }

// Verdict returns a [Failure] if the verification found a violation, or if the run showed nothing. hint is the next
// step if nothing was acknowledged.
func Verdict(r *report.Result, hint string) error {
	violation := r.Outcome().Violation
	switch {
	case violation != "" && r.Queue != nil:
		return &Failure{Problem: violation, Next: "granary subscription ls --stream " + r.Queue.Topic}
	case violation != "":
		return &Failure{Problem: violation,
			Next: "stop the node, keep its data directory, and run: granary verify --data-dir DIR"}
	case r.Load.Acknowledged == 0 && (r.Load.Sent > 0 || r.Probe != nil):
		return &Failure{Problem: "nothing was acknowledged: " + cmp.Or(r.Load.FirstRefusal, "no answer"), Next: hint}
	case r.Features != nil && r.Features.Values == 0 && r.Load.Acknowledged > 0:
		return &Failure{Problem: "no feature could be verified", Next: "pass --ledger off to run without verification"}
	}
	return nil
}

func thresholdVerdict(r *report.Result) error {
	switch crossed := report.Crossed(r.Checks); {
	case len(crossed) > 0:
		return &Failure{Problem: "threshold crossed: " + strings.Join(crossed, ", "), Threshold: true}
	case len(r.Checks) > 0 && r.Interrupted:
		return &Failure{Problem: "interrupted, so the thresholds cover only part of the run", Next: "repeat the run"}
	}
	return nil
}

func capacityVerdict(c *report.Capacity) error {
	if c.Limit == report.LimitUnfinished {
		return &Failure{Problem: "interrupted before the search had finished", Next: "repeat the run"}
	}
	if c.Rate > 0 {
		return nil
	}
	last := c.Trials[len(c.Trials)-1]
	return &Failure{Problem: fmt.Sprintf("no rate passed; %v events/s %s", last.Offered, last.Outcome()),
		Next: "relax --fail-if, or check the cluster with: granary status", Threshold: true}
}
