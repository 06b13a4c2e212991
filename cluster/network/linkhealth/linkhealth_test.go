package linkhealth

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	peerv1 "github.com/granary-dev/granary/proto/granary/peer/v1"
)

const step = 10 * time.Millisecond

// network runs monitors on a simulated clock. Its hooks may be nil.
type network struct {
	overloaded uint64
	now        time.Time
	monitors   map[uint64]*Monitor
	down       map[uint64]bool
	unfit      uint64
	// cut says that two nodes have no link, and lost that a message on it never arrives.
	cut  func(a, b uint64) bool
	lost func(m delivery) bool
	// delay returns that of a message, and whether the sender retransmits it.
	delay       func(m delivery) (time.Duration, bool)
	tickDelay   time.Duration
	nextTick    time.Time
	retransmits map[[2]uint64]uint64
	transit     []delivery
}

type delivery struct {
	from, to uint64
	probe    *peerv1.LinkProbe
	at       time.Time
}

func newNetwork(nodes uint64) *network {
	n := &network{now: time.Unix(1e9, 0), monitors: map[uint64]*Monitor{}, down: map[uint64]bool{},
		retransmits: map[[2]uint64]uint64{}}
	for node := uint64(1); node <= nodes; node++ {
		n.monitors[node] = New(node, 1)
	}
	n.run(10*time.Second, nil)
	return n
}

func (n *network) nodes() []uint64 { return slices.Sorted(maps.Keys(n.monitors)) }

func (n *network) send(m delivery) {
	if m.probe == nil || n.lost != nil && n.lost(m) {
		return
	}
	m.at = n.now
	if n.delay != nil {
		delay, retransmitted := n.delay(m)
		m.at = m.at.Add(delay)
		if retransmitted {
			n.retransmits[[2]uint64{m.from, m.to}]++
		}
	}
	n.transit = append(n.transit, m)
}

func (n *network) tick(node uint64) {
	var peers []Peer
	for _, other := range n.nodes() {
		if other != node {
			linked := !n.down[other] && (n.cut == nil || !n.cut(min(node, other), max(node, other)))
			peers = append(peers, Peer{other, linked, n.retransmits[[2]uint64{node, other}]})
		}
	}
	for _, m := range n.monitors[node].Tick(n.now, peers, Self{Unfit: node == n.unfit, Overloaded: node == n.overloaded}) {
		n.send(delivery{from: node, to: m.To, probe: m.Probe})
	}
}

// run calls check after each tick.
func (n *network) run(d time.Duration, check func()) {
	for end := n.now.Add(d); n.now.Before(end); n.now = n.now.Add(step) {
		pending := n.transit
		n.transit = nil
		for _, m := range pending {
			if m.at.After(n.now) {
				n.transit = append(n.transit, m)
			} else if !n.down[m.to] {
				n.send(delivery{from: m.to, to: m.from, probe: n.monitors[m.to].Receive(n.now, m.from, m.probe)})
			}
		}
		if n.now.Before(n.nextTick) {
			continue
		}
		n.nextTick = n.now.Add(Interval + n.tickDelay)
		for _, node := range n.nodes() {
			if !n.down[node] {
				n.tick(node)
			}
		}
		if check != nil {
			check()
		}
	}
}

// expect returns a check that every live node excludes some nodes.
func (n *network) expect(t *testing.T, want ...uint64) func() {
	return func() {
		t.Helper()
		for node, m := range n.monitors {
			got := slices.Sorted(maps.Keys(m.View(n.now).Excluded))
			if !n.down[node] && !slices.Equal(got, want) {
				t.Fatalf("at %v, node %d excludes %v, want %v", n.now.Sub(time.Unix(1e9, 0)), node, got, want)
			}
		}
	}
}

func cuts(pairs ...[2]uint64) func(a, b uint64) bool {
	return func(a, b uint64) bool { return slices.Contains(pairs, [2]uint64{a, b}) }
}

func TestRemainingNodesReachEachOther(t *testing.T) {
	for _, c := range []struct {
		nodes, unfit uint64
		cut          [][2]uint64
		want         []uint64
	}{
		{3, 0, [][2]uint64{{1, 2}}, []uint64{1, 2}},
		{3, 3, [][2]uint64{{1, 2}}, []uint64{2}},
		{4, 0, [][2]uint64{{1, 2}, {3, 4}}, []uint64{2, 4}},
		{5, 0, [][2]uint64{{1, 2}, {3, 4}}, []uint64{2, 4}},
		{5, 0, [][2]uint64{{1, 2}, {1, 3}}, []uint64{1}},
		{5, 0, [][2]uint64{{1, 3}, {1, 4}, {2, 3}, {2, 4}}, []uint64{3, 4}},
	} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			n := newNetwork(c.nodes)
			n.cut, n.unfit = cuts(c.cut...), c.unfit
			n.run(5*time.Second, nil)
			n.run(time.Minute, n.expect(t, c.want...))
			n.cut = nil
			n.run(15*time.Second, nil)
			n.run(time.Minute, n.expect(t))
		})
	}
}

