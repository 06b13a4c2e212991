package sim

import (
	"slices"
	"testing/synctest"
	"time"

	"github.com/granary-dev/granary/cluster/placement"
	metav1 "github.com/granary-dev/granary/proto/granary/meta/v1"
)

// A node is drained as it is in production: an operator wishes it, the planner moves away what the node holds and says when that is over,
// and the node leaves by itself. Its machine comes back with an empty disk, as another node.

// drain lets an operator take a node out. One is drained at a time here.
func (c *cluster) drain() {
	t, n := c.table(), c.nodes[c.machine()]
	if c.spoiled != nil || t == nil || n == nil || !n.alive || t.Member(n.self) == nil || draining(t) != nil {
		return
	}
	c.count("node drained")
	n.propose(c.command(&metav1.Command{What: &metav1.Command_DrainNode{DrainNode: &metav1.DrainNode{Node: n.self, To: metav1.Drain_DRAIN_UNDER_WAY}}}), func(*metav1.Result, error) {})
}

// draining is the member that is being drained, or is and has not left; nil: none.
func draining(t *placement.Table) *placement.Node {
	for n := range t.Members() {
		if n.Draining() {
			return n
		}
	}
	return nil
}

// unheardAfter is how long nobody takes a node's reports until it asks whether it is a member yet.
const unheardAfter = 10 * time.Second

// outcast tells whether this node was taken for dead and removed, could not hear of it, and has asked the others at last.
func (n *node) outcast() bool {
	t, now := n.world.cluster.table(), n.world.now
	if t == nil || t.Node(n.self) == nil || t.Node(n.self).Member() {
		return false
	}
	if n.gone == 0 {
		n.gone = now
	}
	if now-n.gone <= unheardAfter {
		return false
	}
	n.left()
	return true
}

// depart takes this node out of the cluster when it holds nothing more.
func (n *node) depart() {
	c := n.world.cluster
	n.propose(c.command(&metav1.Command{What: &metav1.Command_RemoveNode{RemoveNode: &metav1.RemoveNode{Node: n.self, Drained: true}}}), func(r *metav1.Result, err error) {
		if err == nil && (r.GetOutcome() == metav1.Outcome_OUTCOME_DONE || r.GetOutcome() == metav1.Outcome_OUTCOME_NODE_REMOVED) {
			n.left()
		}
	})
}

// left ends a node that is no member any more. Nobody may need what it held.
func (n *node) left() {
	c := n.world.cluster
	c.after(0, func() {
		if !n.alive || c.nodes[n.id] != n {
			return
		}
		for wish := range c.table().Groups() {
			if leader, _ := c.leader(wish.ID); leader != nil {
				if st, _ := leader.host.Status(wish.ID); slices.ContainsFunc(st.Conf.GetVoters(), func(id uint64) bool { return placement.NodeOf(id) == n.self }) {
					c.fail("n%d was drained and has left, and is a voter of %s", n.self, wish.Name())
				}
			}
		}
		c.count("drained node left")
		synctest.Wait()
		c.empty(n)
	})
}
