package leadership

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"
)

const (
	ms       = time.Millisecond
	simStep  = 50 * ms
	simProbe = 250 * ms
)

// simNode writes without a break. Its fault returns the duration of the next write, and of a pause before it.
type simNode struct {
	Slowness
	fault                     fault
	saturated, silent, unfit  bool
	report                    Peer
	write, pause, cpu         time.Duration
	written, resumes, nextRun time.Duration
	changes                   int
}

type fault func(now time.Duration) (write, pause time.Duration)

func slowDisk(write time.Duration) fault {
	return func(time.Duration) (time.Duration, time.Duration) { return write, 0 }
}

func stutter(pause, period time.Duration) fault {
	var next time.Duration
	return func(now time.Duration) (time.Duration, time.Duration) {
		if now < next {
			return ms, 0
		}
		next = now + period
		return ms, pause
	}
}

// hiccups are writes of up to a second, at random times.
func hiccups(seed uint64, meanGap time.Duration) fault {
	random := rand.New(rand.NewPCG(seed, 0))
	return func(time.Duration) (time.Duration, time.Duration) {
		if random.Int64N(int64(meanGap/simStep)) > 0 {
			return ms, 0
		}
		return time.Duration(random.IntN(1000)) * ms, 0
	}
}

type simCluster struct {
	t     *testing.T
	now   time.Duration
	nodes []*simNode
}

func newSimCluster(t *testing.T, nodes int) *simCluster {
	c := &simCluster{t: t}
	for i := range nodes {
		c.nodes = append(c.nodes, &simNode{fault: slowDisk(ms), nextRun: time.Duration(i) * 300 * ms})
	}
	c.run(10 * time.Second)
	return c
}

func (c *simCluster) run(d time.Duration) {
	for end := c.now + d; c.now < end; c.now += simStep {
		for _, n := range c.nodes {
			if c.now >= n.resumes {
				c.step(n)
			}
		}
	}
}

func (c *simCluster) step(n *simNode) {
	if n.saturated {
		n.cpu += simStep
	}
	if c.now >= n.written {
		n.Note(Write, n.write)
		n.Note(Pause, n.pause)
		n.write, n.pause = n.fault(c.now)
		n.written, n.resumes = c.now+n.write, c.now+n.pause
	}
	if c.now < n.nextRun || n.silent {
		return
	}
	n.nextRun = c.now + simProbe
	var peers []Peer
	for _, other := range c.nodes {
		if other != n {
			peers = append(peers, other.report)
		}
	}
	before := n.Problem()
	n.report.DelayMillis = n.Tick(time.Unix(1e9, 0).Add(c.now), n.cpu, peers)
	n.report.Fit = n.Problem() == "" && !n.unfit
	if n.Problem() != before {
		n.changes++
	}
}

// expect runs for a while, and checks how often each node has become slow or recovered in all.
func (c *simCluster) expect(after time.Duration, want ...int) {
	c.t.Helper()
	c.run(after)
	var got []int
	for _, n := range c.nodes {
		got = append(got, n.changes)
	}
	if !slices.Equal(got, want) {
		c.t.Fatalf("at %v, the nodes have changed %v times, want %v", c.now, got, want)
	}
}

