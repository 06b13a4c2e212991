package multiraft

import (
	"cmp"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/replication"
	"github.com/granary-dev/granary/persistence"
)

const testShard = 1

type testNode struct {
	*Scheduler
	stalled   bool
	paused    bool // it gets neither ticks nor messages
	replaced  []uint64
	pending   *replication.Append
	lead      actors.Lead
	committed uint64
	closed    bool
	// writeTicks is how long each append takes.
	writeTicks int
}

// testCluster has three voters on a perfect network. The first one leads.
type testCluster struct {
	*testing.T
	nodes []*testNode
	links map[[2]uint64][]Message // if set, messages wait here, by sender and receiver
}

func (c *testCluster) must(err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}

func newTestCluster(t *testing.T) *testCluster { return newTestClusterOf(t, 1, 2, 3) }

func newTestClusterOf(t *testing.T, voters ...uint64) *testCluster {
	c := &testCluster{T: t}
	for _, id := range voters {
		store, err := persistence.Open(persistence.Options{Dir: "data", FS: vfs.NewMem(), Shards: 1,
			CacheBytes: 1 << 20, GatherBytes: 1 << 20})
		c.must(err)
		t.Cleanup(func() { c.must(store.Close()) })
		log, err := store.OpenLog(testShard, 0)
		c.must(err)
		log.SetConf(&raftpb.ConfState{Voters: voters})
		n := &testNode{Scheduler: New(id, replication.NewHost(id), store)}
		c.must(n.Step(Open{Shard: testShard, Replica: id, Log: log, Campaign: id == 1}))
		c.nodes = append(c.nodes, n)
	}
	c.run(time.Second)
	return c
}

func (c *testCluster) run(d time.Duration) {
	for range d / TickInterval {
		c.settle()
		for _, n := range c.nodes {
			if !n.paused {
				c.must(n.Step(Tick{}))
			}
		}
	}
	c.settle()
}

func (c *testCluster) settle() {
	for i := range 20 * len(c.nodes) { // enough round trips for an election
		c.flush(c.nodes[i%len(c.nodes)])
	}
}

func (c *testCluster) flush(n *testNode) {
	fx, err := n.Flush()
	c.must(err)
	for _, m := range fx.Messages {
		to, link := c.nodes[m.To-1], [2]uint64{n.node, m.To}
		switch {
		case to.paused:
		case c.links != nil:
			c.links[link] = append(c.links[link], Message{m.Shard, m.M})
		default:
			c.must(to.Step(Message{m.Shard, m.M}))
		}
	}
	n.replaced = append(n.replaced, fx.Replaced...)
	for _, e := range fx.Events {
		switch in := e.Input.(type) {
		case actors.Lead:
			n.lead = in
		case actors.Lost:
			n.lead = actors.Lead{}
		case *actors.Committed:
			n.committed += uint64(len(in.Entries))
		case Closed:
			n.closed = true
		}
	}
	n.pending = cmp.Or(n.pending, fx.Append)
	if n.pending != nil && !n.stalled && n.appendTicks >= n.writeTicks {
		c.must(n.pending.Commit())
		c.must(n.Step(Appended{}))
		n.pending = nil
	}
}

func (c *testCluster) propose() {
	n := c.nodes[0]
	p := actors.Proposal{Term: n.lead.Term, Round: n.lead.Round, Index: n.committed + 1, Data: []byte("x")}
	c.must(n.Step(Propose{Shard: testShard, Entries: []actors.Proposal{p}}))
}

func TestSlowDiskKeepsLeadership(t *testing.T) {
	for _, slow := range [][]int{{0}, {1, 2}, {0, 1, 2}} {
		c := newTestCluster(t)
		leader, before := c.nodes[0], *c.nodes[0]
		for _, i := range slow {
			c.nodes[i].stalled = true
		}
		c.propose()
		if c.run(3 * time.Second); leader.committed != before.committed {
			t.Errorf("slow disks %v: an entry was delivered before it was durable", slow)
		}
		for _, n := range c.nodes {
			n.stalled = false
		}
		if c.run(time.Second); leader.lead != before.lead || leader.committed != before.committed+1 {
			t.Errorf("slow disks %v: %+v became %+v", slow, before, *leader)
		}
	}
}

func TestStalledDiskGivesUpLeadershipWithinFiveSeconds(t *testing.T) {
	c := newTestCluster(t)
	old := c.nodes[0]
	old.stalled = true
	c.propose()
	c.run(5 * time.Second)
	i := slices.IndexFunc(c.nodes, func(n *testNode) bool { return n.lead.Term != 0 })
	if i < 1 || !old.Stalled.Load() {
		t.Fatalf("node %d leads; stalled: %t", i+1, old.Stalled.Load())
	}
	if c.run(2 * time.Second); c.nodes[i].view.Group(testShard).Progress[1].Active {
		t.Error("the new leader counts on the stalled node")
	}
	old.stalled = false
	if c.run(2 * time.Second); old.committed != c.nodes[i].committed || old.Stalled.Load() {
		t.Errorf("not recovered: %d of %d entries", old.committed, c.nodes[i].committed)
	}
}

func TestCloseWaitsForTheLastWrite(t *testing.T) {
	c := newTestCluster(t)
	n := c.nodes[1]
	n.stalled = true
	c.propose()
	c.run(TickInterval)
	c.must(n.Step(Close{testShard}))
	if c.run(time.Second); n.closed {
		t.Fatal("closed with a write in flight")
	}
	n.stalled = false
	if c.run(TickInterval); !n.closed {
		t.Error("never closed")
	}
}

func TestBacklogLimits(t *testing.T) {
	for _, test := range []struct {
		shard, total int64
		pause        bool
	}{
		{MaxBacklog, MaxBacklog, false}, {MaxBacklog + 1, MaxBacklog + 1, true}, {minBacklog, 1 << 30, false},
		{minBacklog + 1, maxTotalBacklog, false}, {minBacklog + 1, maxTotalBacklog + 1, true},
	} {
		var b Backlog
		b.add(2, test.total-test.shard)
		if got := b.add(1, test.shard); got != test.pause {
			t.Errorf("%+v: got %t", test, got)
		}
	}
}
