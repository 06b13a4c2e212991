package replica

import (
	"errors"
	"log/slog"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/replication/multiraft"
	"github.com/granary-dev/granary/persistence"
)

// Snapshot is a Raft snapshot to send. The driver closes Data and reports multiraft.SnapshotSent.
type Snapshot struct {
	Shard, To uint64
	Data      *persistence.Image
}

// snapshot declines while the transport is busy. Raft asks again, and a checkpoint each time would be wasted.
func (r *Replica) snapshot(now int64, to uint64) {
	lagging := r.restart != nil && !r.restart.caughtUp
	ready := !lagging && r.cfg.CanSendSnapshot() && r.snapshotDue(now, to) && r.step(now, actors.Checkpoint{})
	r.fx.sendSnapshot(r.cfg.Store, r.Shard, to, ready, r.log)
}

func (fx *Effects) sendSnapshot(store *persistence.Store, shard, to uint64, ready bool, log *slog.Logger) {
	if ready {
		data, err := store.Image(shard)
		if err == nil {
			fx.Snapshots = append(fx.Snapshots, Snapshot{shard, to, data})
			return
		}
		log.Warn("cannot create Raft snapshot", "error", err)
	}
	fx.raft(multiraft.SnapshotSent{Shard: shard, Replica: to})
}

func (r *Replica) install(in multiraft.Install) {
	if r.removal != nil || r.status.Permanent {
		r.fx.raft(multiraft.Installed{Install: in, Err: errors.New("the replica is being replaced")})
		return
	}
	r.stopMachine()
	if r.fx.installSnapshot(in, r.log, func() error { return r.load(in.Replica, false) }) {
		r.update(func(s *Status) { s.Err = nil })
		r.credit.Store(snapshotCredit)
	}
}

func (fx *Effects) installSnapshot(in multiraft.Install, log *slog.Logger, load func() error) bool {
	err := in.Data.Install(in.HardTerm, in.HardVote)
	if err == nil {
		err = load()
	}
	if err != nil {
		fx.logError(log, "cannot install Raft snapshot; the replica is out of service until the node restarts", err)
	} else {
		log.Debug("installed Raft snapshot", "index", in.Index)
	}
	fx.raft(multiraft.Installed{Install: in, Err: err})
	return err == nil
}
