package replica

import (
	"fmt"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/replication/reserve"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/persistence"
)

// admit returns why the shard refuses an *actors.Batch or *actors.Settle, or nil.
func (r *Replica) admit(write any) error {
	switch store, follower := r.cfg.Store, r.fullVoter.Load(); {
	case r.set.Stopping.Load():
		return routing.ErrStopping
	case store.Damaged() != nil:
		return routing.ErrDamaged
	case store.Exhausted():
		return fmt.Errorf("%w on the disk of %s, and too little of the reserve is left even to acknowledge or "+
			"delete; %s", routing.ErrDiskFull, r.cfg.DataDir, reserve.ExhaustedAdvice)
	case !store.Full() && follower == 0:
		return nil
	case reserve.Admits(write):
		return r.admitToReserve(write, follower)
	case store.Full():
		return fmt.Errorf("%w on the disk of %s; %s", routing.ErrDiskFull, r.cfg.DataDir, reserve.Advice)
	default:
		return fmt.Errorf("%w on node %d, which shard %d needs for a quorum; %s", routing.ErrDiskFull, follower, r.Shard,
			reserve.Advice)
	}
}

// admitToReserve applies [reserve.Withholds] to this node's disk, and to that of a needed follower unless it is 0.
func (r *Replica) admitToReserve(write any, follower uint64) error {
	load, _ := r.cfg.Directory.NodeLoad(follower)
	if persistence.Exhausted(load.GetDiskFreeBytes(), load.GetDiskReserveBytes()) {
		return fmt.Errorf("%w on node %d, which shard %d needs for a quorum, and too little of the reserve is left even "+
			"to acknowledge or delete; %s", routing.ErrDiskFull, follower, r.Shard, reserve.ExhaustedAdvice)
	}
	node := r.cfg.Node
	if free, _, size := r.cfg.Store.Space(); !r.cfg.Store.Full() || !reserve.Withholds(write, free, size) {
		if !reserve.Withholds(write, load.GetDiskFreeBytes(), load.GetDiskReserveBytes()) {
			return nil
		}
		node = follower
	}
	return fmt.Errorf("%w on node %d, and the rest of the reserve is kept for deletions; enlarge the disk, or delete "+
		"data or shorten retention and then run granary storage compact", routing.ErrDiskFull, node)
}

// idle says which of its own writes the state machine must put off.
func (r *Replica) idle() actors.Idle {
	st, store := r.Status(), r.cfg.Store
	if st.Paused || st.Evacuating || r.set.Stopping.Load() || store.Damaged() != nil {
		return actors.Idle{Hold: true}
	}
	full := store.Full() || r.fullVoter.Load() != 0
	return actors.Idle{Hold: full, Reclaim: full && store.CanRaiseFloor()}
}
