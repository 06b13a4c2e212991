package node

import (
	"maps"
	"math"
	"testing"
	"time"

	"github.com/granary-dev/granary/cluster/replication"
)

// holdUp lets the commit loop of a node stand still, as behind a disk that does not answer, until release is called.
func (c *three) holdUp(i int) (release func()) {
	taken := make(chan error) // without room, so that the loop waits
	c.procs[i].node.commit.post(work{shard: 1, transfer: math.MaxUint32, transferred: taken})
	return func() {
		if err := <-taken; err == nil {
			c.t.Error("a replica that cannot be took over")
		}
	}
}

// ledBy are the groups that a node leads, as another one sees it.
func (c *three) ledBy(i, seenBy int) map[uint64]leading {
	led := maps.Clone(c.procs[seenBy].node.cluster.groups.Load().leaders)
	maps.DeleteFunc(led, func(_ uint64, l leading) bool { return replication.NodeOf(l.replica) != c.procs[i].node.id })
	return led
}

// TestSlowLoopLeadsOn: a node whose commit loop is held up for longer than an election takes leads on what it led. Where that lasts,
// others take over.
func TestSlowLoopLeadsOn(t *testing.T) {
	t.Parallel()
	c := newThree(t, 3, 8)
	c.start(0, 1, 2)
	c.settled(3)
	c.await("leaders are spread", func(n *Node) bool { return n.led() >= 2 && n.led() <= 4 })
	// leadsOn tells whether node 0 leads what it led before something. On a busy machine an election may come all the same.
	leadsOn := func(held func()) bool {
		for range 3 {
			time.Sleep(time.Second) // what is being moved
			before := c.ledBy(0, 1)
			held()
			time.Sleep(time.Second)
			if len(before) > 0 && maps.Equal(before, c.ledBy(0, 1)) && maps.Equal(before, c.ledBy(0, 0)) {
				return true
			}
		}
		return false
	}
	if !leadsOn(func() {
		release := c.holdUp(0)
		time.Sleep(3 * time.Second)
		release()
	}) {
		t.Error("a node that was held up for three seconds lost what it led, three times")
	}
	if !leadsOn(func() {
		defer c.holdUp(1)()
		defer c.holdUp(2)()
		time.Sleep(3 * time.Second)
	}) {
		t.Error("a leader stepped down while both followers were busy writing, three times")
	}
	// what others sent meanwhile may have been too much to be kept: then there are only ticks
	if !leadsOn(func() {
		release := c.holdUp(0)
		for range 30 {
			c.procs[0].node.commit.tick()
		}
		release()
	}) {
		t.Error("a node made up for the ticks that it had missed, and stepped down, three times")
	}
	release := c.holdUp(0)
	begun := time.Now()
	c.await("others lead", func(n *Node) bool { return n == c.procs[0].node || len(c.ledBy(0, 1)) == 0 })
	if took := time.Since(begun); took < 5*time.Second {
		t.Errorf("others took over after %v", took)
	} else {
		t.Logf("others took over after %v", took)
	}
	release()
	c.settled(3)
	c.count(1, 0, 100)
}
