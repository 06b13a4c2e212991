package aggregate

import (
	"math"
	"slices"

	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// A session or a reset narrows a window only when it is read. The samples are stored as usual, so the order of their
// arrival does not matter.

// Period is the event times after Start, up to and including End.
type Period struct{ Start, End int64 }

// PeriodOf returns the part of a query's window that lies between the resets around an event time.
func PeriodOf(e *pb.Entity, q *pb.Query, at int64) (Period, Precision) {
	p, precision := Period{math.MinInt64, at + q.Ahead}, Exact
	if q.Window > 0 {
		p.Start = at - q.Window
	}
	if q.SinceSeries == 0 {
		return p, precision
	}
	resets := seriesIn(e, q.SinceSeries)
	next := after(resets.Times, at)
	for _, reset := range resets.Times[max(0, next-1):min(next+1, len(resets.Times))] {
		p.cut(reset, at)
	}
	for _, t := range summaries(resets) {
		hidesReset := t.First <= at && t.Last > at || isStale(t)
		if hidesReset && t.Last > p.Start && t.First < p.End {
			precision = Incomplete
		}
		p.cut(t.First, at)
		p.cut(t.Last, at)
	}
	return p, precision
}

// cut keeps the side of a reset that has the time of the read.
func (p *Period) cut(reset, at int64) {
	if reset <= at {
		p.Start = max(p.Start, reset)
	} else {
		p.End = min(p.End, reset)
	}
}

// WithPeriod returns a view of an entity that lacks the resets of a query, in which that query has a period.
func WithPeriod(e *pb.Entity, q *pb.Query, p Period, at int64) *pb.Entity {
	if q.SinceSeries == 0 {
		return e
	}
	resets := &pb.Series{Id: q.SinceSeries, Times: []int64{p.Start, max(p.End, at+1)}}
	i, _ := Of(e).search(resets.Id)
	return &pb.Entity{Layout: e.Layout, Series: slices.Insert(slices.Clone(e.Series), i, resets)}
}

// session is the times from first to last, between which no two events are more than a gap apart. An event
// at exactly the gap continues it, just as it restarts a timer with that wait.
type session struct{ first, last, gap int64 }

// touches reports whether the events from one time to another continue the session.
func (s *session) touches(first, last int64) bool {
	return s.first-last <= s.gap && first-s.last <= s.gap
}

func (s *session) add(first, last int64) { s.first, s.last = min(s.first, first), max(s.last, last) }

// narrowToSession keeps the session around the time of the read. A tile joins as a whole, although it may hide a gap.
func (w *window) narrowToSession() (precision Precision) {
	s, tiles := session{w.at, w.at, w.query.Session}, summaries(w.series)
	if w.atEndOfSession() { // a timer that fires late must not join its session to the next
		w.end = min(w.end, w.at)
	}
	for previous := (session{}); s != previous; {
		previous = s
		w.joinSamples(&s)
		for _, t := range slices.Backward(tiles) {
			if t.Last > w.start && t.First <= w.end && s.touches(t.First, t.Last) {
				s.add(t.First, t.Last)
				precision = max(precision, w.sessionPrecision(t))
			}
		}
	}
	w.start, w.end = max(w.start, s.first-s.gap-1), min(w.end, s.last+s.gap)
	return precision
}

// atEndOfSession reports whether the read is exactly a gap after the last event before it.
func (w *window) atEndOfSession() bool {
	last := int64(math.MinInt64)
	if i := after(w.series.Times, w.at); i > 0 {
		last = w.series.Times[i-1]
	}
	return last == w.at-w.query.Session
}

func (w *window) joinSamples(s *session) {
	times := w.series.Times
	join := func(i int) {
		isAdjustment := w.query.Adjusted && textAt(w.series.Texts, i) != "" // it outlives a retracted event
		if !isAdjustment {
			s.add(times[i], times[i])
		}
	}
	for i := after(times, s.first) - 1; i >= 0 && times[i] > w.start && s.touches(times[i], times[i]); i-- {
		join(i)
	}
	for i := after(times, s.last); i < len(times) && times[i] <= w.end && s.touches(times[i], times[i]); i++ {
		join(i)
	}
}

func (w *window) sessionPrecision(t *pb.Tile) Precision {
	switch {
	case t.Last-t.First <= w.query.Session && !isStale(t):
		return Exact
	case t == w.series.Rest:
		return Incomplete
	}
	return Approximate
}
