package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/granary-dev/granary/cluster/network/peer"
	"github.com/granary-dev/granary/cluster/replication/multiraft"
	"github.com/granary-dev/granary/persistence"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit/simtime"
)

func (c *three) bootstrapNode() int {
	return slices.IndexFunc(c.procs, func(p *Process) bool { return p.node.engine.Node == 1 })
}

func TestFirstEventsSurviveTheBootstrapNode(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newThree(t, 3, 8)
		c.start(0, 1, 2)
		first := c.bootstrapNode()
		for _, g := range c.procs[first].node.dir.Groups().Led {
			if len(g.Conf.Voters) != 3 {
				t.Fatalf("serving while %s has voters %v", multiraft.ShardName(g.Shard), g.Conf.Voters)
			}
		}
		c.count(first, 0, 50)
		c.kill(first)
		c.count((first+1)%3, 50, 50)
		if got := c.total((first + 1) % 3); got != 100 {
			t.Errorf("%d of 100 acknowledged events", got)
		}
	})
}

func TestWipedBootstrapNodeStops(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newThree(t, 3, 2)
		peer, seeds := "", []string(nil)
		c.change = func(i int, o *ProcessOptions) {
			o.Cluster.Expect = 0
			if i == 0 {
				o.Cluster.Seeds = seeds
				if peer != "" {
					o.Cluster.ListenPeer = peer
				}
			}
		}
		c.start(0, 1, 2)
		c.settled(3)
		c.count(0, 0, 50)
		old := c.procs[0].node.cluster.net.Gossip.PeerAddress
		host, _, _ := net.SplitHostPort(old)
		c.kill(0)
		for _, peer = range []string{old, net.JoinHostPort(host, "0")} { // found by a link, then by gossip alone
			c.dirs[0] = t.TempDir()
			says(t, refused(t, c.options(0)), "bootstrapped a second cluster", "start with join")
			restart := c.options(0)
			restart.Cluster.ListenPeer, restart.Cluster.ListenGossip = host+":0", host+":0" // where nobody finds it
			says(t, refused(t, restart), "DUPLICATE-CLUSTER")
		}
		c.dirs[0], seeds = t.TempDir(), c.gossip[1:]
		c.start(0)
		c.count(0, 50, 50)
		if got := c.total(0); got != 100 {
			t.Errorf("%d of 100 acknowledged events after rejoining", got)
		}
	})
}

// newGrown returns a cluster of two whose first node has no join addresses and keeps its peer address.
func newGrown(t *testing.T) *three {
	c, address := newThree(t, 2, 2), ""
	c.change = func(i int, o *ProcessOptions) {
		o.Cluster.Expect = 0
		if i == 0 {
			o.Cluster.Seeds, o.Cluster.ListenPeer = nil, cmp.Or(address, o.Cluster.ListenPeer)
		}
	}
	c.start(0, 1)
	c.await("linked", func(n *Node) bool { return n.cluster.net.Linked(3 - n.engine.Node) })
	address = c.procs[0].node.cluster.net.Gossip.PeerAddress
	return c
}

// expectDuplicate fails if the node serves even for a moment.
func expectDuplicate(t *testing.T, o ProcessOptions) {
	t.Helper()
	p, err := Serve(t.Context(), o)
	if err == nil {
		t.Fatalf("the second cluster served clients (shutdown: %v)", p.Shutdown(t.Context()))
	}
	says(t, err.Error(), "bootstrapped a second cluster")
}

func TestWipedNodeOutwaitsAHangingDial(t *testing.T) {
	t.Parallel()
	c := newGrown(t)
	c.kill(0)
	c.dirs[0] = t.TempDir()
	o := c.options(0)
	deadHost, err := net.Listen("tcp", o.Cluster.ListenPeer)
	c.must(err)
	c.must(deadHost.(*net.TCPListener).SetDeadline(time.Now().Add(hang)))
	// The loop ends just after a dial has begun, once the member's other calls have given up.
	for until := time.Now().Add(5 * time.Second); time.Now().Before(until); {
		conn, err := deadHost.Accept()
		c.must(err)
		t.Cleanup(func() { _ = conn.Close() })
	}
	c.must(deadHost.Close())
	expectDuplicate(t, o)
}

