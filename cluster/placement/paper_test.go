package placement_test

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/granary-dev/granary/cluster/placement"
	metav1 "github.com/granary-dev/granary/proto/granary/meta/v1"
	"github.com/granary-dev/granary/test/testkit"
)

var (
	paperNodes  = flag.Int("paper-nodes", 30, "nodes of the cluster on paper")
	paperShards = flag.Int("paper-shards", 512, "shards of the cluster on paper")
	paperSeed   = flag.Uint64("paper-seed", testkit.Seed(), "seed of what befalls the cluster on paper")
)

// paper is a cluster on paper with the planner's own limits, in which a move takes some seconds.
type paper struct {
	*fleet
	rnd    *rand.Rand
	second uint64
}

// run lets seconds pass, each with a plan.
func (p *paper) run(seconds int) {
	p.t.Helper()
	for range seconds {
		p.second++
		p.pass(time.Second)
		p.plan()
		p.reconcile()
	}
}

// rest runs until nothing is decided any more, and returns how many seconds that took.
func (p *paper) rest() int {
	p.t.Helper()
	quiet := 0 // seconds: who has joined has to settle
	for i := range 5000 {
		p.second++
		p.pass(time.Second)
		if quiet++; len(p.plan()) > 0 {
			quiet = 0
		}
		p.reconcile()
		if quiet > 5 && p.settled() {
			p.end()
			return i - quiet + 1
		}
	}
	p.t.Fatal("it does not come to rest")
	return 0
}

func (p *paper) settled() bool {
	for s := range p.table().Groups() {
		if !placement.Agrees(s, p.confs[s.ID]) {
			return false
		}
	}
	return true
}

// some nodes that are up, each once.
func (p *paper) some(n int) (ids []uint64) {
	var all []uint64
	for m := range p.table().Members() {
		if p.nodes[m.ID].Liveness == placement.Alive && !m.Draining() {
			all = append(all, m.ID)
		}
	}
	for _, i := range p.rnd.Perm(len(all))[:n] {
		ids = append(ids, all[i])
	}
	return ids
}

// TestPaper: a large cluster, on paper and with the limits of a real one, in which nodes join, flap, die, come back and are
// drained. It is balanced each time, moves no replica more than it must, and does nothing about what passes by itself.
//
//	go test ./cluster/placement -run TestPaper -v -paper-nodes=100 -paper-shards=4096
func TestPaper(t *testing.T) {
	n, shards := *paperNodes, *paperShards
	f := newFleet(t, uint32(shards), placement.Config{MaxMoves: 1 << 20, MaxTransfers: 1 << 20})
	for range n - 1 {
		f.join(0)
	}
	f.settle(12)
	f.end()
	f.cfg = placement.Config{}
	p := &paper{fleet: f, rnd: rand.New(rand.NewPCG(*paperSeed, 1))}
	f.stuck = func(shard uint64) bool { return (shard+p.second)%3 != 0 }
	p.rest()
	again := fmt.Sprintf("again: go test ./cluster/placement -run TestPaper -v -paper-nodes=%d -paper-shards=%d -paper-seed=%d", n, shards, *paperSeed)
	held := func(ids []uint64) (replicas, leaders int) {
		r, l := p.loads()
		for _, id := range ids {
			replicas, leaders = replicas+r[id], leaders+l[id]
		}
		return replicas, leaders
	}
	// those of the meta group are not counted: every member has one
	within := func(what string, seconds, mostMoves, mostShifts int) {
		t.Helper()
		t.Logf("%-32s %4d s, %4d replicas moved of at most %4d, %4d leaders of %4d", what, seconds, p.moves, mostMoves, p.shifts, mostShifts)
		if p.moves > mostMoves || p.shifts > mostShifts {
			t.Errorf("%s: more than must be. %s", what, again)
		}
		p.moves, p.shifts = 0, 0
	}
	p.moves, p.shifts = 0, 0
	share := func(nodes int) int { return (3*shards + nodes - 1) / nodes }

	some := max(2, n/20)
	for range some {
		p.join(0)
	}
	within(fmt.Sprint(some, " nodes join"), p.rest(), some*(share(n+some)+1), some*share(n+some))

	flapping := p.some(some)
	for range 600 {
		id := flapping[p.rnd.IntN(len(flapping))]
		// nobody stays dead for as long as it takes to count
		l := placement.Liveness(p.rnd.IntN(3))
		for _, id := range flapping {
			if p.nodes[id].Liveness == placement.Dead && time.Duration(p.now-p.nodes[id].Since)*time.Microsecond > 12*time.Second {
				p.set(id, placement.Alive)
			}
		}
		p.set(id, l)
		p.run(1)
	}
	for _, id := range flapping {
		p.set(id, placement.Alive)
	}
	within(fmt.Sprint(some, " nodes flap for 10 minutes"), 600+p.rest(), 0, 0)

	dead := p.some(some)
	replicas, leaders := held(dead)
	for _, id := range dead {
		p.set(id, placement.Dead)
	}
	p.run(200)
	within(fmt.Sprint(some, " nodes are dead for 200 s"), 200, 0, 2*leaders)
	p.run(110)
	within(fmt.Sprint(some, " nodes are replaced"), 110+p.rest(), replicas+some, leaders)
	for _, id := range dead {
		p.set(id, placement.Alive)
	}
	within(fmt.Sprint(some, " nodes are back"), p.rest(), some*(share(n+some)+1), some*share(n+some))

	going := p.some(some)
	replicas, leaders = held(going)
	for _, id := range going {
		p.do(drain(0, id, metav1.Drain_DRAIN_UNDER_WAY, false))
	}
	within(fmt.Sprint(some, " nodes are drained"), p.rest(), replicas+some, 2*leaders)
	for _, id := range going {
		if p.table().Node(id).Drain != metav1.Drain_DRAIN_OVER {
			t.Errorf("the drain of node %d is not over. %s", id, again)
		}
	}
	p.pass(time.Hour)
	p.run(60)
	within("an hour of nothing", 60, 0, 0)
}
