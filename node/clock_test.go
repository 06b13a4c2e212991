package node

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// TestWrongClockLeadsNothing: a node whose clock jumps away from those of the others hands over all that it leads, whichever way
// it jumps, fails no call by that, and says so; set right, it leads its share again.
func TestWrongClockLeadsNothing(t *testing.T) {
	if underRace {
		t.Skip("the race detector sees a node that ails hand over in TestFullDiskLeadsNothing")
	}
	// Not parallel: it limits the latency of calls, and its callers keep the CPUs busy.
	c := newThree(t, 3, 8)
	skews := make([]atomic.Int64, 3)
	c.change = func(i int, o *ProcessOptions) {
		o.Now = func() time.Time { return time.Now().Add(time.Duration(skews[i].Load())) }
	}
	c.start(0, 1, 2)
	c.settled(3)
	c.await("leaders are spread", func(n *Node) bool { return n.led() >= 2 })
	wrong := c.leader(1)
	n := c.procs[wrong].node
	for _, skew := range []time.Duration{3 * time.Second, -3 * time.Second} {
		wait := c.callers((wrong+1)%3, 4)
		skews[wrong].Store(int64(skew))
		c.await("the node with the wrong clock leads nothing", func(*Node) bool { return n.degraded() != "" && n.led() == 0 })
		for _, p := range c.procs {
			if p.node != n && p.node.degraded() != "" {
				t.Errorf("node %d: %s", p.node.engine.Node, p.node.degraded())
			}
		}
		c.await("everybody says so", func(n *Node) bool {
			return strings.Contains(n.admin.View().Health().Sentence,
				"is unfit to lead: its clock is 3")
		})
		led := time.Now() // it may still win an election if a slow sync has made a transfer fail
		c.await("it leads nothing for a second", func(*Node) bool {
			if n.led() > 0 {
				led = time.Now()
			}
			return time.Since(led) > time.Second
		})
		calls, longest := wait()
		if longest > patience() {
			t.Errorf("%v: a call took %v", skew, longest)
		}
		t.Logf("%v: %d calls, the longest %v", skew, calls, longest)
		skews[wrong].Store(0)
		c.await("it leads its share", func(n *Node) bool { return n.degraded() == "" && n.led() >= 2 })
	}
}
