package placement

import (
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/raftpb"
)

// maxLag is how many entries a replica may be behind the leader's last and count as caught up.
const maxLag = 256

// Progress of a replica, as the leader of its group knows it.
type Progress struct {
	// Match is the last index that it is known to have.
	Match uint64
	// Active tells that it answered lately.
	Active bool
}

// Group is what the leader of a group knows of it.
type Group struct {
	// Self is the leader's own replica.
	Self uint64
	// Conf is the committed configuration.
	Conf *raftpb.ConfState
	// Last index in the leader's log.
	Last uint64
	// Progress of the other replicas.
	Progress map[uint64]Progress
	// Pending tells that a change of the configuration is proposed and not applied yet, or that leadership is being handed
	// over.
	Pending bool
}

func (g *Group) active(replica uint64) bool { return replica == g.Self || g.Progress[replica].Active }

// caughtUp tells whether a replica has nearly all there is, and answers.
func (g *Group) caughtUp(replica uint64) bool {
	return replica == g.Self || g.Progress[replica].Active && g.Progress[replica].Match+maxLag >= g.Last
}

// quorum tells whether most of the voters are active.
func (g *Group) quorum(voters []uint64) bool {
	n := 0
	for _, id := range voters {
		if g.active(id) {
			n++
		}
	}
	return n > len(voters)/2
}

// StepKind says what to do.
type StepKind uint8

// Kinds of steps.
const (
	// Settled: the group is as it is wished.
	Settled StepKind = iota
	// Wait: it is not, and nothing can be done yet.
	Wait
	// Change the configuration.
	Change
	// Transfer leadership.
	Transfer
)

func (k StepKind) String() string { return [...]string{"settled", "wait", "change", "transfer"}[k] }

// Step is what the leader of a group does next.
type Step struct {
	Kind StepKind
	// Change to be proposed; with Change only.
	Change *raftpb.ConfChangeV2
	// To is the replica that is added, waited for, or handed the leadership; 0 if it is about none.
	To uint64
	// Why in words.
	Why string
}

// Next is the next legal step of a group's leader from its configuration towards the wish: remove a learner that is not
// wished, add one that is, wait until it has caught up, enter the joint configuration of the wished voters, leave it, hand
// over to the preferred leader. It depends on nothing but what is committed, so a new leader goes on where the old one
// stopped, and a step that was lost is asked for again. No step goes to a configuration whose voters do not answer.
func Next(wish *Shard, g Group) Step {
	c := g.Conf
	switch {
	case g.Pending:
		return Step{Kind: Wait, Why: "a step is in progress"}
	case !slices.Contains(c.GetVoters(), g.Self) && !slices.Contains(c.GetVotersOutgoing(), g.Self):
		return Step{Kind: Wait, Why: "this replica is no longer a voter; another replica will lead"}
	case len(c.GetVotersOutgoing()) > 0:
		return leave(wish, g)
	case slices.ContainsFunc(slices.Concat(c.Voters, c.Learners), func(id uint64) bool { return SerialOf(id) >= wish.NextSerial }):
		// this node was cut off, and would undo what others did since: bring a replica back to a node that is told to leave
		return Step{Kind: Wait, Why: "the group has replicas from a newer desired placement than this node has seen"}
	}
	voters, learners := ids(wish, true), ids(wish, false)
	for _, id := range c.Learners {
		if !slices.Contains(voters, id) && !slices.Contains(learners, id) {
			return simple(raftpb.ConfChangeRemoveNode, id, "learner %s is not in the desired placement", name(id))
		}
	}
	for _, id := range c.Learners {
		if g.active(id) && !g.caughtUp(id) {
			return Step{Kind: Wait, To: id, Why: fmt.Sprintf("learner %s is catching up: at index %d of %d", name(id),
				g.Progress[id].Match, g.Last)}
		}
	}
	for _, id := range append(slices.Clone(voters), learners...) {
		if has(c, id) {
			continue
		}
		// a node holds one replica of a shard: an older one has to go first
		if !slices.ContainsFunc(c.Voters, func(v uint64) bool { return NodeOf(v) == NodeOf(id) }) {
			return simple(raftpb.ConfChangeAddLearnerNode, id, "replica %s is in the desired placement", name(id))
		}
	}
	// what is still missing waits for an older replica on its node to go
	voters = slices.DeleteFunc(voters, func(id uint64) bool { return !has(c, id) })
	if step, ok := joint(wish, g, voters, learners); ok {
		return step
	}
	if r, ok := wish.Replica(wish.Preferred); ok && r.ID() != g.Self {
		if slices.Contains(c.Voters, r.ID()) && g.caughtUp(r.ID()) {
			return Step{Kind: Transfer, To: r.ID(), Why: fmt.Sprintf("node %d is the preferred leader", r.Node)}
		}
		return Step{Kind: Wait, To: r.ID(),
			Why: fmt.Sprintf("node %d is the preferred leader but is lagging or unresponsive", r.Node)}
	}
	return Step{Kind: Settled}
}

