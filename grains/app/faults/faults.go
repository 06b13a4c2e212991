// Package faults compares the recent shares of an app's refused events, missing fields and failed rules with the usual
// ones. It also keeps the names of dropped members.
//
// Invariant: while a share is raised, its events stay out of the usual share, so a fault does not hide itself.
package faults

import (
	"cmp"
	"slices"
	"time"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Times are in microseconds.
const (
	minute = int64(time.Minute / time.Microsecond)
	hour   = 60 * minute
	day    = 24 * hour

	// A slot needs both a length and a number of events, so the recent events reach further back if traffic is low.
	slotLength, slotEvents = minute, 20
	maxSlots               = 6

	// minUsual events are needed before anything is unusual. Halving leaves at least keptUsual.
	minUsual, keptUsual = 100, 1000
	// A raised share becomes the usual one when it has lasted as long as that had, within these bounds.
	minRaised, maxRaised = hour, 7 * day
	// staleAfter ends an alarm whose events have stopped.
	staleAfter = hour

	// A raised share exceeds all of these. The odds ratio lets a change in the mix of traffic pass.
	minCount, minRise, minOddsRatio, minDeviations = 20, 0.05, 10, 5

	// maxEventTypes leaves room for the types of two versions.
	maxEventTypes = 128
)

// Add applies a report at a journal time. It drops the series that the report lacks, whose field or rule was removed.
func Add(s *pb.Faults, report *pb.FaultReport, now int64) {
	event := &pb.EventFaults{Event: report.Event}
	known := map[key]*pb.FaultSeries{}
	i := slices.IndexFunc(s.Events, func(e *pb.EventFaults) bool { return e.Event == report.Event })
	if i >= 0 {
		for _, series := range s.Events[i].Series {
			known[keyOf(series.Fault, series.Name)] = series
		}
		event.Dropped = s.Events[i].Dropped
		s.Events = slices.Delete(s.Events, i, i+1)
	}
	event.Dropped = addDropped(event.Dropped, report.Dropped, now)
	for _, c := range report.Counts {
		series := known[keyOf(c.Fault, c.Name)]
		if series == nil {
			series = &pb.FaultSeries{Fault: c.Fault, Name: c.Name, Usual: &pb.FaultSlot{Time: now}}
		}
		if c.Total > 0 {
			add(series, c, now)
		}
		event.Series = append(event.Series, series)
	}
	s.Events = append(s.Events[max(0, len(s.Events)-maxEventTypes+1):], event)
}

type key struct {
	fault appv1.Fault
	name  string
}

func keyOf(fault appv1.Fault, name string) key {
	if fault == appv1.Fault_FAULT_REFUSED {
		return key{fault: fault}
	}
	return key{fault, name}
}

func add(s *pb.FaultSeries, c *pb.FaultCount, now int64) {
	s.Updated = now
	s.UsualSince = cmp.Or(s.UsualSince, now)
	if c.Count > 0 {
		s.Name = c.Name
	}
	if s.Usual.Total < minUsual && Recent(s).Total >= minUsual { // a new series need not wait for its slots to age
		retire(s, len(s.Recent), now)
	}
	slot := openSlot(s, now)
	slot.Total += c.Total
	slot.Count += c.Count

	switch {
	case !exceeds(Recent(s), s.Usual):
		s.RaisedSince = 0
	case s.RaisedSince == 0:
		s.RaisedSince = now
	case now-s.RaisedSince > min(max(s.RaisedSince-s.UsualSince, minRaised), maxRaised):
		s.Usual = Recent(s)
		s.UsualSince, s.RaisedSince = now, 0
	}
	retire(s, max(0, len(s.Recent)-maxSlots), now)
}

func openSlot(s *pb.FaultSeries, now int64) *pb.FaultSlot {
	last := len(s.Recent) - 1
	if last < 0 || now-s.Recent[last].Time >= slotLength && s.Recent[last].Total >= slotEvents {
		s.Recent = append(s.Recent, &pb.FaultSlot{Time: now})
	}
	return s.Recent[len(s.Recent)-1]
}

// retire moves the oldest n slots to the usual events.
func retire(s *pb.FaultSeries, n int, now int64) {
	old, usual := sum(s.Recent[:n]), s.Usual
	s.Recent = s.Recent[n:]
	if s.RaisedSince != 0 {
		return
	}
	if now-usual.Time >= day && usual.Total >= 2*keptUsual {
		usual.Time, usual.Total, usual.Count = now, usual.Total/2, usual.Count/2
	}
	usual.Total += old.Total
	usual.Count += old.Count
}

func sum(slots []*pb.FaultSlot) *pb.FaultSlot {
	all := &pb.FaultSlot{}
	for _, slot := range slots {
		all.Time = cmp.Or(all.Time, slot.Time)
		all.Total += slot.Total
		all.Count += slot.Count
	}
	return all
}

// exceeds reports whether a rise is both large and beyond chance, by the z-test of two proportions.
func exceeds(recent, usual *pb.FaultSlot) bool {
	if usual.Total < minUsual || recent.Count < minCount {
		return false
	}
	rise := Share(recent) - Share(usual)
	pooled := Share(sum([]*pb.FaultSlot{recent, usual}))
	variance := pooled * (1 - pooled) * (1/float64(recent.Total) + 1/float64(usual.Total))
	return rise >= minRise && odds(recent) >= minOddsRatio*odds(usual) &&
		rise*rise >= minDeviations*minDeviations*variance
}

func odds(s *pb.FaultSlot) float64 { return float64(2*s.Count+1) / float64(2*(s.Total-s.Count)+1) }

// Share returns the share of a slot's events that had the fault.
func Share(s *pb.FaultSlot) float64 { return float64(s.Count) / float64(max(1, s.Total)) }

// Recent returns the events of about the last five minutes with traffic, and at least the last 100.
func Recent(s *pb.FaultSeries) *pb.FaultSlot { return sum(s.Recent) }

// Usual returns the usual share, or nil while there are too few events to tell.
func Usual(s *pb.FaultSeries) *float64 {
	if s.Usual.Total < minUsual {
		return nil
	}
	return new(Share(s.Usual))
}

// Raised reports whether a share needs attention at a time.
func Raised(s *pb.FaultSeries, now int64) bool {
	return s.RaisedSince != 0 && now-s.Updated < staleAfter
}
