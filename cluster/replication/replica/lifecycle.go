package replica

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/placement"
	"github.com/granary-dev/granary/cluster/replication"
	"github.com/granary-dev/granary/cluster/replication/agreement"
	"github.com/granary-dev/granary/cluster/replication/multiraft"
	"github.com/granary-dev/granary/cluster/replication/split"
	"github.com/granary-dev/granary/persistence"
)

// Inputs from the reconciler. Those with a stale replica id are ignored.
type (
	// Identify names a quarantined replica whose id could not be read from the store.
	Identify struct{ ID uint64 }
	// Retire makes a quarantine permanent, so that the planner replaces the replica.
	Retire struct{ ID uint64 }
	// Remove deletes a replica's data and leaves a tombstone.
	Remove struct{ ID uint64 }
	// Evacuate turns requests away while a degraded node gives up its leadership.
	Evacuate bool
	// PrepareSplit starts a copy for a pending split, unless there is one.
	PrepareSplit struct{ Child uint64 }
)

// ErrMissedSplit retires a replica that a split should have created on this node.
var ErrMissedSplit = errors.New("this node missed the split that created the shard")

// removal waits for the Raft group to close. next is the replica to open afterwards, or 0.
type removal struct{ id, next uint64 }

// control handles the inputs that do not need a state machine, and reports whether this was one.
func (r *Replica) control(now int64, input any) bool {
	switch in := input.(type) {
	case wakeUp:
	case call:
		in.done <- in.run(now)
	case multiraft.Addressed:
		r.create(in.Replica)
	case multiraft.Install:
		r.install(in)
	case multiraft.Closed:
		r.deleteData()
	case replication.ImageWanted:
		r.snapshot(now, in.Replica)
	case startChild:
		if r.removal == nil && r.Status().ID == in.id {
			r.fail(r.load(in.id, in.campaign))
		}
	case Identify:
		if r.status.Err != nil {
			r.update(func(s *Status) { s.ID = cmp.Or(s.ID, in.ID) })
		}
	case Retire:
		if st := r.Status(); st.ID == in.ID && st.Err != nil && !st.Permanent {
			r.retire(in.ID, st.Err)
		}
	case Remove:
		r.remove(in.ID, 0)
	case Evacuate:
		r.update(func(s *Status) { s.Evacuating = bool(in) })
	case replication.Failed:
		r.fail(in.Err)
	case error:
		r.fail(in)
	default:
		return false
	}
	return true
}

// open resumes the stored replica, if there is one.
func (r *Replica) open() error {
	store, voter := r.cfg.Store, r.cfg.firstVoter(r.Shard)
	index, err := store.OpenIndex(r.Shard, voter)
	if err != nil {
		return err
	}
	id := multiraft.ReplicaOn(index.Conf(), r.cfg.Node)
	if id == 0 {
		return r.deleteOrphan()
	}
	if lifted, err := store.LiftKindQuarantine(r.Shard, id); err != nil {
		return err
	} else if lifted {
		r.log.Info("reopening a replica that was quarantined for a fault in a kind")
	}
	switch err := store.Usable(r.Shard, id); {
	case errors.Is(err, persistence.ErrReplicaOver):
		if applied, _ := index.Applied(); applied == 0 {
			return nil // already deleted
		}
		r.update(func(s *Status) { s.ID, s.Permanent = id, true })
		return fmt.Errorf("the replica was already out of service: %w", err)
	case err != nil:
		return err
	}
	r.update(func(s *Status) { s.ID = id })
	return r.start(id, index, voter, soleVoter(index.Conf(), id))
}

func soleVoter(c *raftpb.ConfState, id uint64) bool {
	return slices.Equal(c.GetVoters(), []uint64{id}) && len(c.GetVotersOutgoing()) == 0
}

// deleteOrphan deletes a replica that applied its own removal before the node stopped.
func (r *Replica) deleteOrphan() error {
	id, err := r.cfg.Store.LastReplica(r.Shard, func(id uint64) bool { return placement.NodeOf(id) == r.cfg.Node })
	if err != nil || id == 0 {
		return err
	}
	r.log.Info("deleting the data of a removed replica", "replica", multiraft.ReplicaName(id))
	return r.cfg.Store.Drop(r.Shard, id)
}

// load starts the replica from the data that a Raft snapshot or a split has stored.
func (r *Replica) load(id uint64, campaign bool) error {
	index, err := r.cfg.Store.OpenIndex(r.Shard, 0)
	if err != nil {
		return err
	}
	return r.start(id, index, 0, campaign)
}

