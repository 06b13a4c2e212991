package sim

import (
	"encoding/binary"
	"errors"
	"strings"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/granary-dev/granary/cluster/placement"
	"github.com/granary-dev/granary/cluster/replication/agreement"
	"github.com/granary-dev/granary/cluster/replication/replica"
	"github.com/granary-dev/granary/persistence"
	metav1 "github.com/granary-dev/granary/proto/granary/meta/v1"
)

// splits is how many shards of a world are split at most.
const splits = 3

// split lets an operator split a shard.
func (c *cluster) split() {
	t, n := c.table(), c.nodes[c.machine()]
	if c.spoiled != nil || t == nil || n == nil || !n.alive || t.Len() >= c.o.Shards+splits || t.Parting() != nil {
		return
	}
	c.count("shard split")
	c.parted = true
	split := &metav1.Command_SplitShard{SplitShard: &metav1.SplitShard{Shard: c.rnd.Uint64N(uint64(t.Len())) + 1}}
	n.propose(c.command(&metav1.Command{What: split}), func(*metav1.Result, error) {})
}

// diesBeforeItTells lets the leader of a shard that was just split crash now and then, when nobody else may know of it.
func (c *cluster) diesBeforeItTells(n *node, shard uint64) bool {
	if n.dir.Groups().Group(shard) == nil || c.healed || !c.chance(0.3) {
		return false
	}
	c.count("crash behind a split")
	n.alive = false
	c.after(0, func() {
		synctest.Wait()
		c.crash(n, n.disk.Crash(c.rnd.Uint64(), c.rnd.Float64()))
	})
	return true
}

// spoiled is a replica whose store was given something that no other one has.
type spoiled struct{ shard, replica uint64 }

// spoil plants a state in one replica. Until it is found, no fault may remove a replica, or a majority might get it.
func (c *cluster) spoil() bool {
	n := c.nodes[c.machine()]
	if c.spoiled != nil || n == nil || !n.alive || !c.redundant() || c.planned != nil && c.planned.of == n.disk {
		return false
	}
	s := n.shards[c.rnd.IntN(len(n.shards))]
	if s.Machine() == nil || s.Status().ID != n.host.Replica(s.Shard) {
		return false
	}
	if c.parted || draining(c.table()) != nil { // a split would copy the corruption
		return false
	}
	for _, r := range c.table().Shard(s.Shard).Replicas {
		if machine, _ := c.on(r.Node); c.nodes[machine].appliedOf(s.Shard) < s.Index().Floor().Index {
			return false // this voter might need a Raft snapshot from the diverged replica
		}
	}
	c.count("replica made to differ")
	c.spoiled = &spoiled{s.Shard, s.Status().ID}
	c.keepSpoiled(s)
	return true
}

// keepSpoiled plants the state if s is the spoiled replica and lacks it. A Raft snapshot removes the state, and would
// otherwise leave nothing for the consistency check to find.
func (c *cluster) keepSpoiled(s *shard) {
	if c == nil || c.spoiled == nil || *c.spoiled != (spoiled{s.Shard, s.Status().ID}) {
		return
	}
	if s.Machine() == nil || c.planned != nil && c.planned.of == s.node.disk {
		return
	}
	grain := persistence.AppendGrain(nil, "", "probe", "nobody")
	head, err := s.Index().Heads.Get(grain)
	if err == nil && head.Seq == 0 {
		c.trace("replica %s of s%d differs", name(s.Status().ID), s.Shard)
		err = s.plantHead(grain)
	}
	if err != nil {
		c.fail("a replica cannot be made to differ: %v", err)
	}
}

func (s *shard) plantHead(grain []byte) error {
	const headKey = 0x04
	prefix := append(binary.BigEndian.AppendUint64(nil, s.Shard), headKey)
	b := s.node.store.NewBatch()
	err := b.Set(append(prefix, grain...), []byte{99, 1, 1}, nil)
	return errors.Join(err, b.Commit(pebble.Sync), b.Close())
}

// checkVerdict fails the run if a consistency check accuses a replica that was not corrupted.
func (c *cluster) checkVerdict(shard uint64, v *agreement.Verdict) {
	for _, w := range v.Wrong {
		c.trace("s%d at %d: replica %s differs: %s", shard, v.Index, name(w.GetReplica()), w.What)
		if c.spoiled == nil || c.spoiled.shard != shard || v.Known && c.spoiled.replica != w.GetReplica() {
			c.fail("s%d at %d: replica %s differs without a fault: %s", shard, v.Index, name(w.GetReplica()), w.What)
		}
	}
}

// checkStatus fails the run if a replica is quarantined without an injected fault to explain it.
func (s *shard) checkStatus() {
	n, w, c, st := s.node, s.node.world, s.node.world.cluster, s.Status()
	if c != nil && c.spoiled != nil && c.spoiled.shard == s.Shard &&
		placement.NodeOf(c.spoiled.replica) == n.self && c.spoiled.replica != st.ID {
		c.spoiled = nil // deleted
	}
	known := s.failed
	if s.failed = st.Err != nil; known || !s.failed {
		return
	}
	// After a restart, only the text of the cause is left.
	switch why := st.Err.Error(); {
	case strings.Contains(why, replica.ErrMissedSplit.Error()):
		w.count("split missed")
	case c != nil && strings.Contains(why, persistence.ErrNoRoom.Error()):
		w.count("no room for a split")
		n.after(operatorDelay, s.restartWithRoom)
	case c != nil && st.Permanent && c.spoiled != nil && *c.spoiled == spoiled{s.Shard, st.ID}:
		w.trace("n%d s%d: replica %s is retired", n.self, s.Shard, name(st.ID))
	case !w.damaged(n, why):
		w.fail("n%d s%d fails: %s", n.self, s.Shard, why)
	}
}

// operatorDelay gives the reconciler time to replace a failed replica.
const operatorDelay = 8 * time.Second

// restartWithRoom is the operator's remedy for a replica that ran out of space and could not be replaced.
func (s *shard) restartWithRoom() {
	if n, st := s.node, s.Status(); st.Err != nil && !st.Permanent {
		n.world.room()
		synctest.Wait()
		n.world.crash(n, n.disk.Crash(n.world.rnd.Uint64(), 1))
	}
}
