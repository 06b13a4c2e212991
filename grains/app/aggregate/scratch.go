package aggregate

import (
	"slices"
	"sync"

	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// minRoom is how many samples one update can add to a column of a scratch without allocating.
const minRoom = 8

// scratch is the reusable memory for one unpacked entity.
type scratch struct {
	entity pb.Entity
	// The first used of series belong to the entity.
	series []*scratchSeries
	used   int
	// numbers has the columns, each followed by room for more samples.
	numbers []int64
	room    int

	times   []int64
	summary pb.Series
	data    []byte
}

type scratchSeries struct {
	pb.Series
	rest  pb.Tile
	texts []string
	// borrowed says that the columns are those of a stored entity.
	borrowed bool
}

var scratches = sync.Pool{New: func() any { return &scratch{} }}

// reset returns an entity without series, with room for a number of updates.
func (w *scratch) reset(layout *pb.Layout, updates int) *pb.Entity {
	w.entity.Layout, w.entity.Series = layout, w.entity.Series[:0]
	w.used, w.numbers, w.room = 0, w.numbers[:0], minRoom+updates
	return &w.entity
}

func (w *scratch) set() Set {
	return Set{Series: &w.entity.Series, Layout: w.entity.Layout, scratch: w}
}

func (w *scratch) nextSeries() *scratchSeries {
	if w.used == len(w.series) {
		w.series = append(w.series, &scratchSeries{})
	}
	s := w.series[w.used]
	s.Series, s.borrowed = pb.Series{}, false
	w.used++
	return s
}

// newSeries allocates if w is nil.
func (w *scratch) newSeries(id uint32) *pb.Series {
	if w == nil {
		return &pb.Series{Id: id}
	}
	s := w.nextSeries()
	s.Id, s.Times, s.Values = id, w.column(0), w.column(0)
	return &s.Series
}

// column returns n arbitrary numbers.
func (w *scratch) column(n int) []int64 {
	size := n + w.room
	if cap(w.numbers)-len(w.numbers) < size {
		w.numbers = make([]int64, 0, 2*(cap(w.numbers)+size))
	}
	start := len(w.numbers)
	w.numbers = w.numbers[:start+size]
	return w.numbers[start : start+n : start+size]
}

func (w *scratch) copyColumn(from []int64) []int64 { return append(w.column(len(from))[:0], from...) }

// textColumn returns an empty column with room for n texts.
func (s *scratchSeries) textColumn(n int) []string {
	s.texts = slices.Grow(s.texts[:0], n)
	return s.texts
}

// borrow shares the columns and tiles of an unpacked entity. Only [scratch.hold] may then add samples.
func (w *scratch) borrow(e *pb.Entity, updates int) {
	view := w.reset(e.Layout, updates)
	for _, from := range e.Series {
		s := w.nextSeries()
		s.Id, s.Times, s.Values, s.Texts = from.Id, from.Times, from.Values, from.Texts
		s.Tiles, s.Rest, s.Newest, s.borrowed = from.Tiles, from.Rest, from.Newest, true
		s.FirstGap, s.LastGap = from.FirstGap, from.LastGap
		view.Series = append(view.Series, &s.Series)
	}
}

// hold adds a sample for one read. The newest sample goes into the spare capacity of borrowed columns, where their
// owner does not see it.
func (w *scratch) hold(id uint32, sample Sample) {
	s, ok := w.set().open(id)
	if ok && sample.Kind == gap {
		noteGap(s.Series, sample.Time)
	}
	if !ok || sample.Kind != Plain {
		return
	}
	if n := len(s.Times); n == cap(s.Times) || n == cap(s.Values) || n > 0 && sample.Time < s.Times[n-1] {
		w.own(s.Series)
	}
	series{Series: s.Series}.add(sample) // without its shape, a series leaves the shared tiles alone
}

// own replaces the columns of a series with copies if they are borrowed.
func (w *scratch) own(series *pb.Series) {
	for _, s := range w.series[:w.used] {
		if &s.Series == series && s.borrowed {
			s.Times, s.Values = w.copyColumn(s.Times), w.copyColumn(s.Values)
			s.Texts = append(s.textColumn(len(s.Texts)+w.room), s.Texts...)
			s.borrowed = false
		}
	}
}
