package window

import (
	"slices"
	"time"

	"google.golang.org/protobuf/reflect/protoreflect"
)

// Shape assigns event times to windows.
type Shape struct {
	size, step int64 // in microseconds; both are the gap of a session
	session    bool
}

// Tumbling windows are adjacent and aligned to the Unix epoch. Each event belongs to one.
func Tumbling(size time.Duration) Shape { return Sliding(size, size) }

// Sliding windows start at every multiple of step and overlap. Each event belongs to about size/step of them.
func Sliding(size, step time.Duration) Shape {
	return Shape{size: size.Microseconds(), step: step.Microseconds()}
}

// Session windows group events that are less than gap apart. A session ends gap after its last event.
func Session(gap time.Duration) Shape {
	return Shape{size: gap.Microseconds(), step: gap.Microseconds(), session: true}
}

// assignAligned returns the open tumbling or sliding windows that contain at, creating those that are missing.
func (s Set[W]) assignAligned(at, watermark int64) (windows []W, late bool) {
	size, step := s.Shape.size, s.Shape.step
	from := max(at, watermark)
	first := s.firstEndingAfter(from)
	next := first
	for start := nextMultiple(from-size, step); start <= at; start += step {
		if next == len(*s.Open) || (*s.Open)[next].GetStartMicros() != start {
			s.insert(next, start, start+size)
		}
		next++
	}
	return (*s.Open)[first:next:next], nextMultiple(at-size, step)+size <= watermark
}

// assignSession returns the session that contains at, after creating, extending or merging it.
func (s Set[W]) assignSession(at, watermark int64) (windows []W, late bool) {
	open, i, end := *s.Open, s.firstEndingAfter(at), at+s.Shape.size
	startsBefore := func(i int, limit int64) bool { return i < len(open) && open[i].GetStartMicros() < limit }
	switch {
	case at < watermark && !startsBefore(i, at+1):
		return nil, true // it may belong to a session that has closed
	case !startsBefore(i, end):
		s.insert(i, at, end)
	case startsBefore(i+1, end):
		s.Merge(open[i], open[i+1])
		setBounds(open[i], open[i].GetStartMicros(), open[i+1].GetEndMicros())
		*s.Open = slices.Delete(open, i+1, i+2)
	default:
		setBounds(open[i], min(at, open[i].GetStartMicros()), max(end, open[i].GetEndMicros()))
	}
	return (*s.Open)[i : i+1 : i+1], false
}

func (s Set[W]) firstEndingAfter(at int64) int {
	if i := slices.IndexFunc(*s.Open, func(w W) bool { return w.GetEndMicros() > at }); i >= 0 {
		return i
	}
	return len(*s.Open)
}

func (s Set[W]) insert(i int, start, end int64) {
	var w W
	w, _ = w.ProtoReflect().New().Interface().(W)
	setBounds(w, start, end)
	*s.Open = slices.Insert(*s.Open, i, w)
}

func setBounds(w Window, start, end int64) {
	m := w.ProtoReflect()
	fields := m.Descriptor().Fields()
	m.Set(fields.ByName("start_micros"), protoreflect.ValueOfInt64(start))
	m.Set(fields.ByName("end_micros"), protoreflect.ValueOfInt64(end))
}

// nextMultiple returns the smallest multiple of step above x, which may be negative.
func nextMultiple(x, step int64) int64 { return x - (x%step+step)%step + step }
