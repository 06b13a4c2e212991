package learn

import (
	"cmp"

	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
)

// A stopped event without a label is never trained on. It shows that decisions are obeyed, and what they stop.

// maxStops is the size of the sample of stopped events.
const maxStops = 100

// ReportsStop reports whether the trainer needs to know of an event that was stopped, given a copy of its sampler,
// which may be nil. The rate does not depend on the traffic, so one burst cannot fill the sample.
func ReportsStop(s *fraudv1.Sampler, at int64) bool {
	elapsed := at - s.GetStoppedAtMicros()
	if s.GetKeepsStops() {
		return elapsed > hour || elapsed < -trafficMemory // the last one may be misdated
	}
	return elapsed > day
}

// noteStop returns the sampler to publish, or nil.
func (l *Learner) noteStop(s *fraudv1.Trainer, e *fraudv1.Example) *fraudv1.Sampler {
	if !ReportsStop(s.PublishedSampler, e.AtMicros) {
		return nil
	}
	s.StoppedAtMicros = e.AtMicros
	if l.KeepStops && len(e.Features) > 0 && !isSampled(s, e) {
		stop := &fraudv1.Example{Id: e.Id, AtMicros: e.AtMicros, Features: e.Features, Weight: 1}
		_, s.Stops = trim(insert(s.Stops, stop), maxStops)
	}
	return l.publish(s, cmp.Or(s.PublishedSampler, &fraudv1.Sampler{}))
}

// RecentStops returns the sampled stops that are at most 30 days old at an event time.
func RecentStops(s *fraudv1.Trainer, now int64) []*fraudv1.Example {
	return s.Stops[countBefore(s.Stops, now-30*day):]
}
