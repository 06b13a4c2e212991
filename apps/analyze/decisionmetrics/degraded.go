package decisionmetrics

import (
	"fmt"
	"strings"

	"github.com/granary-dev/granary/internal/problem"
)

// A share is judged in periods of periodChecks. A failover touches at most two of them.
const (
	periodChecks   = 10
	lastingPeriods = 3
	maxShare       = 0.05
	// idlePeriods without a decision end the problem.
	idlePeriods = 30
)

const degradedCondition = "decisions_degraded"

// share follows the faulty ones among the decisions or lists of one scope.
type share struct {
	// all and faulty count those of the current period.
	all, faulty uint64
	// raised counts the latest periods with any that were above the limit, and idle those without any since.
	raised, idle int
	// unavailable is the cause of the latest degraded decision.
	unavailable []byte
}

func (s *share) add(faulty bool) {
	s.all++
	if faulty {
		s.faulty++
	}
}

// judge counts the current period as idle, raised or neither.
func (s *share) judge(limit float64) {
	switch {
	case s.all == 0:
		s.idle++
	case float64(s.faulty) > limit*float64(s.all):
		s.raised, s.idle = s.raised+1, 0
	default:
		s.raised, s.idle = 0, 0
	}
}

func (s *share) isOver() bool { return s.raised == 0 || s.idle >= idlePeriods }

func (s *share) isLasting() bool { return s.raised >= lastingPeriods && s.all > 0 }

// CheckDegraded reports each app whose decisions on this node have been degraded for long. It runs every second.
func (c *Counter) CheckDegraded(board *problem.Board) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.checks++
	if c.checks%periodChecks != 0 {
		return
	}
	for app, s := range c.shares {
		s.judge(maxShare)
		if s.isOver() {
			board.Clear(degradedCondition, app)
			delete(c.shares, app)
		} else if s.isLasting() {
			board.Set(degradedProblem(app, s))
		}
		s.all, s.faulty = 0, 0
	}
}

func degradedProblem(app string, s *share) problem.Problem {
	subject := "the app " + app
	if app == "" {
		subject = "the fraud kinds"
	}
	cause, remedy := explain(string(s.unavailable))
	return problem.Problem{Condition: degradedCondition, Subject: app,
		Message: fmt.Sprintf("%d of the last %d decisions of %s on this node were degraded: the latest %s",
			s.faulty, s.all, subject, cause),
		Remedy: remedy + "; each decision names its cause under unavailable"}
}

// explain describes an entry of a decision's list unavailable.
func explain(unavailable string) (cause, remedy string) {
	if name, ok := strings.CutPrefix(unavailable, "feed:"); ok {
		return "may have missed earlier events of the subscription " + name + ", or seen later ones",
			"look for a stuck or lagging feed in granary app show, and for wrong timestamps"
	}
	if name, ok := strings.CutPrefix(unavailable, "timer:"); ok {
		return "may have missed an event of the timer " + name + ", which was overdue",
			"wait for the end of the backlog, or see in granary app show what the timers wait for"
	}
	return "used old or missing features, lists or models", "look for unavailable shards, bad links or overload"
}

func (c *Counter) countShare(d decision) {
	s := c.shares[string(d.app)]
	if s == nil {
		s = &share{}
		if c.shares == nil {
			c.shares = map[string]*share{}
		}
		c.shares[string(d.app)] = s
	}
	s.add(d.degraded)
	if d.degraded {
		s.unavailable = append(s.unavailable[:0], d.unavailable...)
	}
}
