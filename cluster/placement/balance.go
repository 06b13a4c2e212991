package placement

import "slices"

// free tells whether a shard may be moved without need.
func (s *plannedShard) free() bool {
	return s.reported && !s.pending && !s.moved && !s.held && !s.deferred
}

// balance moves replicas from the nodes that hold most to those that hold least.
func (p *planner) balance() {
	order := slices.Clone(p.targets)
	failed := make([]bool, len(p.nodes)*len(p.nodes))
	share := p.share()
	for p.relocates() && p.relieve(order, failed, share) {
	}
}

// share is what a node may hold before anything is taken from it to balance. While replicas are still to leave other nodes, that is as many
// as it will hold in the end: those go to the nodes that hold least, and what was taken from this one would have to come back.
func (p *planner) share() int {
	all, leave := 0, 0
	for _, n := range p.nodes {
		all += n.load
		if !n.usable {
			leave += n.load
		}
	}
	if leave == 0 || len(p.targets) == 0 {
		return 0
	}
	return (all + len(p.targets) - 1) / len(p.targets)
}

// relieve finds one move that makes the numbers of replicas more equal. failed are pairs of nodes between which nothing can
// be moved; nothing can later in the plan either, for a shard is moved once. Nothing is taken from a node that holds no more than share.
func (p *planner) relieve(order []*plannedNode, failed []bool, share int) bool {
	slices.SortFunc(order, func(a, b *plannedNode) int {
		if a.load != b.load {
			return b.load - a.load
		}
		return int(int64(a.ID) - int64(b.ID))
	})
	for _, from := range order {
		if from.load <= share {
			break
		}
		for _, to := range slices.Backward(order) {
			if from.load-to.load < 2 {
				break
			}
			pair := int(from.ID-1)*len(p.nodes) + int(to.ID-1)
			if failed[pair] {
				continue
			}
			if i := p.movable(from, to); i < 0 {
				failed[pair] = true
			} else {
				p.shards[i].explain("%s holds %s while %s holds %d", from.Label(), counted(from.load, "replica"),
					to.Label(), to.load)
				p.replace(i, from, to)
				return true
			}
		}
	}
	return false
}

// movable is a shard with a replica that can go from one node to another, rather one that the node does not lead; -1 if
// there is none.
func (p *planner) movable(from, to *plannedNode) int {
	found := -1
	for _, i := range from.holds {
		s := p.shards[i]
		if !s.free() || !s.room(to.ID) || !p.fits(to, s) {
			continue
		}
		if p.spreadGain(s.replicas, from, to) < 0 || from.local && !to.local && p.localSurplus(s.replicas) <= 0 {
			continue
		}
		if s.leader != from.ID && s.preferred != from.ID {
			return i
		}
		if found < 0 {
			found = i
		}
	}
	return found
}