// start creates the state machine and opens the Raft group.
func (r *Replica) start(id uint64, index *persistence.Index, firstVoter uint64, campaign bool) error {
	log, err := r.cfg.Store.OpenLog(r.Shard, firstVoter)
	if err != nil {
		return err
	}
	routes := r.set.Table() // fixed until the next Reroute, because sends in flight depend on it
	c := r.cfg.Machine(index, routes.Len())
	c.Shard, c.Shards, c.Index, c.Route = r.Shard, uint64(routes.Len()), index, routeBy(routes)
	c.OneLog, c.Watch, c.Condemned, c.Split = r.cfg.Standalone, r.Watch, &r.Poison, r.applySplit
	c.Linger = true
	c.Pacer = r.Pacer
	c.LeaderTerm = r.set.leaderTerm
	r.machine, r.index = actors.NewShard(c), index
	applied, _ := index.Applied()
	last, err := log.LastIndex()
	if err != nil {
		return err
	}
	r.update(func(s *Status) { s.Replayed = last - min(applied, last) })
	r.fx.raft(multiraft.Open{Shard: r.Shard, Replica: id, Applied: applied, Log: log, Campaign: campaign})
	return nil
}

func (r *Replica) stopMachine() {
	if r.machine != nil {
		r.machine.Abandon(&r.fx.Effects)
	}
	r.machine, r.index, r.restart, r.checker = nil, nil, nil, agreement.Machine{}
}

// create opens an empty replica that a peer has addressed. Peers address only members of a committed configuration,
// which has one replica per node, so a newer id proves that the stored replica was removed.
func (r *Replica) create(id uint64) {
	if r.removal != nil || r.set.awaitsSplit(r.Shard) {
		return
	}
	switch st := r.Status(); { // read after awaitsSplit, because a split assigns the id
	case st.ID >= id, st.ID == 0 && st.Err != nil:
		return
	case st.ID != 0:
		if usable(r.cfg.Store, r.Shard, id, r.log, r.fx) {
			r.remove(st.ID, id)
		}
		return
	}
	if err := split.Reset(r.cfg.Store, r.Shard); err != nil {
		r.fx.Fatal = err
	} else if desired := r.cfg.Directory.Desired(r.Shard); desired != nil && desired.Made(id) {
		r.retire(id, ErrMissedSplit) // again after a restart, or the planner would never hear of it
	} else if usable(r.cfg.Store, r.Shard, id, r.log, r.fx) && openEmpty(r.cfg.Store, r.Shard, id, r.log, r.fx) {
		r.update(func(s *Status) { s.ID = id })
	}
}

// usable reports whether an id has no tombstone. A deleted replica has forgotten its votes and must never return.
func usable(store *persistence.Store, shard, id uint64, log *slog.Logger, fx *Effects) bool {
	err := store.Usable(shard, id)
	if err != nil && !errors.Is(err, persistence.ErrReplicaOver) {
		fx.logError(log, "cannot open replica", err)
	}
	return err == nil
}

// openEmpty opens a Raft group that waits for a snapshot.
func openEmpty(store *persistence.Store, shard, id uint64, log *slog.Logger, fx *Effects) bool {
	raftLog, err := store.OpenLog(shard, 0)
	if err != nil {
		fx.logError(log, "cannot open replica", err)
		return false
	}
	fx.raft(multiraft.Open{Shard: shard, Replica: id, Log: raftLog})
	return true
}

func (r *Replica) replicated() bool {
	desired := r.cfg.Directory.Desired(r.Shard)
	return desired != nil && len(desired.Replicas) > 1
}

// fail quarantines the replica until it is retired or the node restarts. A nil error does nothing.
func (r *Replica) fail(err error) {
	if err == nil || r.status.Err != nil {
		return
	}
	r.stopMachine()
	r.update(func(s *Status) { s.Err, s.Leading = err, false })
	if r.replicated() {
		r.log.Error("replica quarantined; the other replicas keep serving and will rebuild it", "error", err)
		r.fx.raft(multiraft.Withdraw{Shard: r.Shard})
	} else {
		r.log.Error("shard quarantined; it is unavailable until its journal is repaired", "error", err,
			"next", "stop the node and run: granary verify --data-dir "+r.cfg.DataDir)
	}
}

// retire records a permanent quarantine. The state machine is already stopped.
func (r *Replica) retire(id uint64, cause error) {
	if err := r.cfg.Store.Quarantine(r.Shard, id, cause.Error()); err != nil {
		r.fx.Fatal = err
		return
	}
	r.update(func(s *Status) { s.ID, s.Err, s.Permanent = id, cause, true })
	r.log.Warn("replica is permanently out of service; rebuilding it from peers", "replica", multiraft.ReplicaName(id))
	r.fx.raft(multiraft.Withdraw{Shard: r.Shard})
}

func (r *Replica) remove(id, next uint64) {
	if r.removal == nil && id != 0 && r.Status().ID == id {
		r.removal = &removal{id, next}
		r.fx.raft(multiraft.Close{Shard: r.Shard})
	}
}

func (r *Replica) deleteData() {
	id, next := r.removal.id, r.removal.next
	log := r.log.With("replica", multiraft.ReplicaName(id))
	r.removal = nil
	r.stopMachine()
	if err := r.cfg.Store.Drop(r.Shard, id); err != nil {
		r.fx.logError(log, "cannot delete replica data", err)
		return
	}
	r.update(func(s *Status) { s.ID, s.Err, s.Permanent, s.Progress = 0, nil, false, Progress{} })
	r.set.Deleted.Add(1)
	log.Info("deleted replica data")
	r.create(next)
}
