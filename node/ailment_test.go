package node

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/granary-dev/granary/cluster/placement/reconciler"
	"github.com/granary-dev/granary/test/testkit/simtime"
)

// room is a file system of which a test says how much is free.
type room struct {
	vfs.FS
	free atomic.Uint64
}

func (r *room) GetDiskUsage(string) (vfs.DiskUsage, error) {
	return vfs.DiskUsage{AvailBytes: r.free.Load()}, nil
}

// led is how many groups a node leads.
func (n *Node) led() int { return len(n.dir.Groups().Led) }

// TestFullDiskLeadsNothing: a node whose disk is full hands over all that it leads, is given nothing back while it is full, and
// says so. With room again it leads its share. With all disks full nobody hands over.
func TestFullDiskLeadsNothing(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newThree(t, 3, 8)
		disks := make([]*room, 3)
		for i := range disks {
			disks[i] = &room{FS: vfs.Default}
			disks[i].free.Store(1 << 40)
		}
		c.change = func(i int, o *ProcessOptions) { o.FS = disks[i] }
		c.start(0, 1, 2)
		c.settled(3)
		c.await("leaders are spread", func(n *Node) bool { return n.led() >= 2 })
		full := c.leader(1)
		c.count(0, 0, 200)
		disks[full].free.Store(1 << 20)
		n := c.procs[full].node
		c.await("the full node leads nothing", func(*Node) bool { return n.degraded() != "" && n.led() == 0 })
		c.count((full+1)%3, 200, 200)
		c.count(full, 400, 200) // it takes what is for others
		for end := time.Now().Add(1500 * time.Millisecond); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
			if got := n.led(); got > 0 {
				t.Errorf("the full node leads %d groups again", got)
				break
			}
		}
		c.await("everybody says that it is full", func(n *Node) bool {
			return strings.Contains(n.admin.View().Health().Sentence,
				"is unfit to lead: free disk space is down")
		})
		// all are full: nobody is better
		for _, d := range disks {
			d.free.Store(1 << 20)
		}
		c.await("all say that they are full", func(n *Node) bool { return n.degraded() != "" })
		handOvers := func() (sum uint64) {
			for _, p := range c.procs {
				sum += p.node.cluster.control.Transfers.Load()
			}
			return sum
		}
		// A transfer agreed before the disks filled may still be preparing its target.
		time.Sleep(5 * time.Second)
		before := handOvers()
		end := time.Now().Add(reconciler.RetryInterval + time.Second)
		for ; time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
			for _, p := range c.procs { // what one of them heard of the others is old
				for _, other := range c.procs {
					if other != p {
						p.node.dir.SetDegraded(other.node.engine.Node, "")
					}
				}
			}
		}
		if got := handOvers(); got != before {
			t.Errorf("%d groups handed over while all are full", got-before)
		}
		for _, d := range disks {
			d.free.Store(1 << 40)
		}
		c.await("all lead their share", func(n *Node) bool { return n.degraded() == "" && n.led() >= 2 })
		c.count(full, 600, 200)
		if got := c.total(full); got != 800 {
			t.Errorf("%d events, 800 were acknowledged", got)
		}
	})
}

// leader is the node that leads a shard.
func (c *three) leader(shard uint64) int {
	_, leader := c.follower(shard)
	return leader
}
