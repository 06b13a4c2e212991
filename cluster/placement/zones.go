package placement

import (
	"cmp"
	"slices"
)

// spreadGain is positive if moving a replica makes its group more even across zones, and negative if less even.
func (p *planner) spreadGain(rs []Replica, from, to *plannedNode) int {
	if from.zone == to.zone {
		return 0
	}
	return p.inZone(rs, from.zone) - p.inZone(rs, to.zone) - 1
}

// localSurplus is the number of replicas in the leader zones, minus a quorum.
func (p *planner) localSurplus(rs []Replica) int {
	local := 0
	for _, r := range rs {
		if p.node(r.Node).local {
			local++
		}
	}
	voters, _ := Rule(p.cfg.ReplicationFactor, p.usable)
	return local - (voters/2 + 1)
}

// spread evens out each shard across zones. As far as that allows, it also brings a quorum into the leader zones, so
// that a commit need not wait for another zone.
func (p *planner) spread() {
	for i, s := range p.shards {
		if !p.relocates() {
			return
		}
		if !s.free() {
			continue
		}
		if from, to := p.findSpread(s, s.replicas, p.candidates(s)); to != nil {
			s.explain("zone %q held %d replicas", from.Zone, p.inZone(s.replicas, from.zone))
			p.replace(i, from, to)
		} else if from, to := p.findLocal(s); to != nil {
			s.explain("the preferred zones for leaders held no quorum")
			p.replace(i, from, to)
		}
	}
}

func (p *planner) findSpread(s *plannedShard, rs []Replica, candidates []*plannedNode) (from, to *plannedNode) {
	return p.findMove(s, rs, candidates, func(from, to *plannedNode) bool { return p.spreadGain(rs, from, to) > 0 })
}

func (p *planner) findLocal(s *plannedShard) (from, to *plannedNode) {
	if p.localSurplus(s.replicas) >= 0 {
		return nil, nil
	}
	return p.findMove(s, s.replicas, p.candidates(s), func(from, to *plannedNode) bool {
		return !from.local && to.local && p.spreadGain(s.replicas, from, to) >= 0
	})
}

// findMove returns a useful move of one of the replicas, or nils. It moves a follower on a full node if it can.
func (p *planner) findMove(s *plannedShard, rs []Replica, candidates []*plannedNode,
	useful func(from, to *plannedNode) bool,
) (from, to *plannedNode) {
	sources := slices.Clone(rs)
	slices.SortStableFunc(sources, func(a, b Replica) int {
		return cmp.Or(p.rank(s, b.Node)-p.rank(s, a.Node), p.node(b.Node).load-p.node(a.Node).load)
	})
	for _, r := range sources {
		from = p.node(r.Node)
		for _, n := range candidates {
			if from.target && useful(from, n) && (to == nil || p.better(s, rs, n, to)) {
				to = n
			}
		}
		if to != nil {
			return from, to
		}
	}
	return nil, nil
}

// spreadMeta replaces one of the meta group's voters by a learner, if that makes them more even across zones.
func (p *planner) spreadMeta(voters, learners []Replica) (changed bool) {
	var candidates []*plannedNode
	for _, r := range learners {
		candidates = append(candidates, p.node(r.Node))
	}
	from, to := p.findSpread(p.meta, voters, candidates)
	if to == nil || p.meta.pending {
		return false
	}
	p.meta.explain("zone %q held %d votes; %s receives one", from.Zone, p.inZone(voters, from.zone), to.Label())
	promoted := learners[slices.Index(candidates, to)]
	promoted.Voter = true
	voters[slices.IndexFunc(voters, func(r Replica) bool { return r.Node == from.ID })] = promoted
	return true
}
