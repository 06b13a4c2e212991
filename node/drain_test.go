package node

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/granary-dev/granary/cluster/placement"
	metav1 "github.com/granary-dev/granary/proto/granary/meta/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/simtime"
)

// cluster calls the ClusterService of a node.
func (c *three) cluster(by int) granaryv1.ClusterServiceClient {
	c.t.Helper()
	return granaryv1.NewClusterServiceClient(c.client(by).Conn)
}

// id of a node in the cluster.
func (c *three) id(i int) uint64 { return c.procs[i].node.engine.Node }

// hasLeft waits until the others hold a node for no member.
func (c *three) hasLeft(id uint64) {
	c.t.Helper()
	// one that has left itself hears of nothing any more
	c.await("a drained node is no member any more", func(n *Node) bool {
		return n.engine.Node == id || n.cluster.net.Left.Load() || n.dir.Placement().Member(id) == nil
	})
}

// TestDrain: a node of four is drained; its leaders and replicas are with the others, it is no member any more and votes
// nowhere, what was acknowledged is there, its door is shut, and it is not let in again.
func TestDrain(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newThree(t, 4, 8)
		c.start(0, 1, 2, 3)
		c.level(4)
		c.count(0, 0, 200)
		id := c.id(3)
		r, err := c.cluster(0).DrainNode(t.Context(), &granaryv1.DrainNodeRequest{Node: "n4"})
		if err != nil {
			t.Fatal(err)
		}
		if r.GetNode() != id || !r.GetChanged() || r.GetState() != granaryv1.DrainState_DRAIN_STATE_UNDER_WAY ||
			r.GetReplicas() == 0 {
			t.Errorf("drain: %v", r)
		}
		begun := time.Now()
		c.hasLeft(id)
		t.Logf("drained within %v", time.Since(begun))
		c.count(1, 200, 200)
		c.await("a node that has left looks for no other: they would refuse it, and log that as an error",
			func(n *Node) bool {
				_, looks := n.cluster.net.Address(c.id(0))
				return n.engine.Node != id || !looks
			})
		c.await("no group has the node", func(n *Node) bool {
			for _, l := range n.dir.Groups().Led {
				for _, list := range [][]uint64{l.Conf.Voters, l.Conf.Learners, l.Conf.VotersOutgoing} {
					for _, replica := range list {
						if placement.NodeOf(replica) == id {
							return false
						}
					}
				}
			}
			return true
		})
		ctx, cancel := context.WithTimeout(t.Context(), hang)
		defer cancel()
		if err := c.procs[3].Shutdown(ctx); err != nil {
			t.Errorf("a drained node is stopped: %v", err)
		}
		c.procs[3] = nil
		if got := c.total(2); got != 400 {
			t.Errorf("%d events are known, 400 were acknowledged", got)
		}
		for range 5 { // it knows itself that it was drained, and hears from the others that it has left, in any order
			p, err := Serve(t.Context(), c.options(3))
			if err == nil {
				c.procs[3] = p
				select {
				case err = <-p.Done():
				case <-time.After(hang):
				}
				c.kill(3)
			}
			if err == nil || !strings.Contains(err.Error(), "left the cluster") || strings.Contains(err.Error(), "\n") {
				t.Fatalf("a drained node starts again: %v", err)
			}
		}
		if r, err := c.cluster(0).DrainNode(t.Context(), &granaryv1.DrainNodeRequest{Node: "n4"}); err != nil ||
			r.GetState() != granaryv1.DrainState_DRAIN_STATE_LEFT || r.GetChanged() {
			t.Errorf("drained again: %v %v", r, err)
		}
	})
}

// TestDrainIsKnown: whoever is asked for a drain, or to take one back, says so when it is asked next how the drain goes.
func TestDrainIsKnown(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newThree(t, 4, 16)
		c.start(0, 1, 2, 3)
		c.level(4)
		for i := range 8 {
			asked, cancel, want := c.cluster(i/2%4), i%2 == 1, granaryv1.DrainState_DRAIN_STATE_UNDER_WAY
			if cancel {
				want = granaryv1.DrainState_DRAIN_STATE_UNSPECIFIED
			}
			if _, err := asked.DrainNode(t.Context(), &granaryv1.DrainNodeRequest{Node: "n4", Cancel: cancel}); err != nil {
				t.Fatal(err)
			}
			r, err := asked.ListNodes(t.Context(), &granaryv1.ListNodesRequest{})
			if err != nil {
				t.Fatal(err)
			}
			for _, n := range r.GetNodes() {
				if n.GetName() == "n4" && n.GetDrain() != want {
					t.Errorf("n%d, asked for a drain (cancel: %v), says next: %v", i/2%4+1, cancel, n.GetDrain())
				}
			}
			c.await("all know", func(n *Node) bool { return n.dir.Placement().Named("n4").Draining() != cancel })
		}
	})
}

// level waits until all shards are led as every node knows, by groups that are as they are wished, with three voters, and
// replicas and leaders are spread evenly over so many members.
func (c *three) level(members int) {
	c.t.Helper()
	c.await(fmt.Sprint("all is level on ", members, " nodes"), func(n *Node) bool {
		t := n.dir.Placement()
		if t == nil {
			return false
		}
		held, led := map[uint64]int{}, map[uint64]int{}
		for m := range t.Members() {
			held[m.ID] = 0
		}
		for s := range t.Groups() {
			leader, ok := n.dir.Leader(s.ID)
			if !ok || s.Voters() != 3 {
				return false
			}
			if s.ID == placement.MetaShard {
				continue
			}
			led[leader]++
			for _, r := range s.Replicas {
				held[r.Node]++
			}
		}
		for _, l := range n.dir.Groups().Led {
			if w := t.Shard(l.Shard); w == nil || !placement.Agrees(w, l.Conf) {
				return false
			}
		}
		counts := func(by map[uint64]int) (all []int) {
			for id := range held {
				all = append(all, by[id])
			}
			return all
		}
		return len(held) == members && slices.Max(counts(held))-slices.Min(counts(held)) <= 1 && slices.Max(counts(led))-slices.Min(counts(led)) <= 1
	})
}

// TestRemovedNodeEnds: a node that is taken out of the cluster while it runs, as happens to one that stood still for long, ends and
// says why.
func TestRemovedNodeEnds(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newThree(t, 3, 2)
		c.start(0, 1, 2)
		c.settled(3)
		cmd := &metav1.Command{What: &metav1.Command_RemoveNode{RemoveNode: &metav1.RemoveNode{Node: c.id(2)}}}
		if r, err := c.procs[0].node.cluster.net.Propose(t.Context(), cmd); err != nil || placement.Refusal(cmd, r) != nil {
			t.Fatal(r, err)
		}
		select {
		case err := <-c.procs[2].Done():
			if err == nil || !strings.Contains(err.Error(), "left the cluster") {
				t.Errorf("it ended with %v", err)
			}
		case <-time.After(time.Minute):
			t.Error("it runs on")
		}
	})
}

func TestDrainIsRefusedBesideASuspectNode(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newThree(t, 4, 4)
		c.start(0, 1, 2, 3)
		c.level(4)
		c.await("all nodes are up", func(n *Node) bool { return n.admin.View().Health().Up == 4 })
		c.kill(3)
		testkit.Eventually(t, "n1 misses n4", func() bool { return c.procs[0].node.admin.View().Health().Up == 3 })
		_, err := c.cluster(0).DrainNode(t.Context(), &granaryv1.DrainNodeRequest{Node: "n2"})
		says(t, fmt.Sprint(err), "is down or not responding: 2 nodes would remain")
	})
}
