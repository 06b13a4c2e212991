package node

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/agreement"
	"github.com/granary-dev/granary/cluster/placement"
	"github.com/granary-dev/granary/cluster/replication"
	"github.com/granary-dev/granary/persistence"
	"github.com/granary-dev/granary/persistence/entry"
	peerv1 "github.com/granary-dev/granary/proto/granary/peer/v1"
)

// A replica that is wrong goes out of service for good in these steps: its machine is given up and answers nothing; its group
// ends here, so that it neither votes nor answers for anything (takeOut); that is remembered on disk; its node reports it, and
// the planner wishes another replica in its place. When that one's first message comes, or when the shard's leader shows that
// the old one is gone, all that it held is deleted with a tombstone under its id (drop).

const (
	// lastingAfter is how long a replica that failed by itself is out of service before it is so for good, and another one led
	// the shard meanwhile: what fails on every replica is a fault of the program, and the journals must stay.
	lastingAfter = 3 * time.Second
	// goneAfter is how long the leader of a shard must show that a replica is gone before what it held is deleted.
	goneAfter = 5 * time.Second
	// leaveTicks is how many ticks a leader that is wrong has to hand over before its group ends here.
	leaveTicks = 10
)

// takeOut asks the commit loop to end the group of a replica.
type takeOut struct {
	replica uint64
	why     error
	lasting bool // for good: it must not be opened any more
}

// drop asks for all that a replica held to be deleted. next is the replica that comes in its place; 0: none.
type drop struct {
	replica, next uint64
	err           error
}

// holds is the replica whose data the store has; 0: none. failed tells that it is out of service.
func (r *runner) holds() (replica uint64, failed bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.replica, r.err != nil
}

func (r *runner) hold(replica uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.replica = replica
}

// condemn takes a replica out of service for good. Its machine was given up.
func (r *runner) condemn(err error) {
	r.mu.Lock()
	r.lasting = true
	r.mu.Unlock()
	r.quarantine(err)
}

// missed takes a replica out of service that was to be made by a split, which this node had no part in: it was behind, and got an image of
// the shard as it was after that; or what it had was damaged. The planner puts another one in its place.
func (r *runner) missed(replica uint64) {
	r.mu.Lock()
	r.replica, r.err, r.lasting, r.since = replica, errMissed, true, r.node.now()
	r.mu.Unlock()
	r.leave()
}

var errMissed = errors.New("this node missed the split that created the shard")

// leave tells the commit loop that the replica is out of service.
func (r *runner) leave() {
	n := r.node
	if n.cluster == nil {
		return
	}
	r.mu.Lock()
	w := &takeOut{replica: r.replica, why: r.err, lasting: r.lasting}
	r.mu.Unlock()
	n.commit.post(work{shard: r.id, takeOut: w})
}

// discard deletes what the shard's replica held. The shard's goroutine does it: nobody else uses the shard's keys meanwhile.
func (r *runner) discard(d *drop, fx *actors.Effects) {
	if r.shard != nil && r.failure() == nil {
		r.shard.Abandon(fx)
	}
	r.shard, r.derived, r.agreement = nil, nil, agreement.Machine{}
	if d.err = r.node.store.Drop(r.id, d.replica); d.err == nil {
		r.healed()
		r.hold(0)
	}
	r.node.commit.post(work{shard: r.id, dropped: d})
}

// companyOf tells whether a shard is to have other replicas.
func (c *cluster) companyOf(shard uint64) bool {
	t := c.table.Load()
	if t == nil {
		return false
	}
	s := t.Shard(shard)
	return s != nil && len(s.Replicas) > 1
}

// takeOut ends the group of a replica that is out of service. One that leads hands over first.
func (c *committer) takeOut(loop *replication.Loop, shard uint64, w *takeOut) error {
	n := c.node
	if w.lasting && w.replica != 0 {
		if err := n.store.Quarantine(shard, w.replica, w.why.Error()); err != nil {
			return err
		}
		n.opts.Logger.Warn("replica is permanently out of service; rebuilding it from peers", "shard", shard,
			"replica", replicaName(w.replica))
	}
	if c.host.Replica(shard) != w.replica || !w.lasting && !n.cluster.companyOf(shard) {
		return nil
	}
	st, _ := c.host.Status(shard)
	if st.Leading && len(st.Conf.GetVoters()) > 1 {
		for id := range st.Progress {
			if id != st.Replica && c.host.Transfer(shard, id) == nil {
				c.leaving[shard] = leaveTicks
				return nil
			}
		}
	}
	return c.end(loop, shard)
}

// end closes a group, with nothing of it left to be written.
func (c *committer) end(loop *replication.Loop, shard uint64) error {
	delete(c.leaving, shard)
	if err := loop.Pause(shard); err != nil {
		return err
	}
	c.host.Remove(shard)
	return nil
}

// leave ends the groups that have handed over, or cannot.
func (c *committer) leave(loop *replication.Loop) error {
	for shard, ticks := range c.leaving {
		if st, ok := c.host.Status(shard); ok && st.Leading && ticks > 0 {
			c.leaving[shard] = ticks - 1
			continue
		}
		if err := c.end(loop, shard); err != nil {
			return err
		}
	}
	return nil
}

// drop ends a group and lets the shard's goroutine delete what is left of it.
func (c *committer) drop(loop *replication.Loop, shard uint64, d *drop) error {
	if c.dropping[shard] {
		return nil
	}
	if held, _ := c.node.runner(shard).holds(); held != d.replica || held == 0 {
		return nil
	}
	if err := c.end(loop, shard); err != nil {
		return err
	}
	c.dropping[shard] = true
	c.node.toGroup(shard, d)
	return nil
}

