package placement

import (
	"fmt"
	"time"
)

// fits tells whether a node's disk has room for a replica.
func (p *planner) fits(n *plannedNode, s *plannedShard) bool { return p.v.Sizes[s.ID] <= n.room }

// take counts what a new replica will need of a node's disk.
func (p *planner) take(n *plannedNode, s *plannedShard) { n.room -= min(n.room, p.v.Sizes[s.ID]) }

// waiting says what would be done and is not, or is left as it is.
func (p *planner) waiting() []string {
	silent, pending := 0, 0
	for _, s := range p.shards {
		switch {
		case !s.reported:
			silent++
		case s.pending:
			pending++
		}
		if s.held {
			p.wait("%s was moved manually and stays pinned for another %s", s.Name(),
				(time.Duration(s.HeldUntil-p.v.Now) * time.Microsecond).Round(time.Second))
		}
	}
	if s := p.v.Table.Parting(); s != nil {
		p.wait("%s is being split: half of its grains go to shard %d", s.Name(), s.Gives)
	}
	if p.joining != nil {
		p.wait("%s", p.joiningWait())
	}
	if silent > 0 {
		p.wait("skipping %s with no recent leader report", counted(silent, "shard"))
	}
	if p.moves <= 0 {
		p.wait("%s in progress or planned: the concurrency limit is reached",
			counted(max(pending, p.cfg.MaxMoves-p.moves), "move"))
	} else if p.relocations <= 0 {
		p.wait("%s in progress or planned: the concurrency limit for fully replicated shards is reached",
			counted(max(pending, p.cfg.MaxRelocations-p.relocations), "move"))
	}
	for _, n := range p.nodes {
		v := p.v.node(n.ID)
		switch {
		case !n.Member() || n.Draining():
		case v.Liveness == Dead && n.usable:
			p.wait("%s has been down for %s: its replicas will be replaced after %s", n.Label(),
				p.v.For(n.ID).Round(time.Second), p.cfg.Grace)
		case v.Ails != "":
			p.wait("%s cannot receive replicas: %s", n.Label(), v.Ails)
		case n.target && p.full(n):
			p.wait("%s cannot receive more replicas: its available disk space, %d MiB, is less than a shard needs",
				n.Label(), n.room>>20)
		}
	}
	return p.waits
}

func (p *planner) joiningWait() string {
	if p.v.node(p.joining.ID).Liveness != Alive {
		return p.joining.Label() + " has just joined, but is not responding"
	}
	return p.joining.Label() + " has just joined, and receives replicas in a few seconds"
}

func (p *planner) wait(format string, args ...any) {
	p.waits = append(p.waits, fmt.Sprintf(format, args...))
}

// full tells whether a node has no room for a shard that it does not hold, whichever it is.
func (p *planner) full(n *plannedNode) bool {
	some := false
	for _, s := range p.shards {
		if s.room(n.ID) {
			if some = true; p.fits(n, s) {
				return false
			}
		}
	}
	return some
}
