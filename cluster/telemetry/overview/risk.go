package overview

import (
	"fmt"

	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

const (
	lowFaultTolerance = "low_fault_tolerance"
	singleVoterRisk   = "each shard has one voter: a node's shards are unavailable while it is down, " +
		"and the loss of its disk can lose acknowledged events"
)

// replicaRoles describes the replicas of a shard on this many nodes.
func replicaRoles(nodes, factor int) string {
	replicas := wanted(nodes, factor)
	if replicas == 2 {
		return "1 voter and 1 learner"
	}
	return counted(replicas, "replica")
}

// worstLoss returns how many working shards would lose their quorum with the node that most of them need.
func (v *View) worstLoss() (worst int) {
	up := v.up()
	live := func(r Replica) bool { return up[r.Node] && !r.Waits }
	for _, n := range v.Nodes {
		remains := func(r Replica) bool { return live(r) && r.Node != n.ID }
		stopped := 0
		for i := range v.Shards {
			s := &v.Shards[i]
			stopped += int(one(spareVotes(s, live) >= 0 && spareVotes(s, remains) < 0))
		}
		worst = max(worst, stopped)
	}
	return worst
}

// singleVoterWarnings reports a cluster of two nodes, which looks replicated but cannot fail over.
func (v *View) singleVoterWarnings() []*granaryv1.Warning {
	if wanted(v.staying(), v.ReplicationFactor) != 2 {
		return nil
	}
	return []*granaryv1.Warning{{Condition: lowFaultTolerance, NodeId: v.Self,
		Message: "with 2 nodes, " + singleVoterRisk, Remedy: "add a third node; failover needs 3"}}
}

// shrinkWarnings says what a failure would cost once a drain has left fewer nodes than the replication factor.
func (v *View) shrinkWarnings(node uint64) []*granaryv1.Warning {
	left := 0
	for _, n := range v.Nodes {
		left += int(one(n.ID != node && n.Drain == Stays))
	}
	var risk string
	switch {
	case left >= v.ReplicationFactor:
		return nil
	case left == 1:
		risk = "nothing is replicated: the loss of the last node's disk loses all events since the last backup"
	case left == 2:
		risk = singleVoterRisk
	default:
		risk = "the fault tolerance is " + counted((wanted(left, v.ReplicationFactor)-1)/2, "node")
	}
	return []*granaryv1.Warning{{Condition: lowFaultTolerance, NodeId: node,
		Message: fmt.Sprintf("without node %d, %s", node, risk),
		Remedy:  fmt.Sprintf("add a node, or run granary node drain id:%d --cancel", node)}}
}
