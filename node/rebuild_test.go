package node

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/granary-dev/granary/cluster/replication/multiraft"
	"github.com/granary-dev/granary/test/testkit/simtime"
)

// loseWAL kills a node that knows its peers and takes its WALs away. It returns a function that puts them back.
func (c *three) loseWAL(node int) (restore func()) {
	c.t.Helper()
	c.await("peers are remembered", func(n *Node) bool { return len(n.store.Identity().Peers) > 0 })
	c.kill(node)
	paths, elsewhere := c.files(node, ".log"), c.t.TempDir()
	move := func(from, to string) {
		for _, path := range paths {
			name := filepath.Base(path)
			if err := os.Rename(filepath.Join(from, name), filepath.Join(to, name)); err != nil {
				c.t.Fatal(err)
			}
		}
	}
	move(c.dirs[node], elsewhere)
	return func() { move(elsewhere, c.dirs[node]) }
}

// The first node has no join addresses and a default name, and must still replace itself instead of bootstrapping.
func TestFirstNodeRebuildsAfterLosingItsWAL(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newThree(t, 3, 2)
		c.change = func(i int, o *ProcessOptions) {
			o.Cluster.NodeName, o.Cluster.Expect, o.Cluster.Seeds = "", 0, c.gossip[:min(i, 1)]
		}
		c.start(0)
		c.start(1, 2)
		c.settled(3)
		c.count(0, 0, 1000)
		old := c.procs[0].node.store.Identity()
		c.loseWAL(0)
		c.count(1, 1000, 500)
		c.start(0)
		id := c.procs[0].node.store.Identity()
		if id.ClusterID != old.ClusterID || id.NodeID == old.NodeID {
			t.Fatalf("%+v came back as %+v", old, id)
		}
		c.files(0, "damaged-1/MANIFEST-*")
		c.await("the old node is replaced in every group", func(n *Node) bool {
			for _, l := range n.dir.Groups().Led {
				if multiraft.ReplicaOn(l.Conf, old.NodeID) != 0 {
					return false
				}
			}
			return n.dir.Placement().Member(old.NodeID) == nil
		})
		c.settled(3)
		c.kill(0)
		c.start(0)
		c.kill(1)
		c.count(0, 1500, 500)
		if got := c.total(0); got != 2000 {
			t.Errorf("%d events, want 2000", got)
		}
		c.stop()
		c.whole()
	})
}

// A node that may hold the only copy refuses and changes nothing, so that restoring its files loses nothing.
func TestNoRebuildWithoutQuorum(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct{ nodes, factor, voters, damaged int }{
		"replication factor 1": {3, 1, 1, 1},
		"two nodes":            {2, 3, 1, 1},
		"two of three damaged": {3, 3, 3, 2},
	} {
		simtime.Run(t, name, func(t *testing.T) {
			c := newThree(t, test.nodes, 1)
			c.change = func(_ int, o *ProcessOptions) {
				o.Cluster.ReplicationFactor, o.Cluster.namePatience = test.factor, 10*time.Second
			}
			c.start([]int{0, 1, 2}[:test.nodes]...)
			if test.voters > 1 {
				c.settled(test.voters)
			}
			c.count(0, 0, 100)
			follower, leader := c.follower(1)
			damaged := []int{leader, follower}[:test.damaged]
			var restores []func()
			for _, i := range damaged {
				restores = append(restores, c.loseWAL(i))
			}
			says(t, refused(t, c.options(leader)), ".log is missing", "shard 1", "granary salvage")
			for _, restore := range restores {
				restore()
			}
			c.start(damaged...)
			c.count(leader, 100, 10)
			if got := c.total(leader); got != 110 {
				t.Errorf("%d events, want 110", got)
			}
		})
	}
}
