package placement

import (
	"fmt"
	"slices"
	"time"
)

// lead chooses the preferred leaders: first for shards whose preferred leader is gone or ails, then so that the live nodes lead
// numbers of shards that differ by at most one. A node that is drained leads each shard until its replicas are to move.
func (p *planner) lead() {
	var homeless []int
	for i, s := range p.shards {
		if s.preferred == 0 || !p.mayLead(s, s.preferred) {
			homeless = append(homeless, i)
			continue
		}
		n := p.node(s.preferred)
		n.leads++
		n.led = append(n.led, i)
	}
	for _, i := range homeless {
		s := p.shards[i]
		if p.leadsOn(s) {
			continue
		}
		var best *plannedNode
		for _, r := range s.replicas {
			n := p.node(r.Node)
			if !r.Voter || !n.target || p.outranked(s, n) {
				continue
			}
			if best == nil || n.leads < best.leads || n.leads == best.leads && n.ID == s.leader {
				best = n
			}
		}
		switch {
		case best != nil:
			p.giveLead(i, best, p.lostLeader(s))
		case s.preferred != 0 && !voter(s.replicas, s.preferred):
			s.explain("%s; no voter is responding, so any voter may lead", p.lostLeader(s))
			s.preferred = 0
		}
	}
	if !p.relocates() {
		return // more replicas are to move, and leaders would be given to nodes that are soon not the best
	}
	for p.transfers > 0 && p.shift() {
	}
}

// leadsOn tells whether the preferred leader of a shard, which is drained, can lead until its replica is to move. Where nobody has room for
// that, there is nothing to wait for.
func (p *planner) leadsOn(s *plannedShard) bool {
	return s.preferred == s.leader && voter(s.replicas, s.leader) && p.node(s.leader).Draining() &&
		p.v.node(s.leader).Ails == "" && !p.outranked(s, p.node(s.leader)) && len(p.candidates(s)) > 0
}

// outranked reports whether a shard has a healthy voter that the operator prefers to n as its leader.
func (p *planner) outranked(s *plannedShard, n *plannedNode) bool {
	return slices.ContainsFunc(s.replicas, func(r Replica) bool {
		other := p.node(r.Node)
		return r.Voter && other.target && other.leaderRank < n.leaderRank
	})
}

// leaders returns the targets that share the load: those that are preferred, or lead a shard anyway.
func (p *planner) leaders() []*plannedNode {
	return slices.DeleteFunc(slices.Clone(p.targets), func(n *plannedNode) bool {
		return n.leaderRank != RankPreferred && n.leads == 0
	})
}

// mayLead tells whether a node may stay the preferred leader of a shard.
func (p *planner) mayLead(s *plannedShard, node uint64) bool {
	n := p.node(node)
	v := p.v.node(node)
	return n.Member() && !n.Draining() && voter(s.replicas, node) && v.Ails == "" && !p.outranked(s, n) &&
		(v.Liveness != Dead || p.v.For(node) < p.cfg.LeaderGrace)
}

func (p *planner) lostLeader(s *plannedShard) string {
	switch {
	case s.preferred == 0:
		return "it had no preferred leader"
	case !voter(s.replicas, s.preferred):
		return "its preferred leader is no longer a voter"
	}
	n := p.node(s.preferred)
	if !n.Member() {
		return "its preferred leader, " + n.Label() + ", left the cluster"
	}
	if n.Draining() {
		return "its preferred leader, " + n.Label() + ", is draining"
	}
	if why := p.v.node(n.ID).Ails; why != "" {
		return "its preferred leader, " + n.Label() + ", is unfit to lead: " + why
	}
	if n.Cordoned {
		return "its preferred leader, " + n.Label() + ", is cordoned"
	}
	if p.outranked(s, n) {
		return "its preferred leader, " + n.Label() + ", is outside the preferred zones"
	}
	return "its preferred leader, " + n.Label() + ", has been down for " + p.v.For(n.ID).Round(time.Second).String()
}

func voter(rs []Replica, node uint64) bool {
	for _, r := range rs {
		if r.Node == node {
			return r.Voter
		}
	}
	return false
}

func (p *planner) giveLead(i int, to *plannedNode, why string) {
	s := p.shards[i]
	s.explain("%s; %s becomes the preferred leader", why, to.Label())
	s.preferred = to.ID
	to.leads++
	to.led = append(to.led, i)
	to.edges = nil
}

// edge says that a node could give a shard to another one.
type edge struct {
	to    uint64
	shard int
}

// shift moves leaderships along the shortest chain of nodes that ends at one which leads at least two fewer than the node
// at its beginning: each node of the chain gives a shard to the next. Where no such chain is left, no choice of leaders is
// more equal.
func (p *planner) shift() bool {
	least := -1
	for _, n := range p.targets {
		if least < 0 || n.leads < least {
			least = n.leads
		}
	}
	for tried := map[uint64]bool{}; ; {
		var from *plannedNode
		for _, n := range p.targets {
			if !tried[n.ID] && n.leads >= least+2 && (from == nil || n.leads > from.leads) {
				from = n
			}
		}
		if from == nil {
			return false
		}
		tried[from.ID] = true
		if p.chain(from) {
			return true
		}
	}
}

// chain shifts leaderships from a node to that with the fewest of those that can be reached, if it has few enough.
func (p *planner) chain(from *plannedNode) bool {
	before, given := make([]uint64, len(p.nodes)+1), make([]int, len(p.nodes)+1) // by node: how it was reached
	before[from.ID] = from.ID
	end := from
	for queue := []uint64{from.ID}; len(queue) > 0; queue = queue[1:] {
		n := p.node(queue[0])
		if n.leads < end.leads {
			end = n
		}
		for _, e := range p.edges(n) {
			if before[e.to] == 0 {
				before[e.to], given[e.to] = n.ID, e.shard
				queue = append(queue, e.to)
			}
		}
	}
	if end.leads > from.leads-2 {
		return false
	}
	var path []uint64
	for at := end.ID; at != from.ID; at = before[at] {
		path = append(path, at)
	}
	if len(path) > p.transfers && p.transfers < p.cfg.MaxTransfers {
		return false // the next plan has room for it
	}
	why := fmt.Sprintf("%s leads %s while %s leads %d", from.Label(), counted(from.leads, "shard"), end.Label(),
		end.leads)
	for _, at := range path {
		p.pass(given[at], p.node(before[at]), p.node(at), why)
	}
	return true
}

// edges are the nodes that a node could give a shard to, and which: rather one that the other leads anyway.
func (p *planner) edges(from *plannedNode) []edge {
	if from.edges != nil {
		return from.edges
	}
	from.edges = make([]edge, 0, len(p.targets))
	at := make([]int, len(p.nodes)+1) // place of a node's edge, from 1
	for _, i := range from.led {
		s := p.shards[i]
		for _, r := range s.replicas {
			n := p.node(r.Node)
			switch {
			case !r.Voter || !n.target || n == from || n.leaderRank != from.leaderRank:
			case at[n.ID] == 0:
				from.edges = append(from.edges, edge{n.ID, i})
				at[n.ID] = len(from.edges)
			case s.leader == n.ID && p.shards[from.edges[at[n.ID]-1].shard].leader != n.ID:
				from.edges[at[n.ID]-1].shard = i
			}
		}
	}
	return from.edges
}

// pass gives a shard from one node to the next of a chain.
func (p *planner) pass(i int, from, to *plannedNode, why string) {
	from.led = slices.DeleteFunc(from.led, func(at int) bool { return at == i })
	from.leads--
	from.edges = nil
	p.transfers--
	p.giveLead(i, to, why)
}
