package overview

import (
	"fmt"
	"slices"
	"strings"

	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

const zoneMajority = "zone_majority"

// Zones returns the zones of the members, sorted.
func (v *View) Zones() []string {
	var zones []string
	for _, n := range v.Nodes {
		if n.Zone != "" {
			zones = append(zones, n.Zone)
		}
	}
	slices.Sort(zones)
	return slices.Compact(zones)
}

// lostWith returns how many shards would lose their quorum with a zone, and whether the meta group would. It leaves out
// what the loss of any single voter would cause too, which [Health.Survives] reports.
func (v *View) lostWith(zone string) (shards int, meta bool) {
	up, inside := v.up(), map[uint64]bool{}
	for _, n := range v.Nodes {
		inside[n.ID] = n.Zone == zone
	}
	placed := func(Replica) bool { return true }
	live := func(r Replica) bool { return up[r.Node] && !r.Waits }
	needsZone := func(s *Shard, counts func(Replica) bool) bool {
		remains := func(r Replica) bool { return counts(r) && !inside[r.Node] }
		return spareVotes(s, counts) > 0 && spareVotes(s, remains) < 0
	}
	lost := func(s *Shard) bool { return needsZone(s, placed) || needsZone(s, live) }
	for i := range v.Shards {
		shards += int(one(lost(&v.Shards[i])))
	}
	return shards, lost(&Shard{Replicas: v.MetaReplicas})
}

// withoutQuorum counts the shards that cannot commit, because too many of their voters are down.
func (v *View) withoutQuorum() (count int) {
	down := map[uint64]bool{}
	for _, n := range v.Nodes {
		down[n.ID] = n.Status == Down
	}
	placed := func(Replica) bool { return true }
	running := func(r Replica) bool { return !down[r.Node] }
	for i := range v.Shards {
		s := &v.Shards[i]
		count += int(one(spareVotes(s, placed) >= 0 && spareVotes(s, running) < 0))
	}
	return count
}

// quorumWarnings reports a lost quorum, or else the zones that put one at risk.
func (v *View) quorumWarnings() []*granaryv1.Warning {
	lost := v.withoutQuorum()
	if lost == 0 {
		return v.zoneWarnings()
	}
	return []*granaryv1.Warning{{Condition: "quorum_lost", NodeId: v.Self,
		Message: of(lost, len(v.Shards), "have", "has") + " no quorum among the nodes that this one can reach",
		Remedy:  "start or reconnect the nodes that are down; only if they are lost for good, see granary recover --help"}}
}

func (v *View) zoneWarnings() (all []*granaryv1.Warning) {
	for _, zone := range v.CriticalZones() {
		effect := "the meta group, which places replicas and announces leaders"
		if lost, _ := v.lostWith(zone); lost > 0 {
			effect = fmt.Sprintf("writes to %d of %s", lost, shards(len(v.Shards)))
		}
		remedy := "run equal numbers of nodes in three or more zones; granary node ls shows their zones"
		if len(v.crowdedZones(0)) == 0 {
			remedy = "start the nodes that are down, or wait until the replicas have moved; see granary plan"
		}
		all = append(all, &granaryv1.Warning{Condition: zoneMajority, NodeId: v.Self, Subject: zone,
			Message: fmt.Sprintf("the loss of zone %s would stop %s", zone, effect), Remedy: remedy})
	}
	return all
}

// CriticalZones returns the zones whose loss would cost a shard or the meta group its quorum.
func (v *View) CriticalZones() []string {
	return slices.DeleteFunc(v.Zones(), func(zone string) bool {
		lost, meta := v.lostWith(zone)
		return lost == 0 && !meta
	})
}

func (v *View) zoneNotice() string {
	critical := v.CriticalZones()
	if len(critical) == 0 {
		return ""
	}
	return "; does not survive the loss of zone " + strings.Join(critical, " or ")
}

// crowdedZones returns the zones of which one must hold a shard's quorum, however the replicas are placed. It does not
// count the given node, nor those that are down or draining.
func (v *View) crowdedZones(without uint64) (crowded []string) {
	nodes, inZone := 0, map[string]int{}
	for _, n := range v.Nodes {
		if n.ID != without && n.Drain == Stays && n.Status != Down {
			nodes++
			inZone[n.Zone]++
		}
	}
	voters := wanted(nodes, v.ReplicationFactor)
	minority := (voters - 1) / 2
	safeVoters := inZone[""] // a node without a zone fails alone
	for _, zone := range v.Zones() {
		safeVoters += min(inZone[zone], minority)
		if inZone[zone] > minority {
			crowded = append(crowded, zone)
		}
	}
	if safeVoters >= voters || v.ReplicationFactor == 1 {
		return nil
	}
	return crowded
}

// DrainWarnings returns the risks of running without a node.
func (v *View) DrainWarnings(node uint64) []*granaryv1.Warning {
	return slices.Concat(v.shrinkWarnings(node), v.crowdingWarnings(node), v.preferenceWarnings(node))
}

func (v *View) crowdingWarnings(node uint64) []*granaryv1.Warning {
	crowded := v.crowdedZones(node)
	if len(crowded) == 0 {
		return nil
	}
	return []*granaryv1.Warning{{Condition: zoneMajority, NodeId: node,
		Message: fmt.Sprintf("without node %d, the loss of zone %s can stop writes", node, strings.Join(crowded, " or ")),
		Remedy:  fmt.Sprintf("add a node in another zone, or run granary node drain id:%d --cancel", node)}}
}
