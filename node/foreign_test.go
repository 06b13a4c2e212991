package node

import (
	"fmt"
	"testing"
	"time"

	"github.com/granary-dev/granary/cluster/network/membership"
	"github.com/granary-dev/granary/persistence"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/simtime"
)

// TestStrangerAmongThePeers: a node of another cluster of the same name, with the same number as one of this cluster, runs at the
// address of a node that is gone, while a node is started whose own peers are all down. It waits for them, and goes on when they are
// back.
func TestStrangerAmongThePeers(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newThree(t, 3, 2)
		c.start(0, 1, 2)
		c.settled(3)
		c.count(0, 0, 20)
		var first, second, gone int // the first has the number that the stranger has
		for i, p := range c.procs {
			if p.node.engine.Node == 1 {
				first, second, gone = i, (i+1)%3, (i+2)%3
			}
		}
		for i := range 3 {
			c.kill(i)
		}
		other := newThree(t, 1, 2)
		other.gossip[0] = c.gossip[gone]
		alone := other.options(0)
		alone.Cluster.Seeds, alone.Cluster.Expect = nil, 1
		// its store's id is the least there is, so that it comes first in lists
		store, err := persistence.Open(persistence.Options{Dir: alone.DataDir, Shards: alone.Shards,
			StoreID: fmt.Sprintf("%032x", 1), Unregistered: alone.Cluster.Several(),
			CacheBytes: 1 << 20, GatherBytes: alone.gatherBytes})
		if err == nil {
			err = store.Close()
		}
		if err == nil {
			other.procs[0], err = Serve(t.Context(), alone)
		}
		if err != nil {
			t.Fatal(err)
		}
		p := other.procs[0]
		started := make(chan error, 1)
		go func() {
			p, err := Serve(t.Context(), c.options(first))
			if err == nil {
				c.procs[first] = p
			}
			started <- err
		}()
		seen := func() bool {
			for _, m := range p.node.cluster.net.Members.Members() {
				if !m.Self && m.Status == membership.Alive {
					return true
				}
			}
			return false
		}
		testkit.Eventually(t, "the two nodes meet", seen)
		time.Sleep(time.Second)
		c.start(second)
		if err := <-started; err != nil {
			t.Fatalf("a node whose peers were down has ended: %v", err)
		}
		select {
		case err := <-c.procs[first].Done():
			t.Fatal(fmt.Errorf("it has ended: %w", err))
		default:
		}
		c.count(first, 20, 20)
		if got := c.total(second); got != 40 {
			t.Errorf("%d events, 40 were acknowledged", got)
		}
	})
}
