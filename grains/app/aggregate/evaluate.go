package aggregate

import (
	"cmp"
	"math"
	"math/bits"
	"slices"
	"sync"
	"time"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Precision says how far a value can be trusted.
type Precision uint8

// Precisions, best first.
const (
	Exact Precision = iota
	// Approximate values come from tiles, and are within the documented error.
	Approximate
	// Incomplete values need samples that the state no longer tells apart.
	Incomplete
	// Cut values are a part of a text, or a null that stands for an overflow. Expressions never take them for exact.
	Cut
)

// window is the part of a series that a query covers.
type window struct {
	series     *pb.Series
	query      *pb.Query
	start, end int64 // (start, end]
	at         int64 // the time of the read, which is before end if the query looks ahead
	arrived    int64 // the journal time by which a label without a time must have arrived
	from, to   int   // the samples
	tiles      []*pb.Tile
	precision  Precision
}

var noSeries = &pb.Series{}

// seriesIn returns an empty series if the entity has none with the id.
func seriesIn(e *pb.Entity, id uint32) *pb.Series {
	if i, ok := Of(e).search(id); ok {
		return e.Series[i]
	}
	return noSeries
}

// Evaluate returns a feature for the window that ends at an event time. The value is nil, an int64, float64, string,
// bool or time.Time, or a []any of one of those. Evaluate does not modify the entity.
func Evaluate(e *pb.Entity, q *pb.Query, at int64) (any, Precision) { return EvaluateFor(e, q, at, at) }

// EvaluateFor is [Evaluate] for an event that arrived at a journal time. A label without a time of its own counts if it
// arrived by then.
func EvaluateFor(e *pb.Entity, q *pb.Query, at, arrived int64) (any, Precision) {
	period, ofBounds := PeriodOf(e, q, at)
	w := window{series: seriesIn(e, q.Series), query: q, start: period.Start, end: period.End, at: at, arrived: arrived}
	if q.Aggregate == appv1.Aggregate_AGGREGATE_TOGETHER {
		return w.together()
	}
	if q.Session > 0 {
		ofBounds = max(ofBounds, w.narrowToSession())
	}
	w.from, w.to = after(w.series.Times, w.start), after(w.series.Times, w.end)
	w.take(w.series.Tiles)
	if rest := w.series.Rest; rest != nil && q.Window == 0 {
		w.takeRest(rest)
	} else if rest != nil && rest.Last > w.start && rest.First <= w.end {
		w.precision = Incomplete
	}
	if slices.ContainsFunc(w.tiles, isStale) {
		w.precision = max(w.precision, w.stalePrecision())
	}
	value := w.value()
	if w.mayHaveGap() {
		w.precision = max(w.precision, Incomplete)
	}
	if f, ok := value.(float64); ok && (math.IsInf(f, 0) || math.IsNaN(f)) {
		return nil, Cut
	}
	return value, max(w.precision, ofBounds)
}

// Superseded reports whether an entity has samples or summarized labels after an event time.
func Superseded(e *pb.Entity, at int64) bool {
	return slices.ContainsFunc(*Of(e).Series, func(s *pb.Series) bool {
		return s.Newest > at || labelledAfter(s.Rest, at) ||
			slices.ContainsFunc(s.Tiles, func(t *pb.Tile) bool { return labelledAfter(t, at) })
	})
}

// take selects the tiles of the window. They are consecutive unless those of combiners overlap.
func (w *window) take(tiles []*pb.Tile) {
	first := 0
	for i, t := range tiles {
		inside := w.consider(t)
		switch {
		case inside && i == first+len(w.tiles):
			w.tiles = tiles[first : i+1 : i+1]
		case inside:
			w.tiles = append(w.tiles, t)
		case len(w.tiles) == 0:
			first++
		}
	}
}

func (w *window) takeRest(rest *pb.Tile) {
	inside := w.consider(rest)
	if inside {
		w.tiles = append(w.tiles, rest)
	}
}

// consider lowers the precision for a tile on an edge of the window, which counts if its middle is inside.
func (w *window) consider(t *pb.Tile) (inside bool) {
	if t.Last <= w.start || t.First > w.end {
		return false
	}
	if t.First <= w.start || t.Last > w.end {
		w.precision = max(w.precision, Approximate)
		if t.Last-t.First > w.query.Window/tilesPerWindow {
			w.precision = Incomplete
		}
	}
	middle := t.First + (t.Last-t.First)/2
	return middle > w.start && middle <= w.end
}

func (w *window) value() any {
	if w.query.Labels {
		return w.labelValue()
	}
	if w.query.Adjusted {
		return w.adjustedValue()
	}
	q, values := w.query, w.series.Values[w.from:w.to]
	shape := &pb.Shape{Doubles: q.Input == appv1.Type_TYPE_DOUBLE}
	switch q.Aggregate {
	case appv1.Aggregate_AGGREGATE_COUNT:
		count := int64(len(values))
		for _, t := range w.tiles {
			count += int64(t.Count)
		}
		return count
	case appv1.Aggregate_AGGREGATE_DISTINCT:
		if len(w.tiles) > 0 {
			return w.estimateDistinct(values)
		}
		return countDistinct(values)
	}
	if len(values) == 0 && len(w.tiles) == 0 {
		return w.empty()
	}
	switch q.Aggregate {
	case appv1.Aggregate_AGGREGATE_QUANTILE:
		return w.quantile(shape)
	case appv1.Aggregate_AGGREGATE_TOP:
		return w.pick(w.frequent(shape))
	case appv1.Aggregate_AGGREGATE_FIRST:
		return w.first()
	case appv1.Aggregate_AGGREGATE_LAST:
		return w.pick(w.latest())
	case appv1.Aggregate_AGGREGATE_SINCE_FIRST, appv1.Aggregate_AGGREGATE_SINCE_LAST:
		return w.since()
	}
	return w.moment(shape)
}

// empty returns the value of a window without samples.
func (w *window) empty() any {
	switch {
	case !w.query.ZeroIfEmpty:
		return nil
	case w.query.Input == appv1.Type_TYPE_DOUBLE, w.query.Amount == appv1.Type_TYPE_DOUBLE:
		return 0.0
	}
	return int64(0)
}

// secondsSince returns 0 for a time after that of the read.
func (w *window) secondsSince(at int64) float64 { return float64(max(0, w.at-at)) / 1e6 }

var hashTables = sync.Pool{New: func() any { return new([]uint32) }}

// countDistinct uses open addressing, which is several times faster here than sorting or a map.
func countDistinct(values []int64) (n int64) {
	if len(values) < 2 {
		return int64(len(values))
	}
	table, size := hashTables.Get().(*[]uint32), 2<<bits.Len(uint(len(values)))
	defer hashTables.Put(table)
	*table = slices.Grow(*table, size)
	slots := (*table)[:size]
	clear(slots)
	mask := uint32(len(slots) - 1)
	for i, v := range values {
		slot := mix(v) & mask
		for slots[slot] != 0 && values[slots[slot]-1] != v {
			slot = (slot + 1) & mask
		}
		if slots[slot] == 0 {
			slots[slot], n = uint32(i+1), n+1
		}
	}
	return n
}

// estimateDistinct merges only the counts and hashes of the window.
func (w *window) estimateDistinct(values []int64) int64 {
	table := hashTables.Get().(*[]uint32)
	defer hashTables.Put(table)
	*table = slices.Grow(*table, maxHashes)
	all := &pb.Tile{Count: uint64(len(values)), Hashes: *table}
	for _, t := range w.tiles {
		all.Count += t.Count
		mergeHashes(all, t.Hashes)
	}
	for i, v := range values {
		if i == 0 || v != values[i-1] {
			addHash(all, mix(v))
		}
	}
	w.precision = max(w.precision, Approximate)
	return estimateDistinct(all)
}

// sketch merges the window into one tile.
func (w *window) sketch(shape *pb.Shape) *pb.Tile {
	all := &pb.Tile{}
	for _, t := range w.tiles {
		mergeTile(all, shape, t)
	}
	for i := w.from; i < w.to; i++ {
		addSample(all, shape, sampleAt(w.series, i))
	}
	w.precision = max(w.precision, Approximate)
	return all
}

// momentsOf takes at least one value. It leaves the times unset.
func momentsOf(shape *pb.Shape, values []int64, variance bool) moments {
	wholeSum, sum, least, most := int64(0), 0.0, values[0], values[0] // a struct would not stay in registers
	for _, v := range values {
		wholeSum, sum, least, most = wholeSum+v, sum+number(shape, v), min(least, v), max(most, v)
	}
	m := moments{count: uint64(len(values)), wholeSum: wholeSum, sum: sum, min: least, max: most}
	for i, mean := 0, m.sum/float64(m.count); variance && i < len(values); i++ {
		delta := number(shape, values[i]) - mean
		m.squares += float64(delta * delta)
	}
	return m
}

func (w *window) moment(shape *pb.Shape) any {
	t := &pb.Tile{}
	shape.Moments = true
	for _, tile := range w.tiles {
		mergeTile(t, shape, tile)
	}
	if w.from < w.to {
		m := momentsOf(shape, w.series.Values[w.from:w.to], w.query.Aggregate == appv1.Aggregate_AGGREGATE_STDDEV)
		mergeMoments(t, shape, &m)
	}
	switch w.query.Aggregate {
	case appv1.Aggregate_AGGREGATE_SUM:
		if shape.Doubles {
			return t.Sum
		} else if math.Abs(t.Sum-float64(t.WholeSum)) < 1<<63 { // a sum that has wrapped is off by a multiple of 2^64
			return t.WholeSum
		}
		w.precision = max(w.precision, Approximate)
		return t.Sum
	case appv1.Aggregate_AGGREGATE_AVG:
		return t.Sum / float64(t.Count)
	case appv1.Aggregate_AGGREGATE_MIN:
		return w.decode(Sample{Value: t.Min})
	case appv1.Aggregate_AGGREGATE_MAX:
		return w.decode(Sample{Value: t.Max})
	case appv1.Aggregate_AGGREGATE_STDDEV:
		if t.Count > 1 && t.Min == t.Max {
			return 0.0 // free of rounding
		} else if t.Count > 1 {
			return math.Sqrt(t.Squares / float64(t.Count-1))
		}
	}
	return nil
}

func (w *window) quantile(shape *pb.Shape) float64 {
	var count uint64
	var ranked func(uint64) float64
	if len(w.tiles) > 0 {
		shape.Quantiles, shape.Moments = true, true
		t := w.sketch(shape)
		count, ranked = t.Count, func(rank uint64) float64 { return estimateRank(t, shape, rank) }
	} else {
		sorted := slices.Clone(w.series.Values[w.from:w.to])
		slices.Sort(sorted)
		count, ranked = uint64(len(sorted)), func(rank uint64) float64 { return number(shape, sorted[rank]) }
	}
	rank, fraction := math.Modf(float64(w.query.Q * float64(count-1)))
	low := ranked(uint64(rank))
	if fraction == 0 {
		return low
	}
	return low + float64(fraction*(ranked(uint64(rank)+1)-low))
}

// frequent returns the values by falling count, and equal counts by rising value.
func (w *window) frequent(shape *pb.Shape) []Sample {
	type counted struct {
		Sample
		count uint64
	}
	var all []counted
	if shape.Top = true; len(w.tiles) > 0 {
		t := w.sketch(shape)
		for i, value := range t.TopValues {
			all = append(all, counted{Sample{Value: value, Text: textAt(t.TopTexts, i)}, t.TopCounts[i]})
		}
	} else {
		index := map[int64]int{}
		for i := w.from; i < w.to; i++ {
			s := sampleAt(w.series, i)
			if s.isForgotten() {
				continue
			}
			j, ok := index[s.Value]
			if !ok {
				j, index[s.Value], all = len(all), len(all), append(all, counted{Sample: s})
			}
			all[j].count++
		}
	}
	slices.SortFunc(all, func(a, b counted) int {
		return cmp.Or(cmp.Compare(b.count, a.count), cmp.Compare(a.Text, b.Text), cmp.Compare(a.Value, b.Value))
	})
	samples := make([]Sample, min(len(all), max(1, int(w.query.N))))
	for i := range samples {
		samples[i] = all[i].Sample
	}
	return samples
}

// first needs a window that is not empty. Of equal times, the summarized sample has arrived first.
func (w *window) first() any {
	first := Sample{Time: math.MaxInt64}
	if w.from < w.to {
		first = sampleAt(w.series, w.from)
	}
	for _, t := range w.tiles {
		if t.First <= first.Time {
			first = firstOf(t)
		}
	}
	if first.isForgotten() { // a tile does not know the next one
		w.precision = max(w.precision, Incomplete)
		return nil
	}
	return w.decode(first)
}

func (w *window) latest() (samples []Sample) {
	n := max(1, int(w.query.N))
	for i := w.to - 1; i >= w.from && len(samples) < n; i-- {
		if s := sampleAt(w.series, i); !s.isForgotten() {
			samples = append(samples, s)
		}
	}
	if len(samples) == n && summarizedUntil(w.series) <= samples[n-1].Time {
		w.precision = Exact
	} else if len(w.tiles) > 0 {
		w.precision = Incomplete
	}
	return samples
}

func (w *window) since() float64 {
	first, last := int64(math.MaxInt64), int64(math.MinInt64)
	if w.from < w.to {
		first, last = w.series.Times[w.from], w.series.Times[w.to-1]
	}
	for _, t := range w.tiles {
		first, last = min(first, max(t.First, w.start)), max(last, min(t.Last, w.end))
	}
	if w.query.Aggregate == appv1.Aggregate_AGGREGATE_SINCE_FIRST {
		return w.secondsSince(first)
	}
	if w.from < w.to && summarizedUntil(w.series) <= last {
		w.precision = Exact
	}
	return w.secondsSince(last)
}

// pick returns a list or, for a query without a length, its only element.
func (w *window) pick(samples []Sample) any {
	if len(samples) == 0 {
		return nil
	} else if w.query.N == 0 {
		return w.decode(samples[0])
	}
	list := make([]any, len(samples))
	for i, s := range samples {
		list[i] = w.decode(s)
	}
	return list
}

func (w *window) decode(s Sample) any {
	if w.query.Whole {
		return w.decodeWhole(s.Text)
	}
	return w.decodeScalar(s)
}

func (w *window) decodeScalar(s Sample) any {
	switch w.query.Input {
	case appv1.Type_TYPE_STRING:
		if s.isCut() {
			w.precision = Cut
		}
		return s.Text
	case appv1.Type_TYPE_DOUBLE:
		return unordered(s.Value)
	case appv1.Type_TYPE_BOOL:
		return s.Value != 0
	case appv1.Type_TYPE_TIME:
		return time.UnixMicro(s.Value).UTC()
	}
	return s.Value
}
