package replication

import (
	"cmp"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// HeartbeatTicks is the period of a leader's heartbeats.
const HeartbeatTicks = heartbeatTicks

const (
	// earlyTicks outlasts the time that the other followers may take to suspect the leader too.
	earlyTicks = 3 * electionTicks
	// yieldTicks is how long a replica leaves the election to a stronger candidate.
	yieldTicks = 3
)

// earlyElection is an election that [Host.ReplaceLeader] called before Raft's timeout.
type earlyElection struct {
	term        uint64 // of the suspected leader
	until       int    // tick after which Raft's random timeouts decide alone
	yieldsUntil int
}

// HoldElections stops or restarts the election timers of the groups that follow a node. A caller that holds them must
// detect that node's failure itself.
func (h *Host) HoldElections(node uint64, hold bool) {
	if hold {
		h.held[node] = true
	} else {
		delete(h.held, node)
	}
}

// ReplaceLeader calls an election in each group that follows a node, and returns their shards. A wrong suspicion
// changes no term unless a quorum shares it, because the other voters ignore a pre-vote while they have a leader.
func (h *Host) ReplaceLeader(node uint64) (shards []uint64, err error) {
	err = h.each(func(g *group) error {
		if g.paused || g.leading {
			return nil
		}
		status := g.node.BasicStatus()
		if NodeOf(status.Lead) != node {
			return nil
		}
		shards = append(shards, g.shard)
		h.touch(g)
		// Without a leader, a replica that cannot campaign can still vote.
		err := g.node.ForgetLeader()
		if err != nil || !slices.Contains(g.conf.GetVoters(), g.replica) {
			return err
		}
		g.early = earlyElection{term: status.GetTerm(), until: h.ticks + earlyTicks}
		return g.node.Campaign()
	})
	return shards, err
}

// stepEarly steps a message. In an early election all followers campaign at once and would split the vote, so they
// agree on one candidate: a replica answers a weaker one's pre-vote with a campaign, and yields to a stronger one.
func (h *Host) stepEarly(g *group, m *raftpb.Message) error {
	status := g.node.BasicStatus()
	if status.Lead != raft.None || status.GetTerm() != g.early.term {
		return step(g, m)
	}
	switch {
	case m.GetType() == raftpb.MsgPreVoteResp && h.ticks < g.early.yieldsUntil:
		return nil
	case m.GetType() != raftpb.MsgPreVote:
	case !g.outranks(m):
		g.early.yieldsUntil = h.ticks + yieldTicks
	case h.ticks >= g.early.yieldsUntil:
		err := g.node.Campaign()
		if err != nil || g.node.BasicStatus().RaftState == raft.StatePreCandidate {
			return err
		}
	}
	return step(g, m)
}

// outranks compares the replica with the sender of a pre-vote. The newer log wins, and a hash breaks ties.
func (g *group) outranks(m *raftpb.Message) bool {
	term, err := g.log.Term(g.last)
	return err == nil && cmp.Or(
		cmp.Compare(term, m.GetLogTerm()),
		cmp.Compare(g.last, m.GetIndex()),
		cmp.Compare(rank(g.shard, g.replica), rank(g.shard, m.GetFrom())),
	) > 0
}

func rank(shard, replica uint64) uint64 {
	const golden = 0x9e3779b97f4a7c15
	return (shard*golden ^ replica) * golden
}
