package overview

import (
	"slices"

	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

const (
	// minRefusedCalls per second make a warning. The rate falls below it some seconds after the last refusal.
	minRefusedCalls = 0.1
	// minSealingDebt is flow.DebtLimit.
	minSealingDebt = 2
)

type condition struct {
	name, summary, message, remedy string
	holds                          func(*Load) bool
}

var conditions = []condition{
	{"overload", "overloaded", "is overloaded and refuses some calls",
		"look for a hot grain in granary top, lower the call rate, or add nodes",
		func(l *Load) bool { return l.RefusedCalls >= minRefusedCalls }},
	{"thrashing", "thrashing", "is thrashing: its active grains do not fit in memory",
		"raise memory_budget, or add nodes",
		func(l *Load) bool { return l.Thrashing }},
	{"sealing_debt", "behind with sealing", "is behind with sealing, so streams are rate limited",
		"add CPUs or nodes, or check the speed of the archive with granary storage status",
		func(l *Load) bool { return l.SealingDebt >= minSealingDebt }},
}

func (c condition) affects(n Node) bool { return n.Status == Up && n.Load != nil && c.holds(n.Load) }

// Warnings returns the nodes' lack of capacity and their problems. Neither degrades the cluster, or a rolling upgrade
// that waits for health would stop under load or for a failing webhook, although it risks no data.
func (v *View) Warnings() (all []*granaryv1.Warning) {
	for _, c := range conditions {
		for _, n := range v.Nodes {
			if c.affects(n) {
				all = append(all, &granaryv1.Warning{Condition: c.name, NodeId: n.ID,
					Message: n.called() + " " + c.message, Remedy: c.remedy})
			}
		}
	}
	if v.UpgradeHeld {
		all = append(all, v.holdWarning())
	}
	return slices.Concat(all, v.quorumWarnings(), v.singleVoterWarnings(), v.leaderWarnings(), v.idleWarnings(),
		v.problems())
}

func (v *View) holdWarning() *granaryv1.Warning {
	w := &granaryv1.Warning{Condition: "upgrade_held", NodeId: v.Self, Message: "the next upgrade is held",
		Remedy: "once every node runs the new binary and you need no rollback, run granary upgrade finalize"}
	if v.PendingUpgrade != "" {
		w.Message = "the upgrade is held; inactive: " + v.PendingUpgrade
	}
	return w
}

// warningNotices has no measurements, so that the sentence changes only when a condition does.
func (v *View) warningNotices() (text string) {
	for _, c := range conditions {
		count := 0
		for _, n := range v.Nodes {
			count += int(one(c.affects(n)))
		}
		if count > 0 {
			text += "; " + counted(count, "node") + " " + c.summary
		}
	}
	return text
}
