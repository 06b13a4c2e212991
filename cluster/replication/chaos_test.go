package replication

import (
	"flag"
	"fmt"
	"os/exec"
	"slices"
	"testing"

	"github.com/cespare/xxhash/v2"
)

var (
	seeds = flag.Int("seeds", usualSeeds, "how many seeds TestChaos runs")
	seed  = flag.Uint64("seed", 0, "its first seed; by default one that belongs to the commit")
)

// firstSeed is the same for all runs of one commit.
func firstSeed() uint64 {
	if *seed != 0 {
		return *seed
	}
	out, err := exec.Command("git", "rev-parse", "HEAD").Output()
	if err != nil {
		return 1
	}
	return xxhash.Sum64(out) >> 24
}

// TestChaos: messages are lost, doubled, delayed and put out of order, nodes crash with what was not synced, networks part, the
// replicas are changed and leaderships handed over meanwhile. What the cluster looks at (see there) must always hold; and when
// the faults end, all is as wished and nothing is lost.
func TestChaos(t *testing.T) {
	total := map[string]int{}
	for i := range uint64(*seeds) {
		s := firstSeed() + i
		t.Run(fmt.Sprint(s), func(t *testing.T) {
			t.Cleanup(func() {
				if t.Failed() {
					t.Logf("again: go test ./cluster/replication -run TestChaos -seeds 1 -seed %d", s)
				}
			})
			chaos(t, s, total)
		})
	}
	t.Logf("happened: %v", total)
	for _, what := range []string{"ack", "lead", "crash", "image", "change", "transfer", "confirmed", "lost"} {
		if total[what] == 0 && *seeds >= 20 {
			t.Errorf("%s: it never happened", what)
		}
	}
}

// TestSameSeedSameRun: a seed gives the same run twice.
func TestSameSeedSameRun(t *testing.T) {
	var runs [2]string
	for i := range runs {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			total := map[string]int{}
			chaos(t, firstSeed(), total)
			runs[i] = fmt.Sprint(total)
		})
	}
	if runs[0] != runs[1] {
		t.Errorf("%s, and %s; seed %d", runs[0], runs[1], firstSeed())
	}
}

