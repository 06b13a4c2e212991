package placement

import (
	"slices"
	"time"
)

// planMeta places the meta group: every member holds a replica, so that every node can read the table.
func (p *planner) planMeta() {
	s := p.meta
	if !s.reported {
		return
	}
	factor := 3
	if p.cfg.ReplicationFactor >= 5 {
		factor = 5
	}
	kept, learners, spare := p.sort(s)
	var fresh []*plannedNode
	for _, n := range p.nodes {
		if !n.learns || !s.room(n.ID) {
			continue
		}
		fresh = append(fresh, n)
		learners = append(learners, Replica{Node: n.ID, Serial: s.serial})
		s.serial++
	}
	ruled, _ := Rule(factor, p.usable)
	want := max(ruled, min(odd(s.voters), odd(p.members)))
	promotable := slices.DeleteFunc(slices.Clone(learners), func(r Replica) bool { return !p.node(r.Node).target })
	for want > 1 && len(kept)+len(promotable)+len(spare) < want {
		want = odd(want - 1)
	}
	next := slices.Clone(kept[:min(len(kept), want)])
	for len(next) < want && len(promotable) > 0 {
		best := 0
		for j, r := range promotable {
			if p.inZone(next, p.node(r.Node).zone) < p.inZone(next, p.node(promotable[best].Node).zone) {
				best = j
			}
		}
		r := promotable[best]
		r.Voter = true
		next = append(next, r)
		promotable = slices.Delete(promotable, best, best+1)
	}
	for _, r := range spare {
		if len(next) < want {
			next = append(next, r)
		}
	}
	spread := p.spreadMeta(next, promotable)
	voters := len(next)
	// all other members learn
	for _, r := range slices.Concat(kept, learners, spare, s.replicas) {
		if p.node(r.Node).Member() && !slices.ContainsFunc(next, func(n Replica) bool { return n.Node == r.Node }) {
			r.Voter = false
			next = append(next, r)
		}
	}
	slices.SortFunc(next, byNode)
	s.preferred = 0
	if slices.Equal(next, s.replicas) {
		if s.Preferred != 0 {
			s.explain("any voter may lead")
		}
		return
	}
	for _, r := range s.replicas {
		n := p.node(r.Node)
		now, stays := Replica{}, false
		for _, x := range next {
			if x.Node == r.Node {
				now, stays = x, true
			}
		}
		switch {
		case !stays:
			s.explain("%s left the cluster", n.Label())
		case r.Voter && !now.Voter && n.Draining():
			s.explain("%s is draining and loses its vote", n.Label())
		case r.Voter && !now.Voter && !n.usable:
			s.explain("%s has been down for %s and loses its vote", n.Label(), p.v.For(n.ID).Round(time.Second))
		case r.Voter != now.Voter && !spread:
			s.explain("the cluster has %d nodes, so the group needs %s", p.usable, counted(voters, "voter"))
		}
	}
	for _, n := range fresh {
		s.explain("%s is new", n.Label())
	}
	s.replicas, s.moved = next, true
}
