package replica

import (
	"go.etcd.io/raft/v3/raftpb"

	"github.com/granary-dev/granary/persistence"
)

// History describes a replica's log and segments at one applied index. It must not be changed.
type History struct {
	persistence.Manifest
	Progress
	Shard uint64
	Conf  *raftpb.ConfState
	// Floor, Truncated, LastEvent and UnsealedBytes are those of [persistence.Index].
	Floor, Truncated, LastEvent, UnsealedBytes uint64
	// FirstHash and LastHash bound the shard's grains.
	FirstHash, LastHash uint64
	// SplitIndex is the entry that created the shard, and Child the newest shard split from it. Both may be 0.
	SplitIndex, Child uint64
	// Copying is set while a split reads the log.
	Copying bool
}

// History returns the state after the last Run, or false if the replica is not in service.
func (r *Replica) History() (History, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.history, r.history.Applied != 0
}

func (r *Replica) publishHistoryLocked() {
	if !r.serving() {
		r.history = History{}
		return
	}
	x, h := r.index, &r.history
	*h = History{Manifest: x.Archive.Manifest(), Progress: r.status.Progress, Shard: r.Shard, Conf: x.Conf(),
		Floor: x.Floor().Index, Truncated: x.Truncated(),
		LastEvent: x.Local.LastEvent(), UnsealedBytes: x.Local.UnsealedBytes(),
		Child: x.Splits.Gave(), Copying: r.pendingCopy.Load().Active()}
	h.FirstHash, h.LastHash = x.Splits.Range()
	_, h.SplitIndex, _ = x.Splits.Parent()
}
