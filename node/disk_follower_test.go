package node

import (
	"fmt"
	"testing"

	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/cluster/routing/answer"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/simtime"
	"github.com/granary-dev/granary/test/testkit/testdisk"
)

// newFullFollower returns a cluster that took more events than its first node had room for. Clients use that node.
func newFullFollower(t *testing.T) *filling {
	c := newFilling(t, 3, nil)
	c.write("deleted", erasedText)
	c.leave(volumeReserve/2 + jobSize)
	c.await("the full node leads nothing", func(*Node) bool { return c.procs[0].node.led() == 0 })
	c.backlog()
	c.backlog()
	c.write("late", keptText)
	c.Expect(c.state("late", 0, codes.OK), keptText)
	c.awaitFree(volumeReserve * 3 / 8)
	return c
}

// awaitFree waits, because compactions and Raft snapshots borrow from the reserve.
func (c *filling) awaitFree(least int64) {
	c.t.Helper()
	testkit.SucceedsSoon(c.t, func() error {
		if free := c.volumes[0].Size.Load() - c.volumes[0].Used(); free < least {
			return fmt.Errorf("the full follower has %d MiB free, want at least %d", free>>20, least>>20)
		}
		return nil
	})
}

func (c *filling) awaitCaughtUp() {
	c.t.Helper()
	for _, r := range c.procs[2].node.engine.All() {
		applied := r.Status().Applied
		c.await("all replicas have caught up", func(n *Node) bool {
			return n.engine.Get(r.Shard).Status().Applied >= applied
		})
	}
}

func TestFullFollowerKeepsItsReserve(t *testing.T) {
	t.Parallel()
	simtime.Run(t, "catches up after a restart and with room", func(t *testing.T) {
		c := newFullFollower(t)
		c.leave(volumeReserve * 15 / 32)
		c.awaitStatus(1, "fault tolerance: 0 nodes")
		c.restart(0)
		c.backlog()
		c.awaitFree(volumeReserve / 4)
		c.volumes[0].Size.Store(0)
		c.awaitCaughtUp()
		c.kill(1)
		c.await("it completes the quorum", func(*Node) bool { return c.send("new", nil) == nil })
		c.Expect(c.state("late", 0, codes.OK), keptText)
	})
	simtime.Run(t, "erases and compacts", func(t *testing.T) {
		c := newFullFollower(t)
		c.delete("deleted")
		c.must(errorOf(c.DeleteSubscription(t.Context(), &pb.DeleteSubscriptionRequest{Subscription: "workers"})))
		c.must(errorOf(c.DeleteTopic(t.Context(), &pb.DeleteTopicRequest{Topic: "jobs"})))
		c.compact()
		c.await("the deleted grain is erased", func(n *Node) bool {
			found, err := testdisk.FilesWith(t.Context(), n.opts.DataDir, erasedText)
			return err == nil && len(found) == 0
		})
	})
	simtime.Run(t, "truncates its log without copying segments", func(t *testing.T) {
		c := newFilling(t, 3, nil)
		c.leave(volumeReserve * 11 / 32) // as after a large Raft snapshot
		c.await("the full node leads nothing", func(*Node) bool { return c.procs[0].node.led() == 0 })
		for _, key := range []string{"by-snapshot", "by-append"} {
			c.write(key, keptText)
			c.compact()
		}
		if n := c.procs[0].node.engine.Archiver.Fetched.Load(); n > 0 {
			t.Errorf("the full follower copied %d segments", n)
		}
	})
	simtime.Run(t, "commits a deletion when a quorum needs it", func(t *testing.T) {
		c := newFilling(t, 3, nil) // without a backlog, so that the follower has the room to catch up
		c.write("deleted", erasedText)
		c.leave(volumeReserve/2 - 4*jobSize)
		c.await("the full node leads nothing", func(*Node) bool { return c.procs[0].node.led() == 0 })
		c.write("late", keptText)
		c.kill(1)
		c.delete("deleted")
		c.Expect(c.state("deleted", 0, codes.OK), "")
		c.awaitRefusal()

		c.leave(volumeReserve / 16)
		c.await("settings are refused too", func(*Node) bool {
			err := errorOf(granaryv1.NewRetentionServiceClient(c.Conn).SetPolicy(t.Context(),
				&granaryv1.SetPolicyRequest{Policy: &granaryv1.RetentionPolicy{Kind: "note"}}))
			return err != nil && answer.FromStatus(err).Reason == answer.DiskFull
		})
		c.Expect(c.state("late", 0, codes.OK), keptText)
	})
}
