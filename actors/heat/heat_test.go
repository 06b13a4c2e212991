package heat_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"testing"

	"pgregory.net/rapid"

	"github.com/granary-dev/granary/actors/heat"
)

// TestBounds compares the sketch with exact counts that fade the same way, while so few turns come that all of them are
// looked at: the truth is within the bounds of each grain that is told, and whoever has more than a 64th of all turns has a
// counter.
func TestBounds(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		rnd := rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 1)) // drawn numbers are mostly small
		var s heat.Sketch
		exact, now := map[string]float64{}, int64(1e15)
		born := now
		for range rapid.IntRange(1, 60).Draw(t, "bursts") {
			now += rapid.SampledFrom([]int64{100e3, 150e3, 2e6, 400e6}).Draw(t, "pause")
			if len(exact) == 0 {
				born = now
			}
			names := rapid.IntRange(1, 300).Draw(t, "names")
			for range rapid.IntRange(1, 60).Draw(t, "turns") {
				key := fmt.Sprint(min(rnd.IntN(names), rnd.IntN(names)))
				s.Count(now, "k", []byte(key))
				exact[key] += math.Exp2(float64(now-born) / heat.HalfLife)
			}
		}
		total := 0.0
		for _, w := range exact {
			total += w
		}
		// in turns a second, as the sketch tells it
		one := math.Exp2(float64(now-born)/heat.HalfLife) * heat.HalfLife / 1e6 / math.Ln2 * (1 - math.Exp2(-float64(now-born+100e3)/heat.HalfLife))
		top := s.Top(now, 1000)
		if len(top) > heat.Slots {
			t.Fatalf("%d grains, of at most %d", len(top), heat.Slots)
		}
		told, near := map[string]bool{}, 1e-6*total/one
		for i, g := range top {
			if truth := exact[g.Key] / one; g.AtLeast > truth+near || g.AtMost < truth-near {
				t.Fatalf("grain %s: %g to %g, and the truth is %g", g.Key, g.AtLeast, g.AtMost, truth)
			}
			if i > 0 && g.AtLeast > top[i-1].AtLeast {
				t.Fatalf("grain %s is hotter than the one before it", g.Key)
			}
			told[g.Key] = true
		}
		for key, w := range exact {
			if w > total*(1+1e-6)*2/heat.Slots && !told[key] { // twice: what it took over may be as much as it has
				t.Fatalf("grain %s has %g of all turns and is not told", key, w/total)
			}
		}
	})
}

// TestHotGrain sends 200,000 turns a second to a million grains, of which one gets a twentieth: within two seconds it is
// told as the hottest, with about its rate; and when another takes its place, that one is.
func TestHotGrain(t *testing.T) {
	for seed := range uint64(2) {
		s, rnd, now := heat.Sketch{Seed: seed}, rand.New(rand.NewPCG(seed, 1)), int64(1e15)
		run := func(seconds int, hot string) {
			for range seconds * 200_000 {
				now += 5
				key := fmt.Sprint(rnd.IntN(1e6))
				if rnd.IntN(20) == 0 {
					key = hot
				}
				s.Count(now, "account", []byte(key))
			}
		}
		run(2, "hot")
		g := s.Top(now, 3)[0]
		if g.Key != "hot" || g.AtLeast < 6_000 || g.AtMost > 15_000 || g.Share < 0.03 || g.Share > 0.07 {
			t.Errorf("seed %d: after 2 s: %+v, want about 10,000 turns a second and a share of 0.05", seed, g)
		}
		run(8, "hotter")
		if g := s.Top(now, 3)[0]; g.Key != "hotter" || g.Share < 0.025 {
			t.Errorf("seed %d: 8 s after another one got hot: %+v", seed, g)
		}
	}
}

// TestRhythm sends turns to 16 grains in turn: no stride may see only some of them.
func TestRhythm(t *testing.T) {
	var s heat.Sketch
	now := int64(1e15)
	for i := range 500_000 {
		now += 20
		s.Count(now, "k", fmt.Appendf(nil, "%d", i%16))
	}
	top := s.Top(now, heat.Slots)
	if len(top) != 16 || top[0].AtLeast > 1.5*top[15].AtLeast {
		t.Errorf("%d grains, from %+v to %+v; want 16 with about the same", len(top), top[0], top[len(top)-1])
	}
}

// TestFading tells that a grain cools down, by half in each half-life, also when nothing comes at all.
func TestFading(t *testing.T) {
	var s heat.Sketch
	now := int64(1e15)
	for range 3000 {
		now += 20e3
		s.Count(now, "k", []byte("a"))
	}
	if r := s.Top(now, 1)[0].AtLeast; math.Abs(r-50) > 3 {
		t.Errorf("%g turns a second, of 50", r)
	}
	if r := s.Top(now+3*heat.HalfLife, 1)[0].AtLeast; math.Abs(r-50.0/8) > 0.5 {
		t.Errorf("%g turns a second three half-lives later, want an eighth of 50", r)
	}
	now += 1000 * heat.HalfLife // further than a float64 reaches
	s.Count(now, "k", []byte("b"))
	if top := s.Top(now, 2); top[0].Key != "b" || math.IsNaN(top[0].AtLeast) || len(top) > 1 && top[1].AtLeast > 1e-9 {
		t.Errorf("after a long pause: %+v", top)
	}
}

// TestNoAllocation holds counting to no allocation once the counters are in use.
func TestNoAllocation(t *testing.T) {
	var s heat.Sketch
	now, key := int64(1e15), []byte("00000000")
	count := func() {
		now += 3e3
		key[7] = byte('0' + now/3e3%200)
		s.Count(now, "k", key)
	}
	for range 1000 {
		count()
	}
	if n := testing.AllocsPerRun(1000, count); n != 0 {
		t.Errorf("%g allocations a turn", n)
	}
}
