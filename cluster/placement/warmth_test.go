package placement_test

import (
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/granary-dev/granary/cluster/placement"
)

// warmFleet plans with loads, as the leader of the meta group does: measured once a second from whoever leads.
type warmFleet struct {
	*fleet
	warmth placement.Warmth
	load   map[uint64]float64
	noise  func() float64
	// hottest is for [placement.View].
	hottest map[uint64]float64
}

// second passes, with a plan at its end; it returns how many shards were changed.
func (f *warmFleet) second() int {
	f.pass(time.Second)
	for s := range f.table().Shards() {
		if s.Parent != 0 {
			f.warmth.Split(s.Parent, s.ID)
		}
	}
	for s := range f.table().Shards() {
		f.warmth.Take(f.now, s.ID, s.Preferred, f.load[s.ID]*f.noise())
	}
	v := f.view()
	v.Load, v.Resting, v.SplitRests, v.Hottest = f.warmth.Load(), f.warmth.Resting(f.now), f.warmth.SplitRests(), f.hottest
	decisions := placement.Plan(v, f.cfg)
	for i := range decisions {
		f.do(decisions[i].Command(nil))
	}
	f.reconcile()
	return len(decisions)
}

func (f *warmFleet) nodeLoads() (hottest, mean float64) {
	by, total := map[uint64]float64{}, 0.0
	for s := range f.table().Shards() {
		by[s.Preferred] += f.load[s.ID]
		total += f.load[s.ID]
	}
	for _, l := range by {
		hottest = max(hottest, l)
	}
	return hottest, total / float64(len(by))
}

func (f *warmFleet) run(seconds int) (changes int) {
	for range seconds {
		changes += f.second()
	}
	return changes
}

func newWarmFleet(t tester, shards uint32, nodes int) *warmFleet {
	f := &warmFleet{fleet: newFleet(t, shards, placement.Config{}), load: map[uint64]float64{}, noise: func() float64 { return 1 }}
	for range nodes - 1 {
		f.join(0)
	}
	f.pass(time.Minute)
	f.settle(60)
	return f
}

// TestWarm: two hot shards that one node leads come to be led by two, each node leads as many as before, and the reason says
// so.
func TestWarm(t *testing.T) {
	f := newWarmFleet(t, 16, 3)
	hot := 0
	for s := range f.table().Shards() {
		if f.load[s.ID] = 100; s.Preferred == 1 && hot < 2 {
			f.load[s.ID], hot = 5000, hot+1
		}
	}
	before, mean := f.nodeLoads()
	if f.run(10) != 0 {
		t.Error("something moved before the loads had settled")
	}
	changes := f.run(60)
	after, _ := f.nodeLoads()
	_, leaders := f.loads()
	if before < 10_000 || after > 5_500 || spreadOf(leaders) > 1 || changes == 0 || changes > 4 {
		t.Errorf("the hottest node did %g, then %g, the mean is %g; the nodes lead %v; %d changes", before, after, mean, leaders, changes)
	}
	f.load[1] = 90_000
	v := f.view()
	v.Load = f.load
	if d := placement.Plan(v, f.cfg); len(d) > 0 && !strings.Contains(d[0].Why, "turns per second (the mean is") {
		t.Errorf("why: %q", d[0].Why)
	}
}

// TestLoadWaitsForLeaders: who leads by load is decided anew only when every shard is led by whom it is to be led. On busy nodes that takes
// long, and they would get ready for wishes that are gone by then.
func TestLoadWaitsForLeaders(t *testing.T) {
	f := newWarmFleet(t, 16, 3)
	for s := range f.table().Shards() {
		if f.load[s.ID] = 100; s.Preferred == 1 {
			f.load[s.ID] = 5000
		}
	}
	v := f.view()
	v.Load = f.load
	if len(placement.Plan(v, f.cfg)) == 0 {
		t.Fatal("nothing is moved for its load")
	}
	late := v.Reports[7]
	for _, id := range late.Conf.Voters {
		if placement.NodeOf(id) != f.table().Shard(7).Preferred {
			late.Leader = id
		}
	}
	v.Reports[7] = late
	if d := placement.Plan(v, f.cfg); len(d) > 0 {
		t.Errorf("a shard is still led by another node, and yet: %s", d[0].Why)
	}
}

