package replication

import (
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// voteTicks is how long a candidate waits for votes. A voter may have to finish one write before it writes its vote,
// and its node stops answering when a write takes 5 s.
const voteTicks = 10 * electionTicks

// candidacy is an election in which no voter has refused this replica yet.
type candidacy struct {
	requests []*raftpb.Message // that have been sent
	ticks    int
}

func (c *candidacy) inTerm(term uint64) bool {
	return len(c.requests) > 0 && c.requests[0].GetTerm() == term
}

// sent notes a message that has left.
func (c *candidacy) sent(m *raftpb.Message) {
	if m.GetType() != raftpb.MsgVote {
		return
	}
	if !c.inTerm(m.GetTerm()) {
		*c = candidacy{}
	}
	c.requests = append(c.requests, m)
}

// received leaves a contested election to Raft's random timeouts.
func (c *candidacy) received(m *raftpb.Message) {
	if m.GetType() == raftpb.MsgVoteResp && m.GetReject() && c.inTerm(m.GetTerm()) {
		*c = candidacy{}
	}
}

// candidate reports whether the replica's candidacy is still open.
func (g *group) candidate() bool {
	if len(g.candidacy.requests) == 0 {
		return false
	}
	status := g.node.BasicStatus()
	return status.RaftState == raft.StateCandidate && g.candidacy.inTerm(status.GetTerm())
}

// awaitVotes reports whether a candidate skips this tick. A new term would discard the votes that slow disks are still
// writing, so it repeats its requests instead. That replaces lost ones, and restarts the timers of its voters.
func (h *Host) awaitVotes(g *group) bool {
	c := &g.candidacy
	c.ticks++
	if !g.candidate() || c.ticks > voteTicks {
		*c = candidacy{}
		return false
	}
	if c.ticks%heartbeatTicks == 0 {
		for _, m := range c.requests {
			h.post(g, m)
		}
	}
	return true
}

// answerPreVotes sends the answers to pre-votes, and returns the other responses. A pre-vote promises nothing, so it
// needs no write. With one, a peer's pre-votes could stop the election timer of a slow replica for good.
func (h *Host) answerPreVotes(g *group, responses []*raftpb.Message) []*raftpb.Message {
	others := responses[:0]
	for _, r := range responses {
		if r.GetType() == raftpb.MsgPreVoteResp && r.GetTo() != g.replica {
			h.post(g, r)
		} else {
			others = append(others, r)
		}
	}
	return others
}
