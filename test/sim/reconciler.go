package sim

import (
	"slices"
	"time"

	"github.com/granary-dev/granary/cluster/placement"
	"github.com/granary-dev/granary/cluster/placement/leadership"
	"github.com/granary-dev/granary/cluster/placement/reconciler"
	"github.com/granary-dev/granary/cluster/replication"
	"github.com/granary-dev/granary/cluster/replication/multiraft"
	"github.com/granary-dev/granary/cluster/replication/replica"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/persistence"
	metav1 "github.com/granary-dev/granary/proto/granary/meta/v1"
	peerv1 "github.com/granary-dev/granary/proto/granary/peer/v1"
)

// control is the state of a node's reconciler loop.
type control struct {
	reconciler            *reconciler.Reconciler
	health                leadership.Health
	liveness              map[uint64]placement.NodeView
	rebalancing, planning bool
}

func (n *node) reconcile() {
	c := n.world.cluster
	n.after(c.between(reconciler.Interval/2, reconciler.Interval), n.reconcile)
	if n.outcast() {
		return
	}
	if n.dir.Placement() == nil {
		n.birth()
		return
	}
	problem := ""
	if err := routing.Takes(n.store); err != nil {
		problem = err.Error()
	}
	n.health.Observe(c.clock(), problem)
	fx := n.reconciler.Step(reconciler.Input{Now: c.clock(), Replicas: n.replicas.Statuses(),
		Routes: n.replicas.Table(), Degraded: n.health.Degraded(), LeadsMeta: n.meta.Leading(),
		Rebalancing: n.rebalancing, Segments: n.archiver})
	c.storage.checkPromotions(n, fx.Inputs)
	c.checkRemovals(fx.Inputs)
	n.replicas.Deliver(fx.Inputs)
	if fx.EndSplit != nil {
		if c.diesBeforeItTells(n, n.dir.Placement().Parting().ID) {
			return
		}
		n.propose(c.command(fx.EndSplit), func(*metav1.Result, error) {})
	}
	if fx.Drained {
		n.depart()
	}
	for _, m := range fx.Evacuate {
		n.transfer(m)
	}
	if len(fx.Rebalance) > 0 {
		n.rebalance(fx.Rebalance)
	}
	if fx.Report != nil {
		n.report(fx.Report)
		if view := n.view(); fx.Plan && !n.planning {
			n.submitPlan(placement.Plan(view, c.plans))
		}
	}
}

// checkRemovals fails the run if a replica is deleted while an up-to-date leader has it in its configuration.
func (c *cluster) checkRemovals(inputs []replication.Event) {
	for _, e := range inputs {
		remove, ok := e.Input.(replica.Remove)
		if !ok {
			continue
		}
		if leader, _ := c.leader(e.Shard); leader != nil {
			st, _ := leader.host.Status(e.Shard)
			if st.Applied == st.Last && slices.Contains(multiraft.Members(st.Conf), remove.ID) {
				c.fail("s%d: replica %s is deleted while it is a member", e.Shard, name(remove.ID))
			}
		}
	}
}

// rebalance starts planned transfers after the time that their targets might take to prepare.
func (n *node) rebalance(moves []leadership.Move) {
	n.rebalancing = true
	n.after(n.world.between(time.Millisecond, 200*time.Millisecond), func() {
		n.rebalancing = false
		for _, m := range moves {
			if reconciler.StillDesired(n.dir, m) {
				n.transfer(m)
			}
		}
	})
}

func (n *node) transfer(m leadership.Move) {
	t := leadership.Begin(n.world.clock(), m, n.replicas.Get(m.Shard))
	if t == nil {
		return
	}
	n.world.trace("n%d s%d transfers leadership to %s", n.self, m.Shard, name(m.To))
	var poll func()
	poll = func() {
		leader, known := n.dir.Leader(m.Shard)
		inputs, finished := t.Step(n.world.clock(), known && leader != n.self)
		if n.toRaft(inputs...); !finished {
			n.after(leadership.PollInterval, poll)
		}
	}
	poll()
}

func (n *node) report(r *peerv1.ReportRequest) {
	leader, _ := n.dir.Leader(persistence.MetaShard)
	if leader == n.self {
		n.dir.Collect(n.self, r)
	} else if leader != 0 {
		n.datagram(leader, func(o *node) {
			if o.meta.Leading() {
				response := o.dir.Collect(n.self, r)
				o.datagram(n.self, func(*node) { n.dir.Merge(response) })
			}
		})
	}
}

// view returns the planner's input. Reachability from this node stands in for gossip.
func (n *node) view() placement.View {
	c, now, t := n.world.cluster, n.dir.Now(), n.dir.Placement()
	for m := range t.Members() {
		i, ok := c.on(m.ID)
		up := ok && c.nodes[i] != nil && c.nodes[i].alive && !c.cut[n.id][i] && !c.cut[i][n.id]
		switch seen, known := n.liveness[m.ID]; {
		case up && seen.Liveness != placement.Alive:
			n.liveness[m.ID] = placement.NodeView{Liveness: placement.Alive, Since: now}
		case !up && (!known || seen.Liveness == placement.Alive):
			n.liveness[m.ID] = placement.NodeView{Liveness: placement.Suspect, Since: now}
		case !up && now-seen.Since > suspectAfter.Microseconds():
			n.liveness[m.ID] = placement.NodeView{Liveness: placement.Dead, Since: seen.Since}
		}
	}
	return n.dir.PlannerInput(t, n.liveness)
}

// submitPlan proposes decisions in order until one fails.
func (n *node) submitPlan(plan []placement.Decision) {
	if n.planning = len(plan) > 0; !n.planning {
		return
	}
	n.world.trace("n%d plans for s%d: %s", n.self, plan[0].Set.GetShard(), plan[0].Why)
	n.propose(n.world.cluster.command(plan[0].Command(nil)), func(r *metav1.Result, err error) {
		if n.planning = false; err == nil && r.GetOutcome() == metav1.Outcome_OUTCOME_DONE {
			n.submitPlan(plan[1:])
		}
	})
}
