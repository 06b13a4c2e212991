package tuning

import (
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"
)

const (
	goal  = 20 * time.Millisecond
	seeds = 100
)

// plant models a node with one CPU. An fsync and an entry have a fixed cost, and background work delays commits.
type plant struct {
	rate       float64 // turns per second, of clients that do not wait
	callers    float64 // or the turns outstanding, of clients that do
	fsync      float64 // seconds
	background float64 // bytes per second wanted
	contention float64 // seconds of latency per MiB/s of background work
	flat       bool    // no setting has any effect
}

var (
	trickle = plant{rate: 500, fsync: 300e-6}
	burst   = plant{rate: 15000, fsync: 300e-6}
	callers = plant{callers: 16, fsync: 300e-6}
	bulk    = plant{callers: 40000, fsync: 300e-6}
	moving  = plant{rate: 15000, fsync: 300e-6, background: 200 << 20, contention: 250e-6}
)

// outcome is free of noise. Times are in seconds.
type outcome struct{ rate, p99, cpu, background float64 }

func (p plant) under(s Settings) (o outcome) {
	if p.flat {
		s = defaults
	}
	if o.background = p.background; s[BackgroundBudget] != 0 {
		o.background = min(p.background, float64(s[BackgroundBudget]))
	}
	cycle := p.fsync + float64(s[CommitDelay])/1e9
	work := 3e-6 + 300e-6/float64(s[BatchSize]/100)
	if o.rate = p.rate; p.callers > 0 {
		o.rate = p.callers / (cycle + 100e-6 + p.callers*work)
	}
	o.cpu = work + 100e-6/(1+o.rate*cycle)
	o.p99 = 2*cycle + p.callers*work + p.contention*o.background/(1<<20)
	return o
}

// shortfall returns how much worse than the best of all settings s is, as a fraction, in the metric that matters.
func (p plant) shortfall(s Settings) float64 {
	ladders, _ := Options{LatencyGoal: goal}.ladders()
	got, worst := p.under(s), 0.0
	for _, delay := range ladders[CommitDelay] {
		for _, size := range ladders[BatchSize] {
			switch o := p.under(Settings{delay, size, s[BackgroundBudget]}); {
			case p.callers > 0:
				worst = max(worst, 1-got.rate/o.rate)
			case got.p99 > goal.Seconds():
				return 1
			case o.p99 <= headroom*goal.Seconds():
				worst = max(worst, 1-o.cpu/got.cpu)
			}
		}
	}
	return worst
}

type rig struct {
	*Controller
	t     *testing.T
	noise *rand.Rand
	speed float64 // logarithm; wanders like a shared machine's
}

func newRig(t *testing.T, o Options, seed uint64) *rig {
	return &rig{Controller: New(o, seed), t: t, noise: rand.New(rand.NewPCG(seed, 1))}
}

// run returns the fraction of the time in which the settings were not the chosen ones.
func (r *rig) run(p plant, d time.Duration) (exploring float64) {
	jitter := func(sigma float64) float64 { return math.Exp(sigma * r.noise.NormFloat64()) }
	for range d / SampleInterval {
		s := r.Settings()
		r.checkBounds(s)
		if r.level != nil && s != r.level.settings {
			exploring += float64(SampleInterval) / float64(d)
		}
		r.speed = 0.99*r.speed + 0.01*r.noise.NormFloat64()
		o, seconds, slow := p.under(s), SampleInterval.Seconds(), math.Exp(r.speed)
		if r.noise.IntN(50) == 0 { // garbage collection
			o.p99, o.cpu = 3*o.p99, 1.3*o.cpu
		}
		turns := o.rate * seconds * jitter(0.04)
		sample := Sample{Elapsed: SampleInterval, Turns: uint64(turns),
			CPU:        time.Duration(turns * o.cpu * slow * jitter(0.05) * 1e9),
			Background: uint64(o.background * seconds * jitter(0.05))}
		p99 := o.p99 * jitter(0.1)
		for range min(sample.Turns, 20) {
			sample.Commits.Take(int64(p99 * 1e6 * (0.3 + 0.6*r.noise.Float64())))
		}
		r.Step(sample)
	}
	return exploring
}

func (r *rig) checkBounds(s Settings) {
	delay, budget := time.Duration(s[CommitDelay]), s[BackgroundBudget]
	if delay < 0 || delay > min(MaxCommitDelay, max(r.options.LatencyGoal/4, 600*time.Microsecond)) ||
		s[BatchSize] < MinBatchSize || s[BatchSize] > MaxBatchSize || budget != 0 && budget < MinBackgroundBudget {
		r.t.Fatalf("settings out of bounds: %v", s)
	}
}

func (r *rig) near(p plant) bool { return p.shortfall(r.Status().Chosen) <= 0.1 }

// mostly runs a scenario with many seeds. Decisions are statistical, so 5% of the runs may fail.
func mostly(t *testing.T, scenario func(r *rig) bool) {
	t.Helper()
	var failed []Status
	for seed := range uint64(seeds) {
		if r := newRig(t, Options{LatencyGoal: goal}, seed); !scenario(r) {
			failed = append(failed, r.Status())
		}
	}
	if t.Logf("%d of %d seeds failed", len(failed), seeds); len(failed) > seeds/20 {
		t.Errorf("first failure: %+v", failed[0])
	}
}

