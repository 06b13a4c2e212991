package placement

import (
	"slices"

	metav1 "github.com/granary-dev/granary/proto/granary/meta/v1"
)

// LeaderRank is the operator's preference for a node as a leader. Among the healthy voters of a group, one with the
// lowest rank leads. A healthy voter of any rank is preferred to a degraded one.
type LeaderRank int

// Ranks, from best to worst.
const (
	// RankPreferred is that of the nodes in [Table.LeaderZones], or of all nodes if there are no such zones.
	RankPreferred LeaderRank = iota
	RankOtherZone
	RankCordoned
)

// LeaderRank returns the rank of a node. One that the table does not know yet has the worst.
func (t *Table) LeaderRank(node uint64) LeaderRank {
	switch n := t.Node(node); {
	case n == nil || n.Cordoned:
		return RankCordoned
	case !t.inLeaderZone(n):
		return RankOtherZone
	}
	return RankPreferred
}

func (t *Table) inLeaderZone(n *Node) bool {
	return len(t.LeaderZones) == 0 || slices.Contains(t.LeaderZones, n.Zone)
}

// Yield returns a voter of a better rank that should take over from the leader, or 0. It is for the leaders that the
// planner has not chosen: that of the meta group, one that was elected while the preferred leader is away, and one
// whose shard is moving, which can take minutes. The next leader continues the move.
func Yield(t *Table, desired *Shard, g Group, healthy func(node uint64) bool) uint64 {
	self := NodeOf(g.Self)
	if g.Pending || len(g.Conf.GetVotersOutgoing()) > 0 || self == desired.Preferred && Agrees(desired, g.Conf) {
		return 0
	}
	for rank := range t.LeaderRank(self) {
		candidates := slices.DeleteFunc(slices.Sorted(slices.Values(g.Conf.GetVoters())), func(id uint64) bool {
			node := NodeOf(id)
			return t.LeaderRank(node) != rank || t.Node(node).Draining() || !g.caughtUp(id) || !healthy(node)
		})
		if i := slices.IndexFunc(candidates, func(id uint64) bool { return NodeOf(id) == desired.Preferred }); i >= 0 {
			return candidates[i]
		}
		if len(candidates) > 0 {
			return candidates[desired.ID%uint64(len(candidates))]
		}
	}
	return 0
}

func (s *State) cordonNode(m *metav1.CordonNode, r *metav1.Result) {
	n := s.table.Node(m.GetNode())
	r.Node, r.Outcome = m.GetNode(), metav1.Outcome_OUTCOME_DONE
	switch {
	case n == nil:
		r.Outcome = metav1.Outcome_OUTCOME_UNKNOWN_NODE
	case !n.Member():
		r.Outcome = metav1.Outcome_OUTCOME_NODE_REMOVED
	case n.Cordoned != m.GetCordoned():
		changed := *n
		changed.Cordoned = m.GetCordoned()
		s.table, r.Value = s.table.setNode(&changed), 1
	}
}

func (s *State) setLeaderZones(m *metav1.SetLeaderZones, r *metav1.Result) {
	if slices.ContainsFunc(m.GetZones(), func(zone string) bool { return !nameValid(zone) }) {
		r.Outcome = metav1.Outcome_OUTCOME_INVALID
		return
	}
	t := *s.table
	t.Version++
	t.LeaderZones = slices.Clone(m.GetZones())
	s.table, r.Outcome = &t, metav1.Outcome_OUTCOME_DONE
}