func TestLossyNodeIsExcludedForAsLongAsItLoses(t *testing.T) {
	for seed := range uint64(20) {
		n, random := newNetwork(3), rand.New(rand.NewPCG(seed, 0))
		n.delay = func(m delivery) (time.Duration, bool) {
			if m.to == 2 && random.IntN(4) == 0 {
				return 210 * time.Millisecond, true
			}
			return 0, false
		}
		n.run(20*time.Second, nil)
		n.run(5*time.Minute, n.expect(t, 2))
		if got := n.monitors[3].View(n.now).Links[2][1]; got != Lossy {
			t.Fatalf("seed %d: the link has the state %d", seed, got)
		}
	}
}

func TestLinkThatDropsLargeMessagesIsBad(t *testing.T) {
	n := newNetwork(3)
	var stalled time.Time // the transport replaces a stalled connection after two seconds
	n.lost = func(m delivery) bool {
		if m.from+m.to != 3 {
			return false
		}
		if len(m.probe.Padding) > 0 && n.now.Sub(stalled) >= 2*time.Second {
			stalled = n.now
		}
		return n.now.Sub(stalled) < 2*time.Second
	}
	n.run(10*time.Second, nil)
	n.run(time.Minute, n.expect(t, 1, 2))
}

func TestLinkIsStalledWithoutLargeMessagesInEitherDirection(t *testing.T) {
	n := newNetwork(3)
	expect := func(want bool) func() {
		return func() {
			got := [...]bool{n.monitors[1].Stalled(n.now, 2), n.monitors[2].Stalled(n.now, 1),
				n.monitors[2].Stalled(n.now, 3)}
			if got != [...]bool{want, want, false} {
				t.Fatalf("stalled: %v, want %v for the first two", got, want)
			}
		}
	}
	n.delay = func(delivery) (time.Duration, bool) { return time.Second, false } // every echo is too late
	n.run(time.Minute, expect(false))
	n.delay = nil
	n.lost = func(m delivery) bool { return m.to == 1 && len(m.probe.Padding) > 0 }
	n.run(stallTime+time.Second, nil)
	n.run(time.Minute, expect(true))
	n.lost = nil
	n.run(2*time.Second, nil)
	n.run(time.Minute, expect(false))
}

func TestOtherFaultsExcludeNoNode(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 0))
	for name, run := range map[string]func(n *network, check func()){
		"restarts": func(n *network, check func()) {
			for epoch := range uint64(10) {
				n.down[1] = true
				n.run(time.Duration(epoch)*time.Second, check)
				n.monitors[1], n.down[1], n.cut = New(1, 2+epoch), false, cuts([2]uint64{1, 2})
				n.run(3*time.Second, check) // one peer reconnects late
				n.cut = nil
			}
		},
		"a clean partition": func(n *network, check func()) {
			n.cut = cuts([2]uint64{1, 2}, [2]uint64{1, 3})
			n.run(time.Minute, check)
			n.cut = cuts([2]uint64{1, 2})
			n.run(3*time.Second, check)
			n.cut = nil
		},
		"busy CPUs": func(n *network, check func()) {
			n.tickDelay = 150 * time.Millisecond
			n.delay = func(delivery) (time.Duration, bool) {
				return time.Duration(random.IntN(1100)) * time.Millisecond, false
			}
			n.run(5*time.Minute, check)
		},
		"an overloaded node": func(n *network, check func()) {
			n.overloaded = 1
			n.run(time.Second, check)
			n.delay = func(m delivery) (time.Duration, bool) {
				if m.from != 1 && m.to != 1 {
					return 0, false
				}
				return time.Duration(random.IntN(500)) * time.Millisecond, true
			}
			n.run(time.Minute, check)
			n.delay = nil
			n.run(5*time.Second, check)
		},
		"long queues with rare losses": func(n *network, check func()) {
			n.delay = func(delivery) (time.Duration, bool) { return 300 * time.Millisecond, false }
			for range 10 {
				n.retransmits[[2]uint64{1, 2}]++
				n.run(15*time.Second, check)
			}
		},
		"long queues with needless retransmissions": func(n *network, check func()) {
			n.delay = func(delivery) (time.Duration, bool) { return 300 * time.Millisecond, false }
			for range 100 {
				n.retransmits[[2]uint64{1, 2}] ^= 1 // one counts until the receiver reports the duplicate
				n.run(Interval, check)
			}
		},
		"a long route with rare losses": func(n *network, check func()) {
			n.delay = func(delivery) (time.Duration, bool) { return 80 * time.Millisecond, false }
			n.run(time.Minute, check)
			n.delay = func(delivery) (time.Duration, bool) {
				if random.IntN(500) == 0 {
					return 400 * time.Millisecond, true
				}
				return 80 * time.Millisecond, false
			}
			n.run(5*time.Minute, check)
		},
		"an older release": func(n *network, check func()) {
			n.lost = func(m delivery) bool { return m.from == 3 || m.to == 3 }
			n.run(time.Minute, check)
		},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNetwork(3)
			run(n, n.expect(t))
			n.run(10*time.Second, n.expect(t))
		})
	}
}

func TestFlappingLinkStaysBad(t *testing.T) {
	n := newNetwork(3)
	for round := range 10 {
		var check func()
		if round >= 2 {
			check = n.expect(t, 1, 2)
		}
		n.cut = cuts([2]uint64{1, 2})
		n.run(10*time.Second, check)
		n.cut = nil
		n.run(20*time.Second, check)
	}
}
