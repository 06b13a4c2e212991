package placement

import (
	"cmp"
	"fmt"
	"slices"

	metav1 "github.com/granary-dev/granary/proto/granary/meta/v1"
)

// Operation is the unfinished drain or cordon of a node, or the unfinished move or split of a shard.
type Operation struct {
	Node, Shard uint64
	// What names the operation, as in "shard 3 is moving". Why says what it waits for.
	What, Why string
}

func (o Operation) String() string { return o.What + ": " + o.Why }

// Pending returns the unfinished operations, those of nodes first.
func Pending(view View, cfg Config) (all []Operation) {
	if view.Table.Cluster.ID == 0 {
		return nil
	}
	p := &planner{v: view, cfg: cfg.defaults(view.Table)}
	p.look()
	for _, n := range p.nodes {
		if !n.Member() {
			continue
		}
		if why := p.cordonWait(n); why != "" {
			all = append(all, Operation{Node: n.ID, What: n.Label() + " is cordoned", Why: why})
		}
		if n.Draining() {
			all = append(all, Operation{Node: n.ID, What: n.Label() + " is draining", Why: p.drainWait(n)})
		}
	}
	for _, s := range p.shards {
		switch {
		case s.pending:
			all = append(all, p.pendingMove(s))
		case s.Gives != 0:
			why := cmp.Or(unreported(s), "its replicas are copying it")
			all = append(all, Operation{Shard: s.ID, What: s.Name() + " is being split", Why: why})
		}
	}
	return all
}

func unreported(s *plannedShard) string {
	if s.reported {
		return ""
	}
	return "no leader of " + s.Name() + " has reported recently"
}

// group returns a reported shard as its leader sees it.
func (p *planner) group(s *plannedShard) Group {
	r := p.v.Reports[s.ID]
	return Group{Self: r.Leader, Conf: r.Conf, Last: r.Last, Progress: r.Progress}
}

func (p *planner) pendingMove(s *plannedShard) Operation {
	return Operation{Shard: s.ID, What: s.Name() + " is moving", Why: cmp.Or(p.silentTarget(s), p.moveProgress(s))}
}

// newVoters returns the desired voters that do not vote yet.
func (p *planner) newVoters(s *plannedShard) []uint64 {
	voters := p.group(s).Conf.GetVoters()
	return slices.DeleteFunc(ids(s.Shard, true), func(id uint64) bool { return slices.Contains(voters, id) })
}

// silentTarget names a node that holds up a move because it does not respond, if there is one.
func (p *planner) silentTarget(s *plannedShard) string {
	for _, id := range p.newVoters(s) {
		if n := p.node(NodeOf(id)); p.v.node(n.ID).Liveness != Alive {
			return fmt.Sprintf("%s is not responding, and is replaced after %s down; start it or drain it",
				n.Label(), p.cfg.Grace)
		}
	}
	return ""
}

func (p *planner) moveProgress(s *plannedShard) string {
	g := p.group(s)
	for _, id := range p.newVoters(s) {
		switch n, match := p.node(NodeOf(id)), g.Progress[id].Match; {
		case match == 0:
			return n.Label() + " has not received its Raft snapshot yet"
		case !g.caughtUp(id):
			return fmt.Sprintf("%s is catching up, at index %d of %d", n.Label(), match, g.Last)
		}
	}
	step := Next(s.Shard, g)
	if step.Kind == Change {
		return "the change of its replicas is not committed yet; new voters first copy its sealed history"
	}
	return step.Why
}

// drainWait names a lasting obstacle if there is one, or else a move. A drain ends only when no shard is moving.
func (p *planner) drainWait(n *plannedNode) string {
	if n.Drain == metav1.Drain_DRAIN_OVER {
		if p.v.node(n.ID).Liveness == Dead {
			return fmt.Sprintf("it is removed after %s down", p.cfg.LeaderGrace)
		}
		return "it leaves once other nodes have its sealed history and its clients have had time to move"
	}
	move := ""
	for _, s := range append(p.shards, p.meta) {
		switch {
		case !s.reported:
			return unreported(s)
		case s.pending && p.silentTarget(s) != "":
			return p.pendingMove(s).String()
		case s.pending:
			move = cmp.Or(move, p.pendingMove(s).String())
		case s == p.meta || !s.holds(n.ID):
		case p.joining != nil:
			return p.joiningWait()
		case len(p.candidates(s)) == 0 && p.members >= len(s.replicas):
			return "no node can take its replica of " + s.Name() +
				": the others have one, are down or degraded, or lack disk space"
		}
	}
	return cmp.Or(move, "the next placement change is due")
}

// cordonWait returns why a cordoned node still leads, or "".
func (p *planner) cordonWait(n *plannedNode) (why string) {
	fit := func(id uint64) bool { // a report may name a node that the table lacks, which has the worst rank
		return p.v.Table.LeaderRank(NodeOf(id)) != RankCordoned && p.node(NodeOf(id)).target
	}
	for _, s := range p.shards {
		if !n.Cordoned || s.leader != n.ID {
			continue
		}
		g := p.group(s)
		switch voters := g.Conf.GetVoters(); {
		case !slices.ContainsFunc(voters, fit):
			return s.Name() + " has no other healthy, uncordoned voter"
		case !slices.ContainsFunc(voters, func(id uint64) bool { return fit(id) && g.caughtUp(id) }):
			return "the other voters of " + s.Name() + " are lagging"
		case Next(s.Shard, g).Kind == Change:
			return p.pendingMove(s).String()
		}
		why = cmp.Or(why, "the leadership of "+s.Name()+" moves when the next leader has caught up and is ready")
	}
	return why
}