// joint is the step to a joint configuration of the voters there are and those that are wanted; false if they are the same.
func joint(wish *Shard, g Group, voters, learners []uint64) (Step, bool) {
	c := g.Conf
	change := &raftpb.ConfChangeV2{Transition: raftpb.ConfChangeTransitionJointExplicit.Enum()}
	add := func(t raftpb.ConfChangeType, id uint64) {
		change.Changes = append(change.Changes, &raftpb.ConfChangeSingle{Type: t.Enum(), NodeId: &id})
	}
	for _, id := range voters {
		if !slices.Contains(c.Voters, id) {
			if !g.caughtUp(id) {
				return Step{Kind: Wait, To: id, Why: fmt.Sprintf("learner %s is not responding", name(id))}, true
			}
			add(raftpb.ConfChangeAddNode, id)
		}
	}
	for _, id := range c.Voters {
		switch {
		case slices.Contains(voters, id):
		case slices.Contains(learners, id):
			add(raftpb.ConfChangeAddLearnerNode, id)
		default:
			add(raftpb.ConfChangeRemoveNode, id)
		}
	}
	switch {
	case len(change.Changes) == 0:
		return Step{}, false
	case len(voters) == 0:
		return Step{Kind: Wait, Why: "no voter would remain"}, true
	case !g.quorum(voters) || !g.quorum(c.Voters):
		return Step{Kind: Wait, Why: "too few voters are responding"}, true
	}
	if !slices.Contains(voters, g.Self) {
		// hand over while there is somebody to hand over to who stays, unless who is to lead has no vote before this change
		stay := slices.DeleteFunc(slices.Clone(voters), func(id uint64) bool { return !slices.Contains(c.Voters, id) })
		next := successor(wish, g, voters)
		if to := successor(wish, g, stay); to != 0 && (to == next || NodeOf(next) != wish.Preferred) {
			return Step{Kind: Transfer, To: to, Why: "the leader is being removed"}, true
		}
	}
	return Step{Kind: Change, Change: change, Why: fmt.Sprintf("voters become %s", names(voters))}, true
}

// leave is the step out of a joint configuration.
func leave(wish *Shard, g Group) Step {
	c := g.Conf
	if c.GetAutoLeave() {
		return Step{Kind: Wait, Why: "Raft will leave the joint configuration automatically"}
	}
	if !slices.Contains(c.Voters, g.Self) {
		if to := successor(wish, g, c.Voters); to != 0 {
			return Step{Kind: Transfer, To: to, Why: "the leader is being removed"}
		}
		return Step{Kind: Wait, Why: "the leader is being removed, but no remaining voter has caught up"}
	}
	// Raft takes a change without changes for this one; the context keeps its bytes from being none
	return Step{Kind: Change, Change: &raftpb.ConfChangeV2{Context: []byte("leave")}, Why: fmt.Sprintf("voters are %s", names(c.Voters))}
}

// successor is the replica among some that leadership can be handed to, the preferred one if possible; 0 if there is none.
func successor(wish *Shard, g Group, among []uint64) uint64 {
	var to uint64
	for _, id := range among {
		if id != g.Self && g.caughtUp(id) && (to == 0 || NodeOf(id) == wish.Preferred) {
			to = id
		}
	}
	return to
}

func simple(t raftpb.ConfChangeType, id uint64, why string, args ...any) Step {
	return Step{Kind: Change, To: id, Why: fmt.Sprintf(why, args...),
		Change: &raftpb.ConfChangeV2{Changes: []*raftpb.ConfChangeSingle{{Type: t.Enum(), NodeId: &id}}}}
}

func ids(wish *Shard, voter bool) []uint64 {
	var list []uint64
	for _, r := range wish.Replicas {
		if r.Voter == voter {
			list = append(list, r.ID())
		}
	}
	return list
}

// has tells whether a replica is in a configuration that is not joint.
func has(c *raftpb.ConfState, id uint64) bool {
	return slices.Contains(c.Voters, id) || slices.Contains(c.Learners, id)
}

// Agrees tells whether a configuration is what is wished.
func Agrees(wish *Shard, c *raftpb.ConfState) bool {
	if len(c.GetVotersOutgoing()) > 0 || len(c.GetVoters())+len(c.GetLearners()) != len(wish.Replicas) {
		return false
	}
	for _, r := range wish.Replicas {
		in := c.GetLearners()
		if r.Voter {
			in = c.GetVoters()
		}
		if !slices.Contains(in, r.ID()) {
			return false
		}
	}
	return true
}

// name of a replica for people.
func name(id uint64) string { return fmt.Sprintf("%d.%d", NodeOf(id), SerialOf(id)) }

func names(ids []uint64) string {
	s := ""
	for i, id := range ids {
		if i > 0 {
			s += ", "
		}
		s += name(id)
	}
	return s
}
