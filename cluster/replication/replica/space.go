package replica

import (
	"cmp"
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/granary-dev/granary/cluster/placement"
	"github.com/granary-dev/granary/persistence"
)

// snapshotCredit is how many bytes count as [persistence.AppendAfterSnapshot]. While a disk is full, leaders seal about
// that much, so a longer tail leads to another snapshot.
const snapshotCredit = 1 << 20

// lowSnapshotPause is for [Replica.snapshotDue].
const lowSnapshotPause = 5 * time.Second

// neededChecks is for [Replica.checkNeeded].
const neededChecks = 3

// lowHeartbeatPause is for [Replica.heartbeatDue].
const lowHeartbeatPause = 150 * time.Millisecond

// CheckDisks updates which full disks each shard's quorum depends on. Call it about once per second.
func (s *Set) CheckDisks() {
	full, anyFull := s.cfg.Store.Full(), s.cfg.Directory.AnyDiskFull()
	for _, r := range s.All() {
		var node uint64
		if anyFull {
			node = r.neededFullVoter()
		}
		r.fullVoter.Store(node)
		r.checkNeeded(full)
	}
}

// checkNeeded waits neededChecks unless a node may have failed. A busy voter misses a second now and then, and catching
// up for that would use up the reserve.
func (r *Replica) checkNeeded(full bool) {
	if !full || !r.quorumNeedsNode() {
		r.neededSince = 0
		r.needed.Store(false)
		return
	}
	r.neededSince++
	if r.neededSince >= neededChecks || !r.cfg.Store.Low() || r.cfg.Directory.FailingOver() {
		r.needed.Store(true)
	}
}

// neededFullVoter returns 0 if the voters that are known to have room are a quorum. Otherwise it returns the fullest
// node of the quorum with the most room.
func (r *Replica) neededFullVoter() uint64 {
	h, _ := r.History()
	voters := h.Conf.GetVoters()
	missing := len(voters)/2 + 1
	var fullNodes []uint64
	for _, id := range voters {
		node := placement.NodeOf(id)
		switch full, known := r.cfg.Directory.DiskFull(node); {
		case node == r.cfg.Node || known && !full:
			missing--
		case full:
			fullNodes = append(fullNodes, node)
		}
	}
	if missing <= 0 || len(fullNodes) == 0 {
		return 0
	}
	slices.SortFunc(fullNodes, func(a, b uint64) int { return cmp.Compare(r.freeBytes(b), r.freeBytes(a)) })
	return fullNodes[min(missing, len(fullNodes))-1]
}

func (r *Replica) freeBytes(node uint64) uint64 {
	load, _ := r.cfg.Directory.NodeLoad(node)
	return load.GetDiskFreeBytes()
}

func (r *Replica) quorumNeedsNode() bool {
	h, ok := r.History()
	return ok && !r.cfg.Directory.CommitsWithout(r.Shard, h.Conf, r.cfg.Node)
}

// NeededWhileFull reports whether this node's disk is full, and the shard cannot commit without it.
func (r *Replica) NeededWhileFull() bool { return r.needed.Load() }

// snapshotDue spaces out the Raft snapshots for nodes that are low on disk, which refuse those that do not fit.
func (r *Replica) snapshotDue(now int64, to uint64) bool {
	if low, _ := r.cfg.Directory.DiskLow(placement.NodeOf(to)); !low {
		return true
	}
	if since := now - r.lowSnapshotAt[to]; since >= 0 && since < lowSnapshotPause.Microseconds() {
		return false
	}
	if r.lowSnapshotAt == nil {
		r.lowSnapshotAt = map[uint64]int64{}
	}
	r.lowSnapshotAt[to] = now
	return true
}

// HasRoomFor reports whether a Raft message may be delivered. Dropping an append is safe, because the leader repeats it
// or sends a Raft snapshot. The replica keeps voting and answering heartbeats, so it still confirms reads.
func (s *Set) HasRoomFor(shard uint64, m *raftpb.Message) bool {
	bytes := 0
	for _, e := range m.GetEntries() {
		if e.GetType() == raftpb.EntryNormal {
			bytes += len(e.GetData())
		}
	}
	r := s.Get(shard)
	if r != nil && r.dropping && m.GetType() == raftpb.MsgHeartbeat {
		return r.heartbeatDue(s.cfg.Directory.Now())
	}
	if bytes == 0 || r == nil { // elections, drains and the meta group write little, and must always work
		return true
	}
	r.dropping = !s.cfg.Store.ClaimAppend(bytes, r.needOf(m))
	if r.dropping {
		return false
	}
	r.credit.Add(-int64(bytes))
	return true
}

// heartbeatDue spaces out the heartbeats of a replica that drops appends. Each read sends one, and each response makes
// the leader repeat the dropped append.
func (r *Replica) heartbeatDue(now int64) bool {
	since := now - r.heartbeatAt
	if r.cfg.Store.Low() && since >= 0 && since < lowHeartbeatPause.Microseconds() {
		return false
	}
	r.heartbeatAt = now
	return true
}

func (r *Replica) needOf(m *raftpb.Message) persistence.AppendNeed {
	switch needed := r.needed.Load(); {
	case needed && m.GetIndex() >= m.GetCommit():
		return persistence.AppendUncommitted
	case needed:
		return persistence.AppendCatchUp
	case r.credit.Load() > 0:
		return persistence.AppendAfterSnapshot
	default:
		return persistence.AppendOptional
	}
}
