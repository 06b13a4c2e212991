package backtest

import (
	"cmp"
	"slices"
	"time"

	"github.com/granary-dev/granary/internal/duration"
)

const (
	slotLength = 4 * time.Hour
	// A gap between events is no time of business if it has the length of minGapEvents, and exceeds maxPause.
	// If at most a share of maxStray lies beyond it, it only has to exceed maxNight.
	minGapEvents       = 10
	maxPause, maxNight = 7 * duration.Day, 12 * time.Hour
	maxStray           = 0.02
)

// phase says why an event may tell little about the next month.
type phase struct {
	// Untrained says that a rule of either version lacked its model, and Young that labels of its time are still to come.
	Untrained, Young bool
}

// within reports whether a phase has no flag that another one lacks.
func (p phase) within(allowed phase) bool {
	return (allowed.Untrained || !p.Untrained) && (allowed.Young || !p.Young)
}

type timeSlot struct {
	Index int64
	Phase phase
}

// stretch has the times of some events.
type stretch struct{ Events, First, Last int64 }

// calendar records when the events took place.
type calendar map[timeSlot]stretch

func (c calendar) note(at int64, p phase) {
	c.add(timeSlot{at / slotLength.Microseconds(), p}, stretch{1, at, at})
}

func (c calendar) add(key timeSlot, more stretch) {
	if s, ok := c[key]; ok {
		more = stretch{s.Events + more.Events, min(s.First, more.First), max(s.Last, more.Last)}
	}
	c[key] = more
}

// has reports whether there are events with that value of [phase.Untrained].
func (c calendar) has(untrained bool) bool {
	for key := range c {
		if key.Phase.Untrained == untrained {
			return true
		}
	}
	return false
}

// span returns the microseconds from the first event to the last, and the part of them in which business went on. That
// leaves out the time up to a stray event, or between an imported history and the first live event.
func (c calendar) span(allowed phase) (whole, active int64) {
	var all []stretch
	var events int64
	for key, s := range c {
		if key.Phase.within(allowed) {
			all = append(all, s)
			events += s.Events
		}
	}
	if all == nil {
		return 0, 0
	}
	slices.SortFunc(all, func(a, b stretch) int { return cmp.Compare(a.First, b.First) })
	var gaps []int64
	last, earlier := all[0].First, int64(0)
	for _, s := range all {
		limit := maxPause
		if float64(min(earlier, events-earlier)) <= maxStray*float64(events) {
			limit = maxNight
		}
		if s.First-last > limit.Microseconds() {
			gaps = append(gaps, s.First-last)
		}
		last, earlier = max(last, s.Last), earlier+s.Events
	}
	whole = last - all[0].First
	active = whole
	for _, gap := range slices.Backward(slices.Sorted(slices.Values(gaps))) {
		if gap/minGapEvents > active/events {
			active -= gap
		}
	}
	return whole, active
}
