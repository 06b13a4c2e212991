package multiraft

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

// successor returns the follower that has become the leader, or nil.
func (c *testCluster) successor() *testNode {
	for _, n := range c.nodes[1:] {
		if n.lead.Term != 0 {
			return n
		}
	}
	return nil
}

// pauseLeader stops the first node right after a message to its followers.
func (c *testCluster) pauseLeader() {
	c.propose()
	c.settle()
	c.nodes[0].paused = true
}

func (c *testCluster) expectSuccessorAfter(d time.Duration) {
	c.Helper()
	term := c.nodes[0].lead.Term
	c.run(d - TickInterval)
	if c.successor() != nil {
		c.Fatalf("the leader was replaced before %v", d)
	}
	c.run(TickInterval)
	if n := c.successor(); n == nil || n.lead.Term != term+1 {
		c.Fatalf("no leader was elected at the first attempt after %v", d)
	}
}

func TestRefusedConnectionsElectALeaderWithoutATick(t *testing.T) {
	for _, test := range []struct {
		name     string
		order    []int
		together bool
		lagging  int // the follower that lacks the last entry, or 0
	}{
		{"at once", []int{1, 2}, true, 0},
		{"second first", []int{1, 2}, false, 0},
		{"third first", []int{2, 1}, false, 0},
		{"second lags", []int{2, 1}, false, 1},
		{"third lags", []int{2, 1}, true, 2},
	} {
		t.Run(test.name, func(t *testing.T) {
			c := newTestCluster(t)
			c.nodes[test.lagging].paused = test.lagging != 0
			c.pauseLeader()
			c.nodes[test.lagging].paused = test.lagging == 0
			for _, i := range test.order {
				c.must(c.nodes[i].Step(Refused{Node: 1}))
				if !test.together {
					c.settle()
				}
			}
			c.settle()
			if n := c.successor(); n == nil || n.lead.Term != c.nodes[0].lead.Term+1 {
				t.Fatal("no leader was elected at the first attempt")
			}
		})
	}
}

// deliverRandomly lets the links overtake each other.
func (c *testCluster) deliverRandomly(random *rand.Rand) {
	for range 3000 {
		from, to := c.nodes[random.IntN(len(c.nodes))], c.nodes[random.IntN(len(c.nodes))]
		c.flush(from)
		link := [2]uint64{from.node, to.node}
		if waiting := c.links[link]; len(waiting) > 0 {
			c.links[link] = waiting[1:]
			c.must(to.Step(waiting[0]))
		}
	}
}

func TestFiveVotersRarelySplitTheVote(t *testing.T) {
	splits := 0
	for seed := range uint64(50) {
		c := newTestClusterOf(t, 1, 2, 3, 4, 5)
		c.pauseLeader()
		c.links = map[[2]uint64][]Message{}
		for _, n := range c.nodes[1:] {
			c.must(n.Step(Refused{Node: 1}))
		}
		c.deliverRandomly(rand.New(rand.NewPCG(seed, 0)))
		if c.successor() == nil {
			splits++
		}
	}
	if splits > 3 {
		t.Errorf("%d of 50 elections had to wait for Raft's timeout", splits)
	}
}

func TestLaggingFollowerWithALongTimeoutEndsTheWait(t *testing.T) {
	c := newTestCluster(t)
	lagging := c.nodes[2]
	c.must(lagging.Step(Tick{Late: time.Second}))
	c.propose()
	c.settle()
	lagging.paused = true
	c.pauseLeader()
	lagging.paused = false
	c.expectSuccessorAfter(2 * time.Second)
}

func TestOneFollowerCannotReplaceTheLeader(t *testing.T) {
	c := newTestCluster(t)
	before, changes := c.nodes[0].lead, c.nodes[1].LeaderChanges.Load()
	for range 10 {
		c.must(c.nodes[1].Step(Refused{Node: 1}))
		c.run(500 * time.Millisecond)
	}
	if c.nodes[0].lead != before || c.nodes[1].LeaderChanges.Load() != changes || len(c.nodes[1].replaced) > 0 {
		t.Errorf("the leadership changed from %+v to %+v", before, c.nodes[0].lead)
	}
}

func TestPausedLeaderIsReplacedAndReported(t *testing.T) {
	c := newTestCluster(t)
	c.pauseLeader()
	c.expectSuccessorAfter(700 * time.Millisecond)
	c.run(3 * time.Second)
	for _, n := range c.nodes[1:] {
		if !slices.Equal(n.replaced, []uint64{1}) {
			t.Errorf("node %d reported %v as replaced", n.node, n.replaced)
		}
	}
}

func TestDelaysLengthenTheTimeout(t *testing.T) {
	lateMessages := func(c *testCluster) {
		c.pauseLeader()
		c.run(600 * time.Millisecond)
		c.nodes[0].paused = false
	}
	lateTicks := func(late time.Duration) func(*testCluster) {
		return func(c *testCluster) { c.must(c.nodes[1].Step(Tick{Late: late})) }
	}
	for _, test := range []struct {
		name       string
		delay      func(*testCluster)
		calm, want time.Duration
	}{
		{"late messages", lateMessages, 0, 1200 * time.Millisecond},
		{"late ticks", lateTicks(time.Second), 0, 2 * time.Second},
		{"a minute later", lateTicks(time.Second), time.Minute, 700 * time.Millisecond},
		{"an outage", lateTicks(time.Minute), 0, 700 * time.Millisecond},
	} {
		t.Run(test.name, func(t *testing.T) {
			c := newTestCluster(t)
			test.delay(c)
			c.run(test.calm)
			c.pauseLeader()
			c.expectSuccessorAfter(test.want)
		})
	}
}