// TestWarmEnds: whatever the loads, with the same ones planning comes to an end, with leaders balanced by number, no node
// warmer than before; and from there on noise of a fifth moves nothing.
func TestWarmEnds(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		f := newWarmFleet(t, uint32(rapid.SampledFrom([]int{4, 8}).Draw(t, "shards")), rapid.IntRange(3, 5).Draw(t, "nodes"))
		for s := range f.table().Shards() {
			f.load[s.ID] = rapid.SampledFrom([]float64{0, 10, 60, 100, 300, 1000, 1100, 5000, 50_000}).Draw(t, "load")
		}
		before, _ := f.nodeLoads()
		f.run(20)
		for i := 0; f.run(16) > 0; i++ { // longer than a new leader has to settle
			if i > 20 {
				t.Fatal("it does not come to an end")
			}
		}
		after, _ := f.nodeLoads()
		_, leaders := f.loads()
		if after > before+60*16 || spreadOf(leaders) > 1 { // loads below the least are all the same
			t.Fatalf("the hottest node did %g, then %g; the nodes lead %v", before, after, leaders)
		}
		for i := range f.load { // around what was measured, and not around what is below the least
			if f.load[i] < 65 {
				f.load[i] = 0
			}
		}
		f.run(20)
		rnd := rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 1)) // drawn numbers are mostly near zero
		f.noise = func() float64 { return 0.8 + 0.4*rnd.Float64() }
		if n := f.run(20); n > 0 {
			t.Fatalf("noise of a fifth moves %d shards", n)
		}
	})
}

// TestHotShards: a shard that does too much for one node is split until none does, but for one with a grain that does most of it; and
// those that do little are left alone.
func TestHotShards(t *testing.T) {
	f := newWarmFleet(t, 2, 3)
	f.hottest = map[uint64]float64{}
	spread := func(total float64) { // evenly over all hashes
		for s := range f.table().Shards() {
			f.load[s.ID] = total * (float64(f.table().LastHash(s)-s.FirstHash) + 1) / math.Exp2(64)
		}
	}
	split := func() {
		t.Helper()
		if s := f.table().Parting(); s != nil {
			index := f.table().Version
			f.do(endSplit(0, s.Gives, index))
			f.confs[s.Gives] = f.confs[s.ID]
		}
	}
	run := func(seconds int, total float64) int {
		for range seconds {
			spread(total)
			f.second()
			split()
		}
		return f.table().Len()
	}
	if n := run(120, 9_000); n != 2 {
		t.Errorf("%d shards where none did more than 4,500 turns a second", n)
	}
	f.hottest[2] = 0.8
	n := run(600, 60_000)
	for s := range f.table().Shards() {
		if load := f.load[s.ID]; load > 15_000 && s.ID != 2 {
			t.Errorf("shard %d of %d does %.0f turns a second", s.ID, n, load)
		}
	}
	if f.table().Shard(2).FirstHash != 1<<63 || f.table().LastHash(f.table().Shard(2)) != math.MaxUint64 {
		t.Error("a shard was split that has a hot grain")
	}
	if n != 3 {
		t.Errorf("%d shards, want one of two split", n)
	}
	v := f.view()
	v.Load, v.Hottest = f.warmth.Load(), f.hottest
	if _, waits := placement.Explain(v, f.cfg); !strings.Contains(strings.Join(waits, "\n"),
		"a single grain accounts for 80 % of them") {
		t.Errorf("nobody says why shard 2 is not split: %q", waits)
	}
}

