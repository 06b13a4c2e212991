package overview

import (
	"fmt"
	"slices"
	"strings"

	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// WithoutSuccessor counts the shards that a node leads and that have no other healthy, uncordoned voter, neither now
// nor after their pending moves.
func (v *View) WithoutSuccessor(node uint64) (count int) {
	fit := map[uint64]bool{}
	for _, n := range v.Nodes {
		fit[n.ID] = n.ID != node && n.Status == Up && n.Ails == "" && n.Drain == Stays && !n.Cordoned
	}
	for _, s := range v.Shards {
		now := slices.ContainsFunc(s.Replicas, func(r Replica) bool { return r.Role == Voter && fit[r.Node] })
		soon := slices.ContainsFunc(s.Wish, func(w Wished) bool { return w.Role == Voter && fit[w.Node] })
		count += int(one(s.Leader == node && !now && !soon))
	}
	return count
}

// leaderWarnings names the cordoned nodes, so that none is forgotten, and the leaders outside the preferred zones.
func (v *View) leaderWarnings() (all []*granaryv1.Warning) {
	outside := 0
	for _, n := range v.Nodes {
		_, leaders := v.Holds(n.ID)
		if len(v.LeaderZones) > 0 && !slices.Contains(v.LeaderZones, n.Zone) {
			outside += leaders
		}
		if !n.Cordoned {
			continue
		}
		message := n.called() + " is cordoned"
		if leaders > 0 {
			message += ", but still leads " + shards(leaders)
		}
		all = append(all, &granaryv1.Warning{Condition: "node_cordoned", NodeId: n.ID, Message: message,
			Remedy: fmt.Sprintf("when it may lead again, run granary node uncordon id:%d", n.ID)})
	}
	if outside > 0 {
		all = append(all, &granaryv1.Warning{Condition: "leaders_outside_zones", NodeId: v.Self,
			Message: fmt.Sprintf("%s led outside the preferred zones (%s)", of(outside, len(v.Shards), "are", "is"),
				strings.Join(v.LeaderZones, ", ")),
			Remedy: "if this lasts, add, repair or uncordon nodes there, or choose others with granary node prefer-zones"})
	}
	return all
}

// preferenceWarnings warns if the preferred zones would be empty without a node.
func (v *View) preferenceWarnings(without uint64) []*granaryv1.Warning {
	remains := func(n Node) bool {
		return n.ID != without && n.Drain == Stays && slices.Contains(v.LeaderZones, n.Zone)
	}
	if len(v.LeaderZones) == 0 || slices.ContainsFunc(v.Nodes, remains) {
		return nil
	}
	return []*granaryv1.Warning{{Condition: "leaders_outside_zones", NodeId: without,
		Message: fmt.Sprintf("without node %d, no node is in a preferred zone", without),
		Remedy:  "add a node there, or choose other zones with granary node prefer-zones"}}
}

func (v *View) cordonNotice() string {
	count := 0
	for _, n := range v.Nodes {
		count += int(one(n.Cordoned))
	}
	if count == 0 {
		return ""
	}
	return "; " + counted(count, "node") + " cordoned"
}

// idleNodes returns how many of the nodes that should lead cannot get a shard, because there are too few.
func (v *View) idleNodes() int {
	if len(v.Shards) == 0 || v.staying() == 2 && v.ReplicationFactor > 1 { // the second node is only a learner
		return 0
	}
	leaders := 0
	for _, n := range v.Nodes {
		preferred := len(v.LeaderZones) == 0 || slices.Contains(v.LeaderZones, n.Zone)
		leaders += int(one(preferred && n.Status != Down && n.Drain == Stays && !n.Cordoned))
	}
	return max(0, leaders-len(v.Shards))
}

func idleText(idle int) string {
	return counted(idle, "node") + " " + which(idle, "have", "has") + " no shard to lead"
}

func (v *View) idleWarnings() []*granaryv1.Warning {
	idle := v.idleNodes()
	if idle == 0 {
		return nil
	}
	return []*granaryv1.Warning{{Condition: "too_few_shards", NodeId: v.Self,
		Message: idleText(idle) + ", because the cluster has only " + shards(len(v.Shards)),
		Remedy:  fmt.Sprintf("run granary shard split --to %d", len(v.Shards)+idle)}}
}

func (v *View) idleNotice() string {
	idle := v.idleNodes()
	if idle == 0 {
		return ""
	}
	return "; " + idleText(idle)
}
