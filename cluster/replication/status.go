package replication

import (
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
)

// Status is what a group of this node knows of itself.
type Status struct {
	// Replica is this node's. Leader is the replica that leads, as far as known here; 0: none.
	Replica, Leader uint64
	// Term is Raft's. Leading tells that this node was elected in it.
	Term    uint64
	Leading bool
	// Conf is the configuration behind the entries that the shard was given. It must not be changed.
	Conf *raftpb.ConfState
	// Commit is the last index known to be committed, Applied the last that the shard was given, Last that of the log, with what
	// is proposed.
	Commit, Applied, Last uint64
	// Transferring is the replica that is to take over; 0: none.
	Transferring uint64
	// Progress of all replicas, where this node leads.
	Progress map[uint64]Progress
}

// Progress is what a leader knows of a replica.
type Progress struct {
	// Match is the index up to which its log is known to be the leader's.
	Match uint64
	// State says whether its log is probed, is sent to, or waits for an image (tracker.StateSnapshot).
	State tracker.StateType
	// Answers tells that it answered the leader within the last second, IsLearner that it has no vote.
	Answers, IsLearner bool
}

// Heard tells whether a replica answers, and could help to commit: a learner that waits for its image must not become a voter,
// as nothing could be committed until it has come.
func (p Progress) Heard() bool {
	return p.Answers && (!p.IsLearner || p.State == tracker.StateReplicate)
}

// Status of a shard's group; false where there is none.
func (h *Host) Status(shard uint64) (Status, bool) {
	g := h.groups[shard]
	if g == nil {
		return Status{}, false
	}
	st := g.node.Status()
	s := Status{Replica: g.replica, Leader: st.Lead, Term: st.GetTerm(), Leading: g.leading, Conf: g.conf, Commit: st.GetCommit(), Applied: g.delivered,
		Last: g.last, Transferring: st.LeadTransferee}
	if g.leading {
		s.Progress = make(map[uint64]Progress, len(st.Progress))
		for id, p := range st.Progress {
			s.Progress[id] = Progress{Match: p.Match, State: p.State, Answers: h.answers(g, id), IsLearner: p.IsLearner}
		}
	}
	return s, true
}

// answers tells whether a replica answered within the last second. Raft's own RecentActive is for its check of the quorum: it forgets
// everybody at each, until the next heartbeat is answered.
func (h *Host) answers(g *group, replica uint64) bool {
	at, ok := g.answered[replica]
	return replica == g.replica || ok && h.ticks-at <= electionTicks
}

// Leader is the replica that leads a shard, as far as known here, and in which term; 0: none. It costs nothing.
func (h *Host) Leader(shard uint64) (replica, term uint64) {
	if g := h.groups[shard]; g != nil {
		return g.leader, g.term
	}
	return 0, 0
}

// Has tells whether the host has a group of a shard.
func (h *Host) Has(shard uint64) bool { return h.groups[shard] != nil }

// Replica is this node's replica of a shard; 0 where there is none.
func (h *Host) Replica(shard uint64) uint64 {
	if g := h.groups[shard]; g != nil {
		return g.replica
	}
	return 0
}

// LeaderEpoch changes whenever the result of [Host.Leader] may have changed for some shard.
func (h *Host) LeaderEpoch() uint64 { return h.leaderEpoch }
