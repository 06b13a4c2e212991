package node

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/network/transport"
	"github.com/granary-dev/granary/cluster/placement"
	"github.com/granary-dev/granary/cluster/replication/multiraft"
	"github.com/granary-dev/granary/cluster/replication/replica"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/simtime"
)

// newAgreeing is a cluster of three that compares its replicas several times a second.
func newAgreeing(t *testing.T, shards int) *three {
	t.Helper()
	c := newThree(t, 3, shards)
	c.agree = 100 * time.Millisecond
	c.start(0, 1, 2)
	c.settled(3)
	return c
}

// replica is the replica of a shard that a node holds.
func (c *three) replica(node int, shard uint64) uint64 {
	id, _ := c.procs[node].node.holds(shard)
	return id
}

// follower is a node that does not lead a shard, and the one that does, once that is the one that is to.
func (c *three) follower(shard uint64) (follower, leader int) {
	c.t.Helper()
	c.await("the shard is led where it is to be", func(n *Node) bool {
		t := n.dir.Placement()
		id, ok := n.dir.Leader(shard)
		return ok && (t.Shard(shard).Preferred == 0 || t.Shard(shard).Preferred == id)
	})
	for _, p := range c.procs {
		if id, ok := p.node.dir.Leader(shard); ok {
			leader = slices.IndexFunc(c.procs, func(p *Process) bool { return p.node.engine.Node == id })
			return (leader + 1) % 3, leader
		}
	}
	c.t.Fatal("nobody leads")
	return 0, 0
}

func (c *three) differences() (n uint64) {
	for _, p := range c.procs {
		n += p.node.engine.Differences.Load()
	}
	return n
}

// alter writes a key of a shard into a node's store past everything.
func (c *three) alter(node int, k, v []byte) {
	c.t.Helper()
	b := c.procs[node].node.store.NewBatch()
	defer b.Close()
	if err := b.Set(k, v, nil); err != nil {
		c.t.Fatal(err)
	}
	if err := b.Commit(pebble.Sync); err != nil {
		c.t.Fatal(err)
	}
}

// rebuilt waits until a node has another replica of a shard than it had, and all is as wished.
func (c *three) rebuilt(node int, shard, old uint64) {
	c.t.Helper()
	on := c.procs[node].node.engine.Node
	c.await(fmt.Sprintf("node %d has another replica of shard %d than %s", node+1, shard, multiraft.ReplicaName(old)),
		func(n *Node) bool {
			id, failed := n.holds(shard)
			return n.engine.Node != on || id != 0 && id != old && !failed && placement.SerialOf(id) > placement.SerialOf(old)
		})
	c.settled(3)
}

// same waits until all nodes have the same of all shards, read from their stores, with everything written that is derived.
func (c *three) same() {
	c.t.Helper()
	for shard := uint64(1); shard <= uint64(c.shards); shard++ {
		testkit.SucceedsSoon(c.t, func() error {
			var got []string
			for _, p := range c.procs {
				p.node.engine.Get(shard).Inspect(c.t.Context(), func(s *actors.Shard) {
					var none actors.Effects
					if err := s.Step(p.node.dir.Now(), actors.Checkpoint{}, &none); err != nil {
						c.t.Error(err)
					}
				})
				got = append(got, p.node.sighted(c.t, shard))
			}
			if got[0] != got[1] || got[1] != got[2] {
				return fmt.Errorf("shard %d: %q", shard, got)
			}
			return nil
		})
	}
}

func (n *Node) sighted(t *testing.T, shard uint64) string {
	sight, err := n.store.Sight(shard)
	if err != nil {
		t.Fatal(err)
	}
	defer sight.Close()
	applied := n.engine.Get(shard).Status().Applied
	log, err := sight.Log(1, applied)
	if err != nil {
		return err.Error()
	}
	keys, err := sight.Keys(nil)
	if err != nil {
		return err.Error()
	}
	return fmt.Sprintf("applied %d log %x keys %x", applied, log, keys)
}

// headKey is the key of the head of a probe, and its shard.
func (c *three) headKey(grain string) (shard uint64, k []byte) {
	shard = c.procs[0].node.Table().ShardOf("", "probe", []byte(grain))
	k = append(binary.BigEndian.AppendUint64(nil, shard), 0x04)
	return shard, persistence.AppendGrain(k, "", "probe", grain)
}

// TestAgreementFindsAWrongHead: a derived key of a follower is altered while the cluster runs; the leader finds it, and the
// follower is rebuilt under another id. What was acknowledged is there, by every node.
func TestAgreementFindsAWrongHead(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newAgreeing(t, 2)
		c.count(0, 0, 200)
		shard, k := c.headKey("p7")
		bad, leader := c.follower(shard)
		old := c.replica(bad, shard)
		c.same() // what is altered now, no checkpoint will write again
		if n := c.differences(); n != 0 {
			t.Fatalf("%d differences before anything was altered", n)
		}
		c.alter(bad, k, []byte{99, 1, 1})
		c.count(leader, 200, 5) // not of the grain whose head is wrong
		c.rebuilt(bad, shard, old)
		if n := c.differences(); n == 0 {
			t.Error("nobody counted a difference")
		}
		if err := c.procs[bad].node.store.Usable(shard, old); err == nil {
			t.Errorf("replica %s may be opened again", multiraft.ReplicaName(old))
		}
		c.count(bad, 205, 95)
		c.same()
		for by := range 3 {
			if got := c.total(by); got != 300 {
				t.Errorf("node %d knows %d events, 300 were acknowledged", by+1, got)
			}
		}
	})
}

