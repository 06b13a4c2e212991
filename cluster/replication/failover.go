package replication

import (
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// HeartbeatTicks is the period of a leader's heartbeats.
const HeartbeatTicks = heartbeatTicks

// earlyElection is an election that [Host.ReplaceLeader] called before Raft's timeout.
type earlyElection struct {
	term  uint64 // of the suspected leader
	until int    // tick after which Raft's random timeouts decide alone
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
		if !slices.Contains(g.conf.GetVoters(), g.replica) {
			return g.node.ForgetLeader()
		}
		g.early = earlyElection{term: status.GetTerm(), until: h.ticks + electionTicks}
		return g.forgetAndCampaign()
	})
	return shards, err
}

// forgetAndCampaign lets the replica vote for others even if Raft does not let it campaign yet.
func (g *group) forgetAndCampaign() error {
	err := g.node.ForgetLeader()
	if err != nil {
		return err
	}
	return g.node.Campaign()
}

// outranks reports whether this replica should answer a pre-vote with a campaign of its own. In an early election all
// followers campaign at once, and would split the vote. The longest log wins, and a hash spreads ties over the nodes.
func (h *Host) outranks(g *group, m *raftpb.Message) bool {
	if m.GetType() != raftpb.MsgPreVote || h.ticks >= g.early.until {
		return false
	}
	status := g.node.BasicStatus()
	if status.Lead != raft.None || status.GetTerm() != g.early.term {
		return false
	}
	if g.last != m.GetIndex() {
		return g.last > m.GetIndex()
	}
	return rank(g.shard, g.replica) > rank(g.shard, m.GetFrom())
}

func rank(shard, replica uint64) uint64 {
	const golden = 0x9e3779b97f4a7c15
	return (shard*golden ^ replica) * golden
}
