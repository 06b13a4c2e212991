// Package aggregate keeps the samples of an entity and computes windowed aggregates from them.
//
// A series holds its latest [MaxSamples] samples as they are, and older ones in mergeable tiles.
//
// Invariant: a state is bounded whatever the number of samples, and the same updates give the same bytes on every CPU.
package aggregate

import (
	"math"
	"slices"
	"sort"
	"time"
	"unicode/utf8"

	"github.com/cespare/xxhash/v2"

	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const (
	// MaxSamples is how many samples of a series are kept exactly.
	MaxSamples = 1024
	// MaxTextBytes is how much of a text a sample keeps.
	MaxTextBytes = 256
)

// Sample is one event's contribution to a series.
type Sample struct {
	// Time is the event time in Unix microseconds.
	Time  int64
	Value int64
	Text  string
	Kind  Kind
}

// NewSample encodes the value of a field, which is nil if the series takes only times.
func NewSample(shape *pb.Shape, at int64, value any) Sample {
	s := Sample{Time: at}
	switch v := value.(type) {
	case int64:
		s.Value = v
	case float64:
		s.Value = ordered(v)
	case time.Time:
		s.Value = v.UnixMicro()
	case bool:
		if v {
			s.Value = 1
		}
	case string:
		if s.Value = int64(xxhash.Sum64String(v)); shape.Texts {
			s.Text = Truncate(v)
		}
	}
	return s
}

// isCut reports whether the text is only the start of the one whose hash is the value.
func (s Sample) isCut() bool {
	return MayBeCut(s.Text) && int64(xxhash.Sum64String(s.Text)) != s.Value
}

// MayBeCut reports whether [Truncate] can have made a text from a longer one.
func MayBeCut(text string) bool { return len(text) > MaxTextBytes-utf8.UTFMax }

// Truncate returns the whole characters within the first [MaxTextBytes] of a text.
func Truncate(text string) string {
	end := min(len(text), MaxTextBytes)
	for end < len(text) && end > 0 && !utf8.RuneStart(text[end]) {
		end--
	}
	return text[:end]
}

// ordered maps floating-point numbers to integers of the same order.
func ordered(f float64) int64 {
	if f == 0 { // also negative zero
		return 0
	}
	bits := int64(math.Float64bits(f))
	return bits ^ bits>>63&math.MaxInt64
}

func unordered(v int64) float64 { return math.Float64frombits(uint64(v ^ v>>63&math.MaxInt64)) }

func number(shape *pb.Shape, value int64) float64 {
	if shape.Doubles {
		return unordered(value)
	}
	return float64(value)
}

// Set is the series of one entity, ordered by id, with their layout.
type Set struct {
	Series *[]*pb.Series
	// Layout may be nil or lag behind the samples. A series without a shape keeps everything until it gets one.
	Layout *pb.Layout
	// Collecting keeps samples of any age, for a set that is merged into another.
	Collecting bool
	// scratch, if set, has the memory for new series.
	scratch *scratch
}

// Of returns the set of an entity. It panics for a packed one, which would pass for empty.
func Of(e *pb.Entity) Set {
	if len(e.Packed) > 0 {
		panic("aggregate: the entity is packed")
	}
	return Set{Series: &e.Series, Layout: e.Layout}
}

// SetLayout gives an entity a newer layout, and drops the series that it retires. It ignores nil.
func SetLayout(e *pb.Entity, layout *pb.Layout) {
	if layout == nil {
		return
	}
	e.Layout = layout
	e.Series = slices.DeleteFunc(e.Series, func(s *pb.Series) bool { return Of(e).Retired(s.Id) })
}

func (set Set) shape(id uint32) (_ *pb.Shape, retired bool) {
	shapes := set.Layout.GetShapes()
	i := sort.Search(len(shapes), func(i int) bool { return shapes[i].Id >= id }) // unlike package slices, it is inlined
	if i == len(shapes) || shapes[i].Id != id {
		return nil, id <= set.Layout.GetLastSeries()
	}
	return shapes[i], false
}

func (set Set) search(id uint32) (int, bool) {
	all := *set.Series
	i := sort.Search(len(all), func(i int) bool { return all[i].Id >= id })
	return i, i < len(all) && all[i].Id == id
}

// open creates a series if necessary. It returns false for a retired one.
func (set Set) open(id uint32) (series, bool) {
	shape, retired := set.shape(id)
	if retired {
		return series{}, false
	}
	i, ok := set.search(id)
	if !ok {
		*set.Series = slices.Insert(*set.Series, i, set.scratch.newSeries(id))
	}
	return series{(*set.Series)[i], shape}, true
}

// Add adds one sample.
func (set Set) Add(id uint32, sample Sample) { set.add(id, sample, nil) }

// add drops the pairs of a visit if out is nil.
func (set Set) add(id uint32, sample Sample, out *outbox) {
	s, ok := set.open(id)
	switch {
	case !ok:
	case sample.Kind == gap:
		noteGap(s.Series, sample.Time)
	case sample.Kind == Plain, sample.Kind == adjustment:
		s.add(sample)
		s.trim(!set.Collecting)
	case sample.Kind == Visit:
		s.visit(sample, out)
	case sample.Kind == Earliest:
		s.moveFirst(sample)
	case sample.Kind&removal != 0:
		s.takeBack(sample, out)
	default:
		similar{s}.take(sample)
	}
}

// AddUntil adds a sample unless [EvaluateFor] with these times would ignore it as too new.
func (set Set) AddUntil(at, arrived int64, id uint32, sample Sample) {
	if sample.Kind == adjustment && !known(sample.mark(), at, arrived) {
		return
	}
	if shape, _ := set.shape(id); sample.Time <= at && (!shape.GetLabels() || known(sample.Value, at, arrived)) {
		set.Add(id, sample)
	}
}

// Retired reports whether the layout has dropped a series.
func (set Set) Retired(id uint32) bool {
	_, retired := set.shape(id)
	return retired
}

// Apply adds the samples of an update, which may be nil.
func (set Set) Apply(u *pb.Update) { Samples(u, set.Add) }

// Merge adds what another set has collected, up to an event time. It takes ownership of the tiles.
func (set Set) Merge(collected []*pb.Series, until int64) {
	for _, from := range collected {
		s, ok := set.open(from.Id)
		if !ok {
			continue
		}
		mergeGaps(s.Series, from, until)
		if from.Rest != nil && from.Rest.First <= until {
			rest, shape := s.rest()
			mergeTile(rest, shape, from.Rest)
		}
		for _, t := range from.Tiles {
			if t.First <= until {
				s.Newest, s.Tiles = max(s.Newest, min(t.Last, until)), append(s.Tiles, t)
			}
		}
		s.coalesce()
		for i := 0; i < len(from.Times) && from.Times[i] <= until; i++ {
			s.add(sampleAt(from, i))
			s.trim(true)
		}
	}
}
