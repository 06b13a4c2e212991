package node

import (
	"fmt"
	"net"
	"os"
	"testing"
	"time"

	"github.com/granary-dev/granary/test/testkit/simtime"
)

// runStandalone publishes events to a standalone node, stops it and returns how many it has.
func (c *three) runStandalone(i, events int) int {
	c.t.Helper()
	o := c.options(i)
	o.Cluster = ClusterOptions{}
	p, err := Serve(c.t.Context(), o)
	c.must(err)
	c.procs[i] = p
	defer c.kill(i)
	c.count(i, 0, events)
	return c.total(i)
}

func TestStandaloneNodeGrowsIntoACluster(t *testing.T) {
	t.Parallel()
	for _, expect := range []int{0, 3} {
		simtime.Run(t, fmt.Sprint("bootstrap_expect=", expect), func(t *testing.T) {
			c := newThree(t, 3, 2)
			c.change = func(_ int, o *ProcessOptions) { o.Cluster.Expect = expect }
			c.runStandalone(0, 100)
			if expect == 0 {
				c.start(0) // it serves without the others
				c.start(1, 2)
			} else {
				c.start(0, 1, 2)
			}
			c.settled(3)
			c.kill(0)
			c.count(1, 100, 50)
			if got := c.total(2); got != 150 {
				t.Errorf("the new nodes have %d events, want 150", got)
			}
		})
	}
}

func TestStandaloneDataIsNotMerged(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newThree(t, 2, 2)
		c.runStandalone(0, 10)
		c.must(os.CopyFS(c.dirs[1], os.DirFS(c.dirs[0]))) // gossip hides the original behind a copy with more starts
		c.runStandalone(1, 10)
		c.start(0)
		says(t, refused(t, c.options(1)), "standalone node's data", c.gossip[0], "already belongs to a cluster")
		if first, second := c.total(0), c.runStandalone(1, 0); first != 10 || second != 20 {
			t.Errorf("the nodes have %d and %d events, want 10 and 20", first, second)
		}
	})
}

// A silent seed keeps the node with the data from bootstrapping for seconds, while the empty nodes have enough votes.
func TestEmptyNodesWaitForStandaloneData(t *testing.T) {
	t.Parallel()
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	c := newThree(t, 3, 2)
	c.runStandalone(0, 100)
	c.change = func(i int, o *ProcessOptions) {
		o.Cluster.Expect, o.Cluster.Seeds = 2, c.gossip[:1]
		if i == 0 {
			o.Cluster.Seeds = append([]string{silent.Addr().String()}, c.gossip...)
		}
	}
	c.start(0, 1, 2)
	if got := c.total(2); got != 100 {
		t.Errorf("the cluster has %d events, want 100", got)
	}
}

func TestRefusedNodeJoinsUnderAnotherName(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := founded(t, 2)
		o := c.options(1)
		o.Cluster.NodeName, o.Cluster.namePatience = "n1", time.Millisecond
		says(t, refused(t, o), "choose another name")
		c.start(1)
		c.await("n2 is a member", func(n *Node) bool { return n.dir.Placement().Named("n2") != nil })
	})
}
