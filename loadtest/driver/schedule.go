package driver

import (
	"math"
	"time"

	"github.com/granary-dev/granary/internal/defaults"
)

// forever is the length in seconds of a run that only its feed ends. It fits a time.Duration.
const forever = 1e9

// roundingError is the part of an event that is not worth a batch.
const roundingError = 1e-6

// span is a phase placed in a run. Times are seconds since the run began.
type span struct {
	phase
	start, length float64
}

// plan is the consecutive spans of a run. With a profile, the first is the warm-up, which may be empty.
type plan []span

func newPlan(o Options) plan {
	warmUp, measured := o.WarmUp.Seconds(), o.For.Seconds()
	if len(o.Profile.phases) == 0 {
		only := span{phase: phase{from: o.Rate, to: o.Rate, unpaced: o.Rate == 0, batch: o.Batch}, length: forever}
		if o.For > 0 {
			only.length = warmUp + measured
		}
		if only.unpaced || warmUp == 0 {
			return plan{only}
		}
		// The warm-up is a span of its own, so that none of its batches takes events from the measurement.
		return plan{{only.phase, 0, warmUp}, {only.phase, warmUp, only.length - warmUp}}
	}
	p := plan{{phase: o.Profile.phases[0], length: warmUp}}
	p[0].to = p[0].from
	for i, phase := range o.Profile.phases {
		p = append(p, span{phase, p[i].end(), phase.share * measured})
	}
	for i := range p {
		defaults.Set(&p[i].batch, o.Batch)
	}
	return p
}

func (s span) end() float64 { return s.start + s.length }

// events is the number of events due in the span's first t seconds.
func (s span) events(t float64) float64 {
	if t <= 0 || s.length == 0 {
		return 0
	}
	t = min(t, s.length)
	return t * (s.from + (s.to-s.from)*t/s.length/2)
}

// timeOf is the inverse of events, as a time of the run.
func (s span) timeOf(events float64) float64 {
	switch {
	case events == 0:
		return s.start
	case events >= s.events(s.length):
		return s.end()
	}
	// This form of the quadratic formula also holds for a constant rate.
	slope := (s.to - s.from) / s.length
	return s.start + 2*events/(s.from+math.Sqrt(max(0, s.from*s.from+2*slope*events)))
}

// at returns the index of the span that contains t, or of the last one.
func (p plan) at(t float64) int {
	i := 0
	for i < len(p)-1 && t >= p[i].end() {
		i++
	}
	return i
}

// rate is the mean intended rate between two times, or nil if the plan is unpaced in their middle.
func (p plan) rate(from, to float64) *float64 {
	if to <= from || p[p.at((from+to)/2)].unpaced {
		return nil
	}
	var rate float64
	for _, s := range p {
		rate += (s.events(to-s.start) - s.events(from-s.start)) / (to - from)
	}
	return &rate
}

// schedule assigns send times to batches. Paced times depend on the plan alone, so a slow cluster cannot delay them.
type schedule struct {
	plan  plan
	begin time.Time
	index int     // of the current span
	dealt float64 // events scheduled in it

	paced     uint64 // events scheduled in all paced spans
	feedEnded bool
}

// slot is a batch's place in the schedule.
type slot struct {
	span int
	// due is the intended send time, and next that of the following batch. An unpaced batch is sent at due or later.
	due, next time.Time
	unpaced   bool
}

// batchSize moves on to the span of the next batch and returns its batch size, or 0 after the last span. The last
// batch of a paced span is cut short, so that the span does not exceed its rate.
func (s *schedule) batchSize() int {
	for ; s.index < len(s.plan); s.index, s.dealt = s.index+1, 0 {
		c := &s.plan[s.index]
		// The run's deadline ends the last span, which keeps the clock out of a plain run's per-event path.
		if c.unpaced && (s.index == len(s.plan)-1 || max(time.Since(s.begin).Seconds(), c.start) < c.end()) {
			return c.batch
		}
		if left := math.Ceil(c.events(c.length) - s.dealt - roundingError); !c.unpaced && left > 0 {
			return int(min(float64(c.batch), left))
		}
	}
	return 0
}

// take schedules a batch of n events. Call batchSize first.
func (s *schedule) take(n int) slot {
	c := s.plan[s.index]
	if c.unpaced {
		return slot{span: s.index, due: s.at(c.start), unpaced: true}
	}
	due := s.at(c.timeOf(s.dealt))
	s.dealt += float64(n)
	s.paced += uint64(n)
	return slot{span: s.index, due: due, next: s.at(c.timeOf(s.dealt))}
}

// end returns the time that the scheduled batches and pauses reach.
func (s *schedule) end() time.Time {
	if s.index == len(s.plan) {
		return s.at(s.plan[s.index-1].end())
	}
	if c := s.plan[s.index]; !c.unpaced {
		return s.at(c.timeOf(s.dealt))
	}
	return s.begin
}

// dueBy counts the paced events that were due by a time, including those that the feed was never asked for.
func (s *schedule) dueBy(t time.Time) (due uint64) {
	for _, c := range s.plan {
		due += uint64(max(0, math.Ceil(c.events(t.Sub(s.begin).Seconds()-c.start)-roundingError)))
	}
	if s.feedEnded {
		return min(due, s.paced)
	}
	return due
}

func (s *schedule) at(t float64) time.Time {
	return s.begin.Add(time.Duration(t * float64(time.Second)))
}
