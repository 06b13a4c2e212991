package aggregate

import (
	"cmp"
	"math"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Flags in the value of a mark.
const (
	withdraws = 1 << iota
	untimed
	markBits = iota
)

// NewMark returns the sample that says that the label of an event has become true, or is true no longer.
func NewMark(at int64, label *pb.Label) Sample {
	return Sample{Time: at, Value: markValue(label.Time, label.Value, label.Untimed)}
}

func markValue(labelTime int64, sets, isUntimed bool) int64 {
	value := max(1, labelTime) << markBits
	if !sets {
		value |= withdraws
	}
	if isUntimed {
		value |= untimed
	}
	return value
}

// known reports whether the label of a mark had been given by an event time and a journal time.
func known(mark, at, arrived int64) bool {
	if mark&untimed != 0 {
		at = arrived
	}
	return mark>>markBits <= at
}

// horizon returns the latest time of a label that the read counts.
func (w *window) horizon() int64 { return w.at + w.query.Ahead }

// marksOf summarizes one sample. It returns nil for an event that counts at all times.
func marksOf(s Sample) *pb.Marks {
	mark := cmp.Or(s.Value, s.mark())
	if mark == 0 {
		return nil
	}
	m := &pb.Marks{}
	switch {
	case s.Value == 0 && weightOf(mark) > 0:
		m.Joined = 1
	case s.Value == 0:
		m.Left = 1
	case mark&withdraws == 0:
		m.Set, m.First, m.Last = 1, s.Time, s.Time
	default:
		m.Withdrawn = 1
	}
	if mark&untimed == 0 {
		m.Timed = mark >> markBits
	} else {
		m.Untimed = mark >> markBits
	}
	return m
}

// eventsIn returns the number of events in a tile of a label's series.
func eventsIn(t *pb.Tile) int64 {
	return int64(t.Count - t.Marks.GetSet() - t.Marks.GetWithdrawn() - 2*t.Marks.GetLeft())
}

// eventsOf returns what a sample with the value 0 adds to the events. A stopped one counts from its first label on.
func (w *window) eventsOf(index int) int64 {
	mark := sampleAt(w.series, index).mark()
	if !known(mark, w.horizon(), w.arrived) {
		return 0
	}
	return weightOf(mark)
}

func mergeMarks(t *pb.Tile, from *pb.Marks) {
	if from == nil {
		return
	}
	t.Marks = cmp.Or(t.Marks, &pb.Marks{})
	m := t.Marks
	if m.Set == 0 {
		m.First = from.First
	} else if from.Set > 0 {
		m.First = min(m.First, from.First)
	}
	m.Set, m.Withdrawn, m.Last = m.Set+from.Set, m.Withdrawn+from.Withdrawn, max(m.Last, from.Last)
	m.Joined, m.Left = m.Joined+from.Joined, m.Left+from.Left
	m.Timed, m.Untimed = max(m.Timed, from.Timed), max(m.Untimed, from.Untimed)
}

// labelledAfter reports whether a tile, which may be nil, has a label from after a time.
func labelledAfter(t *pb.Tile, at int64) bool {
	return max(t.GetMarks().GetTimed(), t.GetMarks().GetUntimed()) > at
}

// labelled is the events of a window, and those whose label is true.
type labelled struct {
	events, positives int64
	// first and last are the times of the positives.
	first, last int64
	// streak counts the consecutive positives up to the last one, from the time since. Another event has ended it if
	// broken is set.
	streak, since int64
	broken        bool
	// reported is the time of the last positive's label.
	reported int64
}

// add takes the events of a tile or of one time, in order.
func (l *labelled) add(events, positives, first, last, reported int64) {
	if l.events, l.positives = l.events+events, l.positives+positives; positives > 0 {
		if l.streak == 0 || l.broken {
			l.streak, l.since, l.broken = 0, first, false
		}
		l.first, l.last, l.streak, l.reported = min(l.first, first), max(l.last, last), l.streak+positives, reported
	}
	l.broken = l.broken || events > positives
}

func (w *window) labelled() labelled {
	l := labelled{first: math.MaxInt64, last: math.MinInt64}
	for _, t := range w.tiles {
		m := t.Marks
		positives := int64(m.GetSet() - m.GetWithdrawn())
		if m.GetTimed() > w.horizon() || m.GetUntimed() > w.arrived { // no label may count too early
			w.precision, positives = Incomplete, 0
		} else if m.GetSet()+m.GetWithdrawn() > 0 && !w.exactFrom(m) {
			w.precision = max(w.precision, Approximate)
		}
		l.add(eventsIn(t), positives, max(m.GetFirst(), w.start), min(m.GetLast(), w.end),
			max(m.GetTimed(), m.GetUntimed()))
	}
	summarized := summarizedUntil(w.series)
	var events, positives, reported int64 // of the current time
	for times, i := w.series.Times, w.from; i < w.to; i++ {
		switch value := w.series.Values[i]; {
		case value == 0:
			events += w.eventsOf(i)
		case known(value, w.horizon(), w.arrived):
			positives, reported = positives+1-2*(value&withdraws), max(reported, value>>markBits)
		}
		if i+1 == w.to || times[i+1] != times[i] {
			if times[i] > summarized {
				// A mark whose event was deleted, or a withdrawal of a label that is not known yet, must not count for
				// other events.
				events = max(0, events)
				positives = max(0, min(positives, events))
			} else if positives < 0 && !w.exactFrom(&pb.Marks{Withdrawn: 1}) {
				w.precision = max(w.precision, Approximate)
			}
			l.add(events, positives, times[i], times[i], reported)
			events, positives, reported = 0, 0, 0
		}
	}
	return l
}

// exactFrom reports whether a tile's marks suffice for the query.
func (w *window) exactFrom(m *pb.Marks) bool {
	switch w.query.Aggregate {
	case appv1.Aggregate_AGGREGATE_RATE, appv1.Aggregate_AGGREGATE_COUNT:
		return true
	case appv1.Aggregate_AGGREGATE_SINCE_FIRST, appv1.Aggregate_AGGREGATE_SINCE_LAST:
		return m.Withdrawn == 0
	}
	return false
}

func (w *window) labelValue() any {
	l := w.labelled()
	// A mark may reach a key whose event has expired, or was deleted.
	positives := max(0, min(l.positives, l.events))
	switch aggregate := w.query.Aggregate; {
	case aggregate == appv1.Aggregate_AGGREGATE_COUNT:
		return positives
	case aggregate == appv1.Aggregate_AGGREGATE_STREAK:
		return min(l.streak, positives)
	case aggregate == appv1.Aggregate_AGGREGATE_RATE && l.events > 0:
		return float64(positives) / float64(l.events)
	case positives == 0:
		return nil
	case aggregate == appv1.Aggregate_AGGREGATE_CLEAN:
		return max(0, w.eventsBetween(l.last, w.at-max(0, l.reported-l.last)))
	case aggregate == appv1.Aggregate_AGGREGATE_SINCE_FIRST:
		return w.secondsSince(l.first)
	case aggregate == appv1.Aggregate_AGGREGATE_SINCE_STREAK:
		return w.secondsSince(l.since)
	}
	return w.secondsSince(l.last)
}

// eventsBetween counts the events of a label's series in (start, end].
func (w *window) eventsBetween(start, end int64) (n int64) {
	for _, t := range w.tiles {
		if t.First > start && t.Last <= end {
			n += eventsIn(t)
		}
	}
	for i := after(w.series.Times, start); i < w.to && w.series.Times[i] <= end; i++ {
		if w.series.Values[i] == 0 {
			n += w.eventsOf(i)
		}
	}
	return n
}