// TestSplitsRest: no shard is split by itself before ten times as long as the last split took, and the plan says so.
func TestSplitsRest(t *testing.T) {
	f := newWarmFleet(t, 2, 3)
	f.load[1] = 30_000
	f.hottest = map[uint64]float64{}
	f.warmth.Parts(f.now, true)
	f.pass(12 * time.Second)
	f.warmth.Parts(f.now, false)
	waited := 0
	for ; f.table().Parting() == nil; waited++ {
		if waited == 60 {
			v := f.view()
			v.Load, v.SplitRests, v.Hottest = f.warmth.Load(), f.warmth.SplitRests(), f.hottest
			if _, waits := placement.Explain(v, f.cfg); !strings.Contains(strings.Join(waits, "\n"),
				"will not be split for another 1m0s") {
				t.Errorf("nobody says why nothing is split: %q", waits)
			}
		}
		if waited > 600 {
			t.Fatal("no shard is ever split")
		}
		f.second()
	}
	if waited < 119 || waited > 125 {
		t.Errorf("the next split begins after %d s, behind one of 12 s", waited)
	}
}

// TestWarmthHolds: what trembles by a fifth is held as it was first measured; what doubles is taken over.
func TestWarmthHolds(t *testing.T) {
	rnd, now := rand.New(rand.NewPCG(1, 1)), int64(1e15)
	var w placement.Warmth
	take := func(load float64) float64 {
		now += 1e6
		w.Take(now, 1, 1, load)
		return w.Load()[1]
	}
	for range 30 {
		take(1000)
	}
	first := take(1000)
	for range 1000 {
		if held := take(first / (0.8 + 0.4*rnd.Float64()) * (0.8 + 0.4*rnd.Float64())); held != first {
			t.Fatalf("%g became %g", first, held)
		}
	}
	if held := take(2 * first); held != 0 {
		t.Errorf("%g is taken for the load as soon as it is another", held)
	}
	for range 8 {
		take(2 * first)
	}
	if held := take(2 * first); held != 0 {
		t.Errorf("%g is taken for the load 9 s later", held)
	}
	if held := take(2 * first); held != 2*first {
		t.Errorf("twice as much is held as %g", held)
	}
}

// TestClientsComeAndGo: leaders tell what they do at different moments, so when clients come or go it is uneven for seconds. That is no
// reason to give a shard to another one.
func TestClientsComeAndGo(t *testing.T) {
	f := newWarmFleet(t, 16, 3)
	for _, load := range []float64{2000, 0, 2000, 0} {
		for late := uint64(1); late <= 3; late++ { // one node after the other notices
			for s := range f.table().Shards() {
				if s.Preferred == late {
					f.load[s.ID] = load
				}
			}
			if n := f.run(2); n > 0 {
				t.Errorf("%d shards are moved while the load becomes %g", n, load)
			}
		}
		if n := f.run(60); n > 0 {
			t.Errorf("%d shards are moved under an even load of %g", n, load)
		}
	}
}

// TestWarmRests: loads that jump about for ten minutes change the leader of no shard again and again, and a cluster that
// does little is left alone.
func TestWarmRests(t *testing.T) {
	f := newWarmFleet(t, 16, 4)
	rnd := rand.New(rand.NewPCG(1, 1))
	jump := func(most float64) map[uint64]int {
		changed, led := map[uint64]int{}, map[uint64]uint64{}
		for second := range 600 {
			if second%20 == 0 {
				for s := range f.table().Shards() {
					f.load[s.ID] = most * rnd.Float64() * rnd.Float64()
				}
			}
			f.second()
			for s := range f.table().Shards() {
				if led[s.ID] != s.Preferred && led[s.ID] != 0 {
					changed[s.ID]++
				}
				led[s.ID] = s.Preferred
			}
		}
		return changed
	}
	if changed := jump(100); len(changed) > 0 {
		t.Errorf("where nobody is busy, shards change their leaders: %v", changed)
	}
	changed := jump(10_000)
	if len(changed) == 0 {
		t.Error("nothing is moved for its load")
	}
	for shard, n := range changed {
		if n > 5 {
			t.Errorf("shard %d changes its leader %d times in ten minutes", shard, n)
		}
	}
}
