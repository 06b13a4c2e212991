package node

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/granary-dev/granary/cluster/transport"
)

// TestClockOff: the median of all clocks counts, with as much of a difference as is certain, and half of the nodes accuse nobody.
func TestClockOff(t *testing.T) {
	for _, test := range []struct {
		offsets []time.Duration // of the peers, in ms
		rtt     time.Duration
		down    int
		want    time.Duration
	}{
		{nil, 2, 0, 0},
		{[]time.Duration{4000}, 2, 0, 0},
		{[]time.Duration{0, 10_000}, 2, 0, 0},
		{[]time.Duration{-10_000, -10_001}, 2, 0, -9_999},
		{[]time.Duration{600, 700}, 2, 0, 599},
		{[]time.Duration{600, 700}, 400, 0, 400},
		{[]time.Duration{100, -100}, 400, 0, 0},
		{[]time.Duration{900, 900}, 2, 1, 0},             // of one nothing is known
		{[]time.Duration{0, 10_000, 10_000}, 2, 0, 0},    // two against two
		{[]time.Duration{9000, 9000, 9000}, 2, 0, 8_999}, // three against one
		{[]time.Duration{-700, 800, 900, 1000}, 2, 0, 799},
	} {
		var peers []transport.Status
		for i, off := range test.offsets {
			peers = append(peers, transport.Status{Out: i >= test.down, RTT: test.rtt * time.Millisecond, Offset: off * time.Millisecond})
		}
		if got := clockOff(peers); got != test.want*time.Millisecond {
			t.Errorf("%v ms with a round trip of %d ms: %v, want %d ms", test.offsets, test.rtt, got, test.want)
		}
	}
	if got := clockText(-3 * time.Second); got != "its clock is 3s ahead of the majority of nodes" {
		t.Error(got)
	}
}

// TestWrongClockLeadsNothing: a node whose clock jumps away from those of the others hands over all that it leads, whichever way
// it jumps, fails no call by that, and says so; set right, it leads its share again.
func TestWrongClockLeadsNothing(t *testing.T) {
	if underRace {
		t.Skip("the race detector sees a node that ails hand over in TestFullDiskLeadsNothing")
	}
	t.Parallel()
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
		c.await("the node with the wrong clock leads nothing", func(*Node) bool { return n.ails.why() != "" && n.led() == 0 })
		for _, p := range c.procs {
			if p.node != n && p.node.ails.why() != "" {
				t.Errorf("node %d: %s", p.node.id, p.node.ails.why())
			}
		}
		c.await("everybody says so", func(n *Node) bool {
			return strings.Contains((&clusterView{node: n}).View().Health().Sentence,
				"is unfit to lead: its clock is 3")
		})
		time.Sleep(time.Second)
		if got := n.led(); got > 0 {
			t.Errorf("it leads %d groups again", got)
		}
		calls, longest := wait()
		if longest > patience() {
			t.Errorf("%v: a call took %v", skew, longest)
		}
		t.Logf("%v: %d calls, the longest %v", skew, calls, longest)
		skews[wrong].Store(0)
		c.await("it leads its share", func(n *Node) bool { return n.ails.why() == "" && n.led() >= 2 })
	}
}