func TestWipedNodeWaitsAgainAfterARestart(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newGrown(t)
		c.kill(0)
		c.dirs[0] = t.TempDir()
		hidden := c.options(0)
		host, _, _ := net.SplitHostPort(hidden.Cluster.ListenPeer)
		hidden.Cluster.ListenPeer, hidden.Cluster.ListenGossip = host+":0", host+":0"
		ctx, interrupt := context.WithCancel(t.Context())
		defer interrupt()
		hidden.Waiting = func(reason string) {
			if strings.Contains(reason, "no existing cluster") {
				interrupt()
			}
		}
		if _, err := Serve(ctx, hidden); !errors.Is(err, context.Canceled) {
			t.Fatalf("the interrupted start returned %v", err)
		}
		expectDuplicate(t, c.options(0))
	})
}

func TestWrongClockAtStartStaysOutOfTheJournal(t *testing.T) {
	t.Parallel() // in real time, because nodes compare clocks only over links with a latency
	t.Run("replicated", func(t *testing.T) { testWrongClockAtStart(t, 3) })
	t.Run("no follower to take over", func(t *testing.T) { testWrongClockAtStart(t, 1) })
}

func testWrongClockAtStart(t *testing.T, replicationFactor int) {
	t.Parallel()
	c := newThree(t, 3, 8)
	var stalledUntil atomic.Int64
	c.change = func(i int, o *ProcessOptions) {
		o.Cluster.ReplicationFactor = replicationFactor
		o.Now = func() time.Time {
			if i == 0 {
				return time.Now().Add(48 * time.Hour)
			}
			time.Sleep(time.Until(time.Unix(0, stalledUntil.Load())))
			return time.Now()
		}
	}
	check := func() {
		t.Helper()
		n := c.procs[0]
		if ahead := time.Until(n.node.opts.Now()); ahead > time.Minute {
			t.Errorf("the node's time is %v ahead", ahead)
		}
		c.count(0, 0, 50)
		reads := granaryv1.NewGrainServiceClient(dialProcess(t, n))
		for key := '0'; key <= '9'; key++ {
			r, err := reads.Get(t.Context(), &granaryv1.GetRequest{Grain: "probe/p" + string(key)})
			if err != nil || time.Until(r.GetTime().AsTime()) > time.Minute {
				t.Fatalf("journal time %v, error %v", r.GetTime().AsTime(), err)
			}
		}
	}
	// The lowest store id makes the node with the wrong clock the bootstrap node.
	store, err := persistence.Open(persistence.Options{Dir: c.dirs[0], Shards: c.shards, StoreID: fmt.Sprintf("%032x", 1),
		Unregistered: true, CacheBytes: 1 << 20, GatherBytes: 4 << 20})
	if err != nil || store.Close() != nil {
		t.Fatal(err)
	}
	c.start(0, 1, 2)
	check()
	c.await("all nodes know each other", func(n *Node) bool { return n.dir.Placement().Member(3) != nil })
	for i := range 3 {
		c.kill(i)
	}
	c.start(1, 2)
	stalledUntil.Store(time.Now().Add(peer.PingTimeout * 3 / 2).UnixNano()) // the first pings time out
	c.start(0)
	check()
}

func TestRestartBesideASlowClock(t *testing.T) {
	t.Parallel() // in real time, because nodes compare clocks only over links with a latency
	c := newThree(t, 3, 2)
	c.change = func(i int, o *ProcessOptions) {
		if i == 0 {
			o.Now = func() time.Time { return time.Now().Add(-48 * time.Hour) }
		}
	}
	c.start(0, 1, 2)
	c.await("the slow clock is outvoted", func(*Node) bool { return c.procs[0].node.cluster.net.Clock.Outvoted() })
	c.kill(1)
	c.kill(2)
	c.start(1)
	c.count(1, 0, 10)
	for _, p := range c.procs[:2] {
		if off := time.Since(p.node.opts.Now()); off.Abs() > time.Minute {
			t.Errorf("node %d is %v behind", p.node.engine.Node, off)
		}
	}
}