func TestSlowNodeIsFoundAndRecovers(t *testing.T) {
	for name, test := range map[string]struct {
		fault           fault
		found, recovers time.Duration
		says            string
	}{
		"fsyncs of 100 ms": {slowDisk(100 * ms), 9 * time.Second, 20 * time.Second, "CPU makes its writes take 100ms"},
		"fsyncs of 1 s":    {slowDisk(time.Second), 9 * time.Second, 20 * time.Second, "disk writes take 1s, against 1ms"},
		"fsyncs of 3 s":    {slowDisk(3 * time.Second), 12 * time.Second, 20 * time.Second, "writes take 3s"},
		"a starved CPU":    {stutter(90*ms, 100*ms), 9 * time.Second, 20 * time.Second, "CPU for 90ms"},
		"frequent pauses":  {stutter(400*ms, time.Second), 10 * time.Second, 20 * time.Second, "CPU for 400ms"},
		"rare pauses":      {stutter(time.Second, 15*time.Second), 140 * time.Second, 65 * time.Second, "CPU for 1s"},
	} {
		t.Run(name, func(t *testing.T) {
			c := newSimCluster(t, 3)
			n := c.nodes[0]
			n.fault = test.fault
			c.expect(test.found, 1, 0, 0)
			if !strings.Contains(n.Problem(), test.says) {
				t.Errorf("the problem is %q", n.Problem())
			}
			c.expect(10*time.Minute, 1, 0, 0)
			n.fault = slowDisk(ms)
			c.expect(test.recovers, 2, 0, 0)
			n.Note(Write, time.Second) // the evidence before a recovery does not count again
			c.expect(5*time.Minute, 2, 0, 0)
		})
	}
}

func TestNoNodeIsSlow(t *testing.T) {
	all := func(f func(i uint64) fault) func([]*simNode) {
		return func(nodes []*simNode) {
			for i, n := range nodes {
				n.fault = f(uint64(i))
			}
		}
	}
	slow := slowDisk(time.Second)
	for name, inject := range map[string]func(n []*simNode){
		"similar slow disks":    all(func(i uint64) fault { return slowDisk(time.Duration(i+1) * 200 * ms) }),
		"a machine that pauses": all(func(uint64) fault { return stutter(3*time.Second, 4*time.Second) }),
		"a starved machine":     all(func(i uint64) fault { return hiccups(i, time.Second) }),
		"occasional hiccups":    all(func(i uint64) fault { return hiccups(i, 8*time.Second) }),
		"rare hiccups":          all(func(i uint64) fault { return hiccups(i, 30*time.Second) }),
		"a harmless difference": func(n []*simNode) { n[0].fault = slowDisk(50 * ms) },
		"single long pauses":    func(n []*simNode) { n[0].fault = stutter(20*time.Second, 2*time.Minute) },
		"all load on one node":  func(n []*simNode) { n[0].fault, n[0].saturated = slowDisk(300*ms), true },
		"two slow nodes":        func(n []*simNode) { n[0].fault, n[1].fault = slow, stutter(500*ms, time.Second) },
		"a dead or older peer":  func(n []*simNode) { n[0].fault, n[1].silent, n[1].report = slow, true, Peer{} },
		"no peer that may lead": func(n []*simNode) { n[0].fault, n[1].unfit, n[2].unfit = slow, true, true },
	} {
		t.Run(name, func(t *testing.T) {
			c := newSimCluster(t, 3)
			inject(c.nodes)
			c.expect(30*time.Minute, 0, 0, 0)
		})
	}
}

func TestLoadDoesNotExcuseLongDelays(t *testing.T) {
	c := newSimCluster(t, 3)
	c.nodes[0].fault, c.nodes[0].saturated = slowDisk(time.Second), true
	c.expect(10*time.Second, 1, 0, 0)
}

func TestOnlyAMinorityBecomesSlow(t *testing.T) {
	c := newSimCluster(t, 5)
	for i, want := range [][]int{{1, 0, 0, 0, 0}, {1, 1, 0, 0, 0}, {1, 1, 0, 0, 0}, {1, 1, 0, 0, 0}, {2, 2, 0, 0, 0}} {
		c.nodes[i].fault = slowDisk(time.Second)
		c.expect(5*time.Minute, want...)
	}
}

func TestNodeThatIsSlowOnlyAsLeaderReturnsLessOften(t *testing.T) {
	c := newSimCluster(t, 3)
	n := c.nodes[0]
	n.fault = func(time.Duration) (time.Duration, time.Duration) {
		if n.Problem() != "" {
			return ms, 0
		}
		return 300 * ms, 0
	}
	c.expect(10*time.Minute, 11, 0, 0)
	c.expect(10*time.Minute, 13, 0, 0)
}
