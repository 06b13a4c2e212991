package tuning

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
)

const (
	// The rest between rounds, in seconds, starts at shortestRest and triples while nothing changes.
	shortestRest, longestRest = 2.0, 120.0
	// smoothing is the weight of a new window in a level's usual measurement.
	smoothing = 0.1
	// drift is the factor by which a usual measurement must change to count as a new workload.
	drift = 1.5
)

// move proposes the value at a position on a knob's ladder, reached in a direction of +1 or -1.
type move struct {
	knob                Knob
	position, direction int
}

// level searches for the best settings at one load level, one knob at a time. A round tries each knob in both
// directions, and goes on in a direction until a value is worse, which takes it across plateaus.
type level struct {
	ladders *[knobs][]int64
	rand    *rand.Rand

	rate     float64 // logarithm of the turns per second
	settings Settings
	reasons  [knobs]string // empty for an initial value
	usual    measurement
	noise    noise

	moves   []move // the rest of the round
	trial   *trial
	changed bool // in this round

	rest, resting float64     // seconds: the length of the last rest, and what remains of it
	settled       measurement // usual when the last round ended
}

// current returns the settings for the open window.
func (l *level) current() Settings {
	s := l.settings
	if t := l.trial; t != nil && t.trying {
		s[t.knob] = l.ladders[t.knob][t.position]
	}
	return s
}

func (l *level) trying() bool { return l.trial != nil && l.trial.trying }

// interrupt discards the open pair and returns to the chosen settings.
func (l *level) interrupt() {
	if l.trial != nil {
		l.trial.first, l.trial.trying = nil, false
	}
}

// observe takes a window's measurement and returns the verdict of the running trial.
func (l *level) observe(m measurement, seconds float64) (v verdict) {
	if !l.trying() {
		for i := range m {
			l.usual[i] += smoothing * min(max(m[i]-l.usual[i], -1), 1) // one stall is not a new workload
		}
		l.noise.add(m)
	}
	switch {
	case l.rest > 0 && l.drifted():
		l.rest, l.usual = 0, m
		l.beginRound()
	case l.trial == nil:
		if l.resting -= seconds; l.resting <= 0 {
			l.beginRound()
		}
	case !l.trial.add(m):
		return undecided
	default:
		v = l.conclude()
	}
	if l.trial != nil {
		l.trial.trying = l.rand.IntN(2) == 0
	}
	return v
}

func (l *level) drifted() bool {
	for _, m := range []metric{latency, cpu, background} {
		if math.Abs(l.usual[m]-l.settled[m]) > math.Log(drift) {
			return true
		}
	}
	return l.usual.missesGoal() && !l.settled.tight()
}

func (l *level) beginRound() {
	l.moves, l.changed = nil, false
	for _, k := range []Knob{BackgroundBudget, CommitDelay, BatchSize} {
		direction := 1 // larger values usually save CPU, and smaller ones latency
		if l.usual.tight() {
			direction = -1
		}
		at := slices.Index(l.ladders[k], l.settings[k])
		l.moves = append(l.moves, move{k, at + direction, direction}, move{k, at - direction, -direction})
	}
	l.nextTrial()
}

// nextTrial starts the next useful move, or ends the round.
func (l *level) nextTrial() {
	for l.trial = nil; len(l.moves) > 0; {
		m := &l.moves[0]
		switch {
		case m.position < 0 || m.position >= len(l.ladders[m.knob]):
			l.moves = l.moves[1:]
		case m.knob == BackgroundBudget && !l.ceilingMatters(*m):
			m.position += m.direction
		default:
			l.trial = &trial{move: *m, recheck: l.rest > shortestRest, tight: l.usual.tight()}
			return
		}
	}
	if l.changed {
		l.rest = 0
	}
	l.rest = min(max(3*l.rest, shortestRest), longestRest)
	l.resting, l.settled = l.rest, l.usual
}

// ceilingMatters reports whether a move of the background ceiling can help: a lower one must slow down work that
// threatens the goal, and a higher one must replace a ceiling that holds work back. While latency is tight, only a
// recheck tries a higher one.
func (l *level) ceilingMatters(m move) bool {
	used := littleBackground * math.Exp(l.usual[background])
	if m.direction < 0 {
		return l.usual.tight() && float64(l.ladders[m.knob][m.position]) < 0.8*used
	}
	return used > 0.7*float64(l.settings[m.knob]) && (!l.usual.tight() || l.rest > shortestRest)
}

// conclude acts on the trial's verdict.
func (l *level) conclude() verdict {
	t := l.trial
	v, advantage := t.judge(&l.noise)
	switch v {
	case undecided:
		return v
	case worse:
		l.moves = l.moves[1:]
	case better:
		l.adopt(t, advantage)
		l.moves = slices.DeleteFunc(l.moves, func(m move) bool { return m.knob == t.knob && m != t.move })
		fallthrough
	case tie:
		l.moves[0].position += t.direction
	}
	l.nextTrial()
	return v
}

func (l *level) adopt(t *trial, advantage string) {
	l.reasons[t.knob] = fmt.Sprintf("%s than with %s", advantage, t.knob.Format(l.settings[t.knob]))
	l.settings[t.knob], l.changed, l.rest = l.ladders[t.knob][t.position], true, 0
	if t.knob != BackgroundBudget {
		gain, _ := t.difference(throughput, &l.noise)
		l.rate += gain // callers that wait for their replies speed up with the node
	}
	l.usual, l.noise.last = t.other, t.other
}

// reason explains the value of a knob.
func (l *level) reason(k Knob) string {
	switch {
	case l.reasons[k] != "":
		return l.reasons[k]
	case k == BackgroundBudget && !l.usual.tight():
		return "default: latency is within the goal"
	}
	return "default: no other value has measured better"
}
