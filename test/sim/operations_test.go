package sim

import (
	"testing"
	"time"

	"github.com/granary-dev/granary/cluster/placement"
	metav1 "github.com/granary-dev/granary/proto/granary/meta/v1"
)

// runOperation runs a script on a balanced cluster with the planner's defaults and no random faults.
func runOperation(t *testing.T, nodes, shards int, script func(*cluster)) {
	s := run{max(1, *seed), nodes}
	o := Options{Seed: s.seed, Nodes: nodes, Shards: shards, Catalog: binaries()[0], Faults: &Faults{},
		Timeline: *timeline}
	o.script = func(w *world) {
		w.healed, w.cluster.plans = true, placement.Config{}
		w.cluster.awaitBalance()
		script(w.cluster)
	}
	if err := Run(t, o).Problem(again(t.Name(), s)); err != nil {
		t.Fatal(err)
	}
}

// await looks ten times per second.
func (c *cluster) await(what string, limit time.Duration, done func() bool) {
	for end := c.now + limit; !c.over && !done(); c.until(c.now+100*time.Millisecond, never) {
		if c.now > end {
			c.fail("not within %v: %s", limit, what)
		}
	}
}

func (c *cluster) awaitBalance() {
	c.await("the cluster is balanced", 2*time.Minute, func() bool { return c.unsettled() == "" })
}

// request commits an operator's command through a node.
func (c *cluster) request(n *node, cmd *metav1.Command) {
	var result *metav1.Result
	n.propose(c.command(cmd), func(r *metav1.Result, _ error) { result = r })
	c.await("the command is done", proposePatience, func() bool {
		return result.GetOutcome() == metav1.Outcome_OUTCOME_DONE
	})
}

// countLed counts the shards whose leader has committed an entry of its term and matches.
func (c *cluster) countLed(matches func(*node) bool) (count int) {
	for s := range c.table().Shards() {
		if leader := c.holder(s.ID); leader != nil && matches(leader.node) {
			count++
		}
	}
	return count
}

func TestSlowMajorityElects(t *testing.T) {
	const shards = 16
	runOperation(t, 3, shards, func(c *cluster) {
		c.syncDelays = map[int]time.Duration{2: 2 * time.Second}
		c.nodes[1].bury()
		c.nodes[1] = nil
		c.await("every shard has a leader", 20*time.Second, func() bool {
			return c.countLed(func(*node) bool { return true }) == shards
		})
	})
}

func TestCordonDoesNotWaitForAStuckMove(t *testing.T) {
	runOperation(t, 4, 4, func(c *cluster) {
		metaLeader, _ := c.leader(placement.MetaShard)
		for s := range c.table().Shards() {
			for _, hanging := range c.nodes {
				if _, holds := s.Replica(hanging.self); !holds && hanging != metaLeader {
					c.cordonDuringMove(metaLeader, s, hanging)
					return
				}
			}
		}
		c.fail("no replica can move")
	})
}

// cordonDuringMove moves a follower to a node that is cut off, and then cordons the shard's leader.
func (c *cluster) cordonDuringMove(via *node, s *placement.Shard, hanging *node) {
	c.sever("hanging node", hanging.id, func(int) bool { return true }, time.Hour, time.Hour)
	set := &metav1.SetReplicas{Shard: s.ID, ExpectedVersion: s.Version, PreferredLeader: s.Preferred}
	target := &metav1.Replica{Node: hanging.self, Serial: s.NextSerial, Voter: true}
	for _, r := range s.Replicas {
		if r.Node != s.Preferred && target != nil {
			set.Replicas, target = append(set.Replicas, target), nil
			continue
		}
		set.Replicas = append(set.Replicas, &metav1.Replica{Node: r.Node, Serial: r.Serial, Voter: true})
	}
	c.request(via, &metav1.Command{What: &metav1.Command_SetReplicas{SetReplicas: set}})
	cordon := &metav1.CordonNode{Node: s.Preferred, Cordoned: true}
	c.request(via, &metav1.Command{What: &metav1.Command_CordonNode{CordonNode: cordon}})
	c.await("the cordoned node leads nothing", 30*time.Second, func() bool {
		return c.countLed(func(n *node) bool { return n.self != s.Preferred && n != hanging }) == c.o.Shards
	})
	c.mend()
	c.awaitBalance()
}

func TestReplacementIsCopiedToOnce(t *testing.T) {
	runOperation(t, 4, 8, func(c *cluster) {
		lost, images := c.nodes[3], c.report.Images
		held := 0
		for s := range c.table().Shards() {
			if _, holds := s.Replica(lost.self); holds {
				held++
			}
		}
		c.empty(lost)
		c.awaitBalance()
		if copied := c.report.Images - images; copied != held+1 { // with the meta group
			c.fail("%d Raft snapshots were sent to replace %d replicas and one of the meta group", copied, held)
		}
	})
}
