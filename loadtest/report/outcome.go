package report

import (
	"fmt"
	"slices"
)

// Outcome is what the verification of any workload found. Violation and Verified are both empty if nothing was checked.
type Outcome struct {
	// Violation sums up what is wrong, and Findings describe the first cases.
	Violation string
	Findings  []string
	// Verified is the guarantee that held.
	Verified string
}

// Outcome returns that of the result's verification.
func (r *Result) Outcome() (o Outcome) {
	switch l := r.Ledger; {
	case l != nil && !l.OK():
		return violated(l.Findings, "%d missing, %d duplicated", l.Missing+l.PassedMissing, l.Twice+l.PassedTwice)
	case l != nil && l.Grains > 0:
		o.Verified = "no events lost or duplicated"
	case l != nil:
		o.Verified = "no events lost or duplicated; counts and sums match"
	case r.Features != nil && r.Features.Wrong > 0:
		return violated(r.Features.Findings, "%d of %d values wrong", r.Features.Wrong, r.Features.Values)
	case r.Features != nil && r.Features.Values > 0:
		o.Verified = "the features match the acknowledged events"
	case r.Recount != nil:
		if wrong := r.Recount.Wrong(r.Load.Acknowledged, r.Load.Unknown); wrong != "" {
			return violated(nil, "%s", wrong)
		}
		o.Verified = "the recount matches the acknowledged events"
	case r.Queue != nil && r.Queue.Found > 0:
		return violations(r.Queue.Found, r.Queue.Violations)
	case r.Probe != nil && r.Probe.Found > 0:
		return violations(r.Probe.Found, r.Probe.Violations)
	case r.Probe != nil && r.Probe.OK > 0 && r.Probe.Grains > 0:
		o.Verified = "no events or sends lost, duplicated or reordered; totals match"
	}
	return o
}

func violated(findings []string, format string, args ...any) Outcome {
	return Outcome{Violation: "verification failed: " + english.Sprintf(format, args...), Findings: findings}
}

func violations(found int, first []string) Outcome {
	if found > len(first) {
		first = append(slices.Clone(first), fmt.Sprintf("… and %d more", found-len(first)))
	}
	return violated(first, "violations: %d", found)
}
