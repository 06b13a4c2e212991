package placement

import (
	"time"

	metav1 "github.com/granary-dev/granary/proto/granary/meta/v1"
)

// drainNode begins the drain of a node, ends it, or takes it back. The result's value is 1 if that changed anything.
func (s *State) drainNode(m *metav1.DrainNode, r *metav1.Result) {
	t := s.table
	n := t.Node(m.Node)
	r.Node, r.Outcome = m.Node, metav1.Outcome_OUTCOME_DONE
	switch {
	case n == nil:
		r.Outcome = metav1.Outcome_OUTCOME_UNKNOWN_NODE
	case !n.Member():
		r.Outcome, r.Value = metav1.Outcome_OUTCOME_NODE_REMOVED, n.ReplacedBy
	case n.Drain == metav1.Drain_DRAIN_OVER && m.To == metav1.Drain_DRAIN_UNSPECIFIED:
		r.Outcome = metav1.Outcome_OUTCOME_DRAINED
	case n.Drain == metav1.Drain_DRAIN_OVER, n.Drain == m.To && n.Draining(): // it is so
	case m.To == metav1.Drain_DRAIN_UNDER_WAY:
		left := t.staying(n.ID)
		switch {
		case left == 0:
			r.Outcome = metav1.Outcome_OUTCOME_LAST_NODE
		case left < t.Cluster.ReplicationFactor && !m.Force:
			r.Outcome, r.Value = metav1.Outcome_OUTCOME_NEEDED, uint64(left)
		}
	case !n.Draining(), m.To == metav1.Drain_DRAIN_OVER && t.wishes(n.ID):
		r.Outcome = metav1.Outcome_OUTCOME_NOT_DRAINING
	}
	if r.Outcome != metav1.Outcome_OUTCOME_DONE || n.Drain == m.To || n.Drain == metav1.Drain_DRAIN_OVER {
		return
	}
	c := *n
	c.Drain, r.Value = m.To, 1
	s.table = t.setNode(&c)
}

// staying is how many members would be left without a node and without those that are being drained.
func (t *Table) staying(without uint64) int {
	left := 0
	for n := range t.Members() {
		if n.ID != without && !n.Draining() {
			left++
		}
	}
	return left
}

// wishes tells whether a node is wished for a replica of a shard, or for a vote in the meta group: there every member learns.
func (t *Table) wishes(node uint64) bool {
	for s := range t.Groups() {
		if r, ok := s.Replica(node); ok && (s.ID != MetaShard || r.Voter) {
			return true
		}
	}
	return false
}

// leave takes nodes out that are drained: first it says that the drain is over, which no operator takes back any more, and
// then the node closes its doors and leaves by itself. For one that is dead, that is done here.
func (p *planner) leave() (ds []Decision) {
	for _, n := range p.nodes {
		switch {
		case !n.Member():
		case n.Drain == metav1.Drain_DRAIN_UNDER_WAY && p.empty(n.ID):
			ds = append(ds, Decision{Drain: &metav1.DrainNode{Node: n.ID, To: metav1.Drain_DRAIN_OVER},
				Why: n.Label() + ": drain complete, no replicas remain"})
		case n.Drain == metav1.Drain_DRAIN_OVER && p.v.node(n.ID).Liveness == Dead && p.v.For(n.ID) >= p.cfg.LeaderGrace:
			ds = append(ds, Decision{Remove: &metav1.RemoveNode{Node: n.ID, Drained: true},
				Why: n.Label() + ": drained, and down for " + p.v.For(n.ID).Round(time.Second).String()})
		}
	}
	return ds
}

// empty tells whether a node is known to hold nothing that the cluster needs: no group wishes it or has it in its
// configuration, but for the meta group, where it may learn. A report that is not as wished may be from before the node held anything.
func (p *planner) empty(node uint64) bool {
	if p.v.Table.wishes(node) || !p.meta.reported {
		return false
	}
	for _, s := range p.shards {
		if !s.reported || s.pending {
			return false
		}
		for _, held := range s.occupied {
			if held == node {
				return false
			}
		}
	}
	conf := p.v.Reports[MetaShard].Conf
	for _, list := range [][]uint64{conf.Voters, conf.VotersOutgoing} {
		for _, id := range list {
			if NodeOf(id) == node {
				return false
			}
		}
	}
	return true
}