// TestAgreementFindsAWrongLeader: the same, where the one that leads is wrong: it hands over, and is rebuilt.
func TestAgreementFindsAWrongLeader(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newAgreeing(t, 2)
		c.count(0, 0, 200)
		shard, k := c.headKey("p7")
		_, bad := c.follower(shard)
		old := c.replica(bad, shard)
		c.same()
		c.alter(bad, k, []byte{99, 1, 1})
		c.rebuilt(bad, shard, old)
		c.count(bad, 200, 50)
		c.same()
		for by := range 3 {
			if got := c.total(by); got != 250 {
				t.Errorf("node %d knows %d events, 250 were acknowledged", by+1, got)
			}
		}
	})
}

// TestAgreementFindsAWrongLog: an entry in the log of a follower is altered, with checksums that are right for it.
func TestAgreementFindsAWrongLog(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newAgreeing(t, 2)
		c.count(0, 0, 100)
		shard, _ := c.headKey("p7")
		bad, leader := c.follower(shard)
		old := c.replica(bad, shard)
		c.same()
		k := binary.BigEndian.AppendUint64(append(binary.BigEndian.AppendUint64(nil, shard), 0x01), 1)
		c.alter(bad, k, entry.AppendFrame(nil, shard, 1, 1, 0, []byte("something else")))
		c.rebuilt(bad, shard, old)
		c.count(leader, 100, 50)
		c.same()
	})
}

// TestRemovedReplicaStaysRemoved: a replica in quarantine is so behind a restart, and is rebuilt then; what it was is never
// opened again, and its data is gone.
func TestRemovedReplicaStaysRemoved(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newAgreeing(t, 2)
		c.count(0, 0, 100)
		shard, _ := c.headKey("p7")
		bad, leader := c.follower(shard)
		old := c.replica(bad, shard)
		c.same()
		// the verdict of a leader, and the end of the node before it is rebuilt
		node := c.procs[bad].node
		if err := node.store.Quarantine(shard, old, "a test"); err != nil {
			t.Fatal(err)
		}
		c.kill(bad)
		c.count(leader, 100, 50)
		c.start(bad)
		node = c.procs[bad].node
		c.await("the replica is out of service", func(n *Node) bool {
			id, failed := n.holds(shard)
			return n != node || failed && id == old || id != old
		})
		if node.commitHas(shard, old) {
			t.Fatal("a replica in quarantine was opened")
		}
		c.rebuilt(bad, shard, old)
		c.same()
		now := c.replica(bad, shard)
		// a message for the old replica, as one that was long on its way, opens nothing
		one, to := uint64(1), old
		node.engine.ReceiveRaft(c.procs[leader].node.engine.Node, []transport.RaftMessage{{Shard: shard,
			M: &raftpb.Message{Type: raftpb.MsgHeartbeat.Enum(), To: &to, From: &one, Term: &one}}})
		c.kill(bad)
		c.start(bad)
		c.settled(3)
		if got := c.replica(bad, shard); got != now {
			t.Errorf("after a restart the replica is %s, it was %s", multiraft.ReplicaName(got), multiraft.ReplicaName(now))
		}
		if err := c.procs[bad].node.store.Usable(shard, old); !errors.Is(err, persistence.ErrReplicaOver) ||
			!strings.Contains(err.Error(), "removed") {
			t.Errorf("the old replica: %v", err)
		}
		c.same()
	})
}

// TestDroppedReplicaNeverVotes: what a replica held is deleted, without a quarantine before, and the node dies and comes back.
// Messages for the replica are still on their way, and the others still count it as a voter; but it has forgotten its votes, so
// it must not be opened again, and without the leader there is no majority until that is back.
func TestDroppedReplicaNeverVotes(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newThree(t, 3, 1)
		c.start(0, 1, 2)
		c.settled(3)
		c.count(0, 0, 100)
		bad, leader := c.follower(1)
		old := c.replica(bad, 1)
		node := c.procs[bad].node
		node.engine.Get(1).Post(replica.Remove{ID: old})
		c.await("the replica is dropped", func(n *Node) bool {
			return n != node || n.engine.Deleted.Load() == 1
		})
		c.kill(bad)
		c.start(bad)
		c.count(leader, 100, 20) // so that there are messages for it, by the other follower's vote
		c.kill(leader)
		for end := time.Now().Add(3 * time.Second); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
			if held := c.replica(bad, 1); held != 0 {
				t.Fatalf("replica %s is open again", multiraft.ReplicaName(held))
			}
			for i, p := range c.procs {
				if p == nil {
					continue
				}
				for _, l := range p.node.dir.Groups().Led {
					if l.Shard == 1 {
						t.Fatalf("node %d was elected by a replica that has forgotten its votes", i+1)
					}
				}
			}
		}
		if err := c.procs[bad].node.store.Usable(1, old); !errors.Is(err, persistence.ErrReplicaOver) ||
			!strings.Contains(err.Error(), "was removed") {
			t.Errorf("the replica that was dropped: %v", err)
		}
		c.start(leader)
		c.count(leader, 120, 20)
		if got := c.total(leader); got != 140 {
			t.Errorf("%d events are known, 140 were acknowledged", got)
		}
	})
}

// commitHas tells whether a node's groups know a replica's leader, as they do while it is open.
func (n *Node) commitHas(shard, replica uint64) bool {
	_, open := n.dir.Groups().Leaders[shard]
	held, _ := n.holds(shard)
	return open && held == replica
}