func chaos(t *testing.T, seed uint64, total map[string]int) {
	nodes := 3 + int(seed%3)
	c := newCluster(t, nodes, seed)
	defer func() {
		for what, n := range c.seen {
			total[what] += n
		}
	}()
	c.wish([]uint64{1, 2, 3}, nil)
	if seed%4 != 0 {
		c.until("three vote", c.reached)
	}
	crashes, cuts := c.rng.IntN(3), c.rng.IntN(3)
	loss := c.rng.IntN(20)
	one := func() *node { return c.nodes[c.rng.IntN(nodes)] }
	for range 6000 {
		n := one()
		switch p := c.rng.IntN(1000); {
		case p < 450:
			if len(c.network) == 0 {
				continue
			}
			i := c.rng.IntN(min(len(c.network), 1+c.rng.IntN(20))) // old ones rather than new ones
			switch r := c.rng.IntN(100); {
			case r < loss:
				c.network = slices.Delete(c.network, i, i+1)
				if n := c.nodes[NodeOf(c.network0())-1]; !n.down && c.rng.IntN(4) == 0 {
					n.host.NodeUnreachable(one().id)
				}
			default:
				c.deliver(i, r < loss+3)
			}
		case p < 700:
			if !n.down && n.host.Busy() {
				n.round(crashes > 0 && c.rng.IntN(300) < crashes)
			}
		case p < 850:
			if !n.down {
				n.run()
			}
		case p < 900:
			if !n.down {
				n.tick()
			}
		case p < 960:
			if l := c.leader(); l != nil {
				for range 1 + c.rng.IntN(12) {
					l.machine.propose()
				}
			}
		case p < 970:
			if !n.down && n.machine != nil && n.machine.leading {
				n.machine.confirm()
			}
		case p < 980:
			if !n.down && n.machine != nil {
				n.reconcile()
			}
		case p < 983:
			if len(c.images) > 0 {
				c.imageArrives(c.rng.IntN(len(c.images)), c.rng.IntN(4) == 0)
			}
		case p < 986:
			if !n.down && n.machine != nil {
				c.must(n.machine.index.Checkpoint(0, 0))
			}
		case p < 989:
			if n.down {
				n.start()
			} else if c.rng.IntN(4) < crashes {
				n.crash()
			}
		case p < 991:
			if !n.down && n.replica != 0 {
				c.must(n.host.Hold(1, c.rng.IntN(2) == 0))
			}
		case p < 993:
			c.part(cuts)
		case p < 995:
			if l := c.leader(); l != nil {
				if o := one(); o.replica != 0 && l.host.Transfer(1, o.replica) == nil {
					c.seen["transfer"]++
				}
			}
		case p < 996:
			c.rewish()
		}
	}
	// all is well again
	for _, n := range c.nodes {
		clear(n.cut)
		if n.down {
			n.start()
		}
		if n.replica != 0 {
			c.must(n.host.Hold(1, false))
		}
	}
	c.until("what is wished", c.reached)
	acked := len(c.acked)
	c.until("something more is acknowledged", func() bool {
		if l := c.leader(); l != nil {
			l.machine.propose()
			c.settle()
		}
		return len(c.acked) > acked
	})
	c.until("all are equal", c.equal)
	l := c.leader()
	for name, index := range c.acked {
		p, err := l.machine.index.Producers.Get(name)
		if err != nil || c.committed[index] == "" {
			t.Fatalf("%s was acknowledged at %d: %v", name, index, err)
		}
		if applied, _ := l.machine.index.Applied(); index > applied {
			t.Fatalf("%s was acknowledged at %d, and the log ends at %d", name, index, applied)
		}
		_ = p
	}
}

// network0 is the sender of the oldest message, or node 1.
func (c *cluster) network0() uint64 {
	if len(c.network) == 0 {
		return 1
	}
	return c.network[0].M.GetFrom()
}

// part parts the network anew: not at all, one node from the others, one way only, or two from each other.
func (c *cluster) part(cuts int) {
	for _, n := range c.nodes {
		clear(n.cut)
	}
	if c.rng.IntN(3) >= cuts {
		return
	}
	c.seen["cut"]++
	a, b := c.nodes[c.rng.IntN(len(c.nodes))], c.nodes[c.rng.IntN(len(c.nodes))]
	way := c.rng.IntN(4)
	for _, o := range c.nodes {
		if o == a || way == 3 && o != b {
			continue
		}
		if way != 1 {
			a.cut[o.id] = true
		}
		if way != 2 {
			o.cut[a.id] = true
		}
	}
}

// rewish wishes other replicas. What is no longer wished, and no longer in the configuration of whoever leads, is taken away.
func (c *cluster) rewish() {
	l := c.leader()
	if l == nil || !c.reached() {
		return
	}
	for _, n := range c.nodes {
		if !n.down && n.replica != 0 && !slices.Contains(c.voters, n.replica) && !slices.Contains(c.learners, n.replica) && c.rng.IntN(2) == 0 {
			c.trace("n%d is taken away", n.id)
			n.leave()
		}
	}
	ids := c.rng.Perm(len(c.nodes))
	voters := 1
	if c.rng.IntN(4) > 0 {
		voters = 3
	}
	learners := c.rng.IntN(len(ids) - voters + 1)
	var lists [2][]uint64
	for i, id := range ids[:voters+learners] {
		n := c.nodes[id]
		if n.down {
			return
		}
		at := 0
		if i >= voters {
			at = 1
		}
		lists[at] = append(lists[at], n.id)
	}
	c.wish(lists[0], lists[1])
}
