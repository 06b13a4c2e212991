package decisionmetrics

import (
	"fmt"

	"github.com/granary-dev/granary/internal/base/problem"
)

// The share of degraded decisions is judged in periods of periodChecks. A failover touches at most two of them.
const (
	periodChecks   = 10
	lastingPeriods = 3
	maxShare       = 0.05
	// idlePeriods without a decision end the problem.
	idlePeriods = 30
)

const degradedCondition = "decisions_degraded"

// degradedShare follows the decisions of one scope.
type degradedShare struct {
	// all and degraded count those of the current period.
	all, degraded uint64
	// raised counts the latest periods with decisions that were above maxShare, and idle those without any since.
	raised, idle int
}

// CheckDegraded reports each app whose decisions on this node have been degraded for long. It runs every second.
func (c *Counter) CheckDegraded(board *problem.Board) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.checks++
	if c.checks%periodChecks != 0 {
		return
	}
	for app, s := range c.shares {
		switch {
		case s.all == 0:
			s.idle++
		case float64(s.degraded) > maxShare*float64(s.all):
			s.raised, s.idle = s.raised+1, 0
		default:
			s.raised = 0
		}
		if s.raised == 0 || s.idle >= idlePeriods {
			board.Clear(degradedCondition, app)
			delete(c.shares, app)
		} else if s.raised >= lastingPeriods && s.all > 0 {
			board.Set(s.problem(app))
		}
		s.all, s.degraded = 0, 0
	}
}

func (s *degradedShare) problem(app string) problem.Problem {
	subject := "the app " + app
	if app == "" {
		subject = "the fraud kinds"
	}
	return problem.Problem{Condition: degradedCondition, Subject: app,
		Message: fmt.Sprintf("%d of the last %d decisions of %s on this node were degraded: they used old or missing "+
			"features, lists or models", s.degraded, s.all, subject),
		Remedy: "look for unavailable shards, bad links or overload; each decision names what it could not read"}
}

func (c *Counter) countShare(d decision) {
	s := c.shares[string(d.app)]
	if s == nil {
		s = &degradedShare{}
		if c.shares == nil {
			c.shares = map[string]*degradedShare{}
		}
		c.shares[string(d.app)] = s
	}
	s.all++
	if d.degraded {
		s.degraded++
	}
}
