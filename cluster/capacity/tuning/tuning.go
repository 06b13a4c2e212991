// Package tuning learns a node's commit delay, batch size and background budget by experiments on the live workload.
// It is a pure state machine; package tuner drives it. See docs/adr/0033-self-tuning.md.
//
// The objective, in order of priority: lose no throughput, meet the latency goal, and then use the least CPU per turn
// and admit the most background work.
//
// Invariant: every value that it returns is pinned or lies on the knob's ladder.
package tuning

import (
	"fmt"
	"math"
	"math/rand/v2"
	"time"
)

const (
	// The load level changes after awayWindows in a row whose rate differs from the level's by more than leaveFactor,
	// or is nearer to another level's by nearerFactor. A remembered level within joinFactor of the rate is resumed.
	awayWindows                           = 3
	leaveFactor, nearerFactor, joinFactor = 2.5, 1.5, 2
	maxLevels                             = 32
	// halfLife of the reported measurements, in seconds.
	halfLife = 1.0
)

// Controller is the state machine. It is not safe for concurrent use.
type Controller struct {
	options Options
	ladders [knobs][]int64
	initial Settings
	rand    *rand.Rand

	open, recent    window
	levels          []*level
	level           *level // nil while idle
	away            int
	trials, changes uint64
}

// New returns an idle controller. The seed orders its experiments, and should differ between nodes.
func New(o Options, seed uint64) *Controller {
	c := &Controller{options: o, rand: rand.New(rand.NewPCG(seed, 0))}
	c.ladders, c.initial = o.ladders()
	return c
}

// Settings returns the values to apply until the next Step. During a trial they may differ from the chosen ones.
func (c *Controller) Settings() Settings {
	if c.level == nil {
		return c.initial
	}
	return c.level.current()
}

// Step takes the next sample. It needs a latency goal.
func (c *Controller) Step(s Sample) {
	c.recent.add(&s, math.Exp2(-s.Elapsed.Seconds()/halfLife))
	if c.open.add(&s, 1); !c.open.complete() {
		return
	}
	w := c.open
	if c.open = (window{}); w.idle() {
		c.enter(nil)
		return
	}
	m, l := w.measure(c.options.LatencyGoal), c.level
	if l == nil || !l.trying() && c.departed(m[throughput]) {
		if c.away++; c.away >= awayWindows {
			c.enter(c.levelFor(m))
		} else if l != nil {
			l.interrupt()
		}
		return
	}
	c.away = 0
	switch l.observe(m, w.elapsed) {
	case better:
		c.changes++
		c.trials++
	case worse, tie:
		c.trials++
	case undecided:
	}
}

func (c *Controller) enter(l *level) {
	if c.level != nil {
		c.level.interrupt()
	}
	c.level, c.away = l, 0
}

func (c *Controller) departed(rate float64) bool {
	_, nearest := c.nearest(rate)
	distance := math.Abs(rate - c.level.rate)
	return distance > min(math.Log(leaveFactor), nearest+math.Log(nearerFactor))
}

func (c *Controller) nearest(rate float64) (nearest *level, distance float64) {
	distance = math.Inf(1)
	for _, l := range c.levels {
		if d := math.Abs(l.rate - rate); d < distance {
			nearest, distance = l, d
		}
	}
	return nearest, distance
}

// levelFor returns a remembered level, or a new one with the initial settings.
func (c *Controller) levelFor(m measurement) *level {
	l, distance := c.nearest(m[throughput])
	if distance > math.Log(joinFactor) {
		l = &level{ladders: &c.ladders, rand: c.rand, rate: m[throughput], settings: c.initial, usual: m}
		c.levels = append(c.levels[max(0, len(c.levels)+1-maxLevels):], l)
	}
	l.noise.last = m
	return l
}

// State is what a controller is doing.
type State int

// The states.
const (
	Fixed    State = iota // there is no goal
	Idle                  // there is too little load to learn from
	Learning              // a trial is running
	Settled
)

// State returns the current state.
func (c *Controller) State() State {
	switch {
	case c.options.LatencyGoal == 0:
		return Fixed
	case c.level == nil:
		return Idle
	case c.level.trial != nil:
		return Learning
	}
	return Settled
}

// Status explains a controller to an operator.
type Status struct {
	State   State
	Chosen  Settings
	Reasons [knobs]string
	// Trial is the alternative that is being measured, if any.
	Trial string
	// P99, CPUPerTurn and TurnsPerSecond cover the last few seconds, trials included. They are 0 while idle.
	P99, CPUPerTurn time.Duration
	TurnsPerSecond  float64
	Levels          int
	Trials, Changes uint64
}

// Status returns the chosen settings with their reasons.
func (c *Controller) Status() Status {
	s := Status{State: c.State(), Chosen: c.initial, Levels: len(c.levels), Trials: c.trials, Changes: c.changes}
	l := c.level
	for k, pin := range c.options.pins() {
		switch {
		case pin != 0:
			s.Reasons[k] = "pinned in the configuration"
		case s.State == Fixed:
			s.Reasons[k] = "default: there is no latency goal"
		case s.State == Idle:
			s.Reasons[k] = "default: too little load to learn from"
		default:
			s.Reasons[k] = l.reason(Knob(k))
		}
	}
	if l == nil {
		return s
	}
	w := &c.recent
	s.Chosen, s.TurnsPerSecond = l.settings, w.turns/w.elapsed
	s.P99, s.CPUPerTurn = time.Duration(w.p99()*1e9), time.Duration(w.cpu/w.turns*1e9)
	if t := l.trial; t != nil {
		s.Trial = fmt.Sprintf("%v %s", t.knob, t.knob.Format(c.ladders[t.knob][t.position]))
	}
	return s
}