func TestConverges(t *testing.T) {
	for _, test := range []struct {
		name   string
		plant  plant
		within time.Duration
	}{
		{"trickle", trickle, 20 * time.Second},
		{"burst", burst, 10 * time.Second},
		{"waiting callers", callers, 10 * time.Second},
		{"bulk", bulk, 20 * time.Second},
		{"slow disk", plant{rate: 500, fsync: 5e-3}, 30 * time.Second},
	} {
		t.Run(test.name, func(t *testing.T) {
			if test.plant.shortfall(defaults) <= 0.1 {
				t.Fatal("the defaults pass, so there is nothing to learn")
			}
			mostly(t, func(r *rig) bool {
				r.run(test.plant, test.within)
				return r.near(test.plant)
			})
		})
	}
}

func TestRemembersLoadLevels(t *testing.T) {
	mostly(t, func(r *rig) bool {
		phases := []plant{trickle, bulk, burst}
		for _, p := range phases {
			r.run(p, 30*time.Second)
		}
		r.run(plant{}, time.Minute)
		return !slices.ContainsFunc(phases, func(p plant) bool {
			r.run(p, 2*time.Second)
			return !r.near(p)
		})
	})
}

func TestAdaptsAtTheSameLoad(t *testing.T) {
	slow := burst
	slow.fsync = 7.5e-3
	mostly(t, func(r *rig) bool {
		r.run(burst, 5*time.Minute)
		missed := slow.under(r.Status().Chosen).p99 > goal.Seconds()
		r.run(slow, 8*time.Second)
		return missed && slow.under(r.Status().Chosen).p99 <= goal.Seconds()
	})
}

func TestBackgroundBudget(t *testing.T) {
	t.Run("falls to meet the goal and rises again", func(t *testing.T) {
		harmless := moving
		harmless.contention = 0
		mostly(t, func(r *rig) bool {
			r.run(burst, time.Minute)
			r.run(moving, 15*time.Second)
			s := r.Status()
			if moving.under(s.Chosen).p99 > goal.Seconds() || !strings.Contains(s.Reasons[BackgroundBudget], "than") {
				return false
			}
			r.run(harmless, time.Minute)
			return harmless.under(r.Status().Chosen).background == harmless.background
		})
	})
	t.Run("stays if it is not the cause", func(t *testing.T) {
		mostly(t, func(r *rig) bool {
			slow := plant{rate: 15000, fsync: 30e-3, background: 200 << 20}
			r.run(slow, time.Minute)
			return slow.under(r.Status().Chosen).background == slow.background
		})
	})
}

func TestDoesNotWanderOnNoise(t *testing.T) {
	flat := burst
	flat.flat = true
	mostly(t, func(r *rig) bool {
		r.run(flat, time.Minute)
		before := r.changes
		exploring := r.run(flat, 10*time.Minute)
		return before <= 1 && r.changes == before && exploring < 0.15
	})
}

func TestIdleNodeRunsNoTrials(t *testing.T) {
	r := newRig(t, Options{LatencyGoal: goal}, 1)
	r.run(plant{rate: 15, fsync: 300e-6, background: 100 << 20}, 10*time.Minute)
	if s := r.Status(); s.State != Idle || s.Trials != 0 || s.Levels != 0 || r.Settings() != defaults {
		t.Errorf("got %+v", s)
	}
}

func TestPinsHold(t *testing.T) {
	r := newRig(t, Options{LatencyGoal: goal, CommitDelay: NoDelay, BackgroundBudget: 100 << 20}, 1)
	for _, p := range []plant{moving, bulk} {
		for range 600 {
			if r.run(p, SampleInterval); r.Settings()[CommitDelay] != 0 || r.Settings()[BackgroundBudget] != 100<<20 {
				t.Fatalf("got %v", r.Settings())
			}
		}
	}
	if s := r.Status(); s.Chosen[BatchSize] != MaxBatchSize || !strings.Contains(s.Reasons[CommitDelay], "pinned") {
		t.Errorf("the free knob must still be learned: %+v", s)
	}
}

func TestRandomWorkloadsStayInBoundsAndRepeat(t *testing.T) {
	history := func(seed uint64) (all []Status) {
		random := rand.New(rand.NewPCG(seed, 2))
		r := newRig(t, Options{LatencyGoal: MinGoal << random.IntN(10)}, seed)
		for range 100 {
			p := plant{rate: math.Pow(10, 6*random.Float64()), fsync: 10e-3 * random.Float64(),
				background: float64(random.IntN(2) << 28), contention: 1e-3 * random.Float64()}
			r.run(p, time.Duration(1+random.IntN(100))*SampleInterval)
			if all = append(all, r.Status()); len(r.levels) > maxLevels {
				t.Fatalf("%d levels", len(r.levels))
			}
		}
		return all
	}
	for seed := range uint64(20) {
		if !slices.Equal(history(seed), history(seed)) {
			t.Errorf("seed %d: two runs differ", seed)
		}
	}
}
