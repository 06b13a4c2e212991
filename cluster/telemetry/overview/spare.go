package overview

import "slices"

// NeedsVote reports whether stopping a node would cost a shard or the meta group its quorum, where waiting can prevent
// that. Another node's vote counts if it is up, has caught up and is staying.
func (v *View) NeedsVote(node uint64, staying func(node uint64) bool) bool {
	up := v.up()
	isUp := func(r Replica) bool { return up[r.Node] }
	isOther := func(r Replica) bool { return r.Node != node }
	remains := func(r Replica) bool { return isOther(r) && isUp(r) && staying(r.Node) && !r.Waits && r.Lag <= MaxLag }
	needs := func(s Shard) bool {
		votes := slices.ContainsFunc(s.Replicas, func(r Replica) bool { return r.Node == node && r.Role == Voter })
		hasQuorum := spareVotes(&s, isUp) >= 0
		replaceable := spareVotes(&s, isOther) >= 0
		return votes && hasQuorum && replaceable && spareVotes(&s, remains) < 0
	}
	return slices.ContainsFunc(v.Shards, needs) || needs(Shard{Replicas: v.MetaReplicas})
}