// dropped goes on when all is deleted.
func (c *committer) dropped(loop *replication.Loop, shard uint64, d *drop) error {
	delete(c.dropping, shard)
	n := c.node
	if d.err != nil {
		n.opts.Logger.Error("cannot delete replica data", "shard", shard, "replica", replicaName(d.replica), "error",
			d.err)
		return nil
	}
	n.cluster.agreement.dropped.Add(1)
	n.opts.Logger.Info("deleted replica data", "shard", shard, "replica", replicaName(d.replica))
	if d.next != 0 {
		return c.welcome(loop, shard, d.next)
	}
	return nil
}

// welcome opens a replica of this node that it hears of for the first time. What an earlier replica held is deleted first.
func (c *committer) welcome(loop *replication.Loop, shard, replica uint64) error {
	n := c.node
	if shard != persistence.MetaShard && (shard < 1 || shard > uint64(n.Table().Len())) || c.dropping[shard] {
		return nil
	}
	var held uint64
	if shard != persistence.MetaShard {
		if n.comes(shard) {
			return nil
		}
		var failed bool
		if held, failed = n.runner(shard).holds(); held == 0 && failed { // it is not known yet which one it was
			return nil
		}
		if held == 0 {
			if err := errors.Join(n.store.SplitOff(shard), n.store.Unmake(shard)); err != nil { // of a split that this node passed by
				return err
			}
			if t := n.cluster.table.Load(); t != nil && t.Shard(shard) != nil && t.Shard(shard).Made(replica) {
				n.runner(shard).missed(replica)
				return nil
			}
		}
	}
	switch what, err := loop.Welcome(shard, replica, held); {
	case err != nil:
		n.opts.Logger.Error("cannot open replica", "shard", shardName(shard), "error", err)
	case what == replication.Outdated:
		return c.drop(loop, shard, &drop{replica: held, next: replica})
	case what == replication.Opened && shard != persistence.MetaShard:
		n.runner(shard).hold(replica)
	}
	return nil
}

// leftover deletes what is left of a replica that had learned of its removal when the node ended.
func (n *Node) leftover(shard uint64) error {
	replica, err := n.store.LastReplica(shard, func(id uint64) bool { return placement.NodeOf(id) == n.id })
	if err != nil || replica == 0 {
		return err
	}
	n.opts.Logger.Info("deleting the data of a removed replica", "shard", shard, "replica", replicaName(replica))
	return n.store.Drop(shard, replica)
}

// member tells whether a replica is in a configuration, in whatever way.
func member(conf *raftpb.ConfState, replica uint64) bool {
	for _, list := range [][]uint64{conf.GetVoters(), conf.GetLearners(), conf.GetVotersOutgoing(), conf.GetLearnersNext()} {
		if slices.Contains(list, replica) {
			return true
		}
	}
	return false
}

// repair looks for replicas of this node that are to go.
func (s *steward) repair(t *placement.Table) {
	now := s.node.now()
	for _, r := range s.node.runners() {
		wish := t.Shard(r.id)
		if wish == nil {
			continue
		}
		r.mu.Lock()
		replica, err, lasting, since := r.replica, r.err, r.lasting, r.since
		r.mu.Unlock()
		if replica == 0 && err != nil { // what is stored does not say which one it is
			if w, ok := wish.Replica(s.node.id); ok {
				r.hold(w.ID())
			}
			continue
		}
		report, fresh := s.reports.of(r.id, now)
		fresh = fresh && placement.NodeOf(report.Leader) != s.node.id
		if err != nil && !lasting && fresh && report.At-since > lastingAfter.Microseconds() && !errors.Is(err, entry.ErrTooNew) && member(report.Conf, replica) {
			r.mu.Lock()
			r.lasting = true
			r.mu.Unlock()
			r.leave()
		}
		w, wished := wish.Replica(s.node.id)
		if replica == 0 || wished && w.ID() == replica || wish.NextSerial <= placement.SerialOf(replica) || !fresh || member(report.Conf, replica) {
			delete(s.gone, r.id)
			continue
		}
		if at, seen := s.gone[r.id]; !seen {
			s.gone[r.id] = report.At
		} else if report.At-at >= goneAfter.Microseconds() { // a leader that is gone itself shows nothing: its successor may need a vote
			delete(s.gone, r.id)
			s.node.commit.post(work{shard: r.id, drop: &drop{replica: replica}})
		}
	}
}

// quarantined are the replicas of this node that are out of service for good.
func (c *cluster) quarantined() (list []*peerv1.QuarantinedReplica) {
	for _, r := range c.node.runners() {
		r.mu.Lock()
		if r.lasting && r.err != nil && r.replica != 0 {
			list = append(list, &peerv1.QuarantinedReplica{Shard: r.id, Replica: r.replica, Reason: r.err.Error()})
		}
		r.mu.Unlock()
	}
	return list
}

// outOfService is what one node reported of its replicas.
type outOfService struct {
	at   int64
	list []*peerv1.QuarantinedReplica
}

// takeQuarantined keeps what a node reports.
func (r *reports) takeQuarantined(now int64, node uint64, list []*peerv1.QuarantinedReplica) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.out == nil {
		r.out = map[uint64]outOfService{}
	}
	r.out[node] = outOfService{now, list}
}

// quarantined are all replicas that are out of service for good, by shard.
func (r *reports) quarantined(now int64) map[uint64][]uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	all := map[uint64][]uint64{}
	for node, o := range r.out {
		for _, q := range o.list {
			if now-o.at <= reportAge.Microseconds() && placement.NodeOf(q.GetReplica()) == node {
				all[q.GetShard()] = append(all[q.GetShard()], q.GetReplica())
			}
		}
	}
	return all
}

// overText is why a replica was not opened.
func overText(err error) error { return fmt.Errorf("the replica was already out of service: %w", err) }
