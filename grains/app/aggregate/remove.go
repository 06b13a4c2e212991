package aggregate

import (
	"cmp"
	"math"
	"slices"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// removal is a flag in a [Kind]. Such a sample takes an equal one out of its series.
const removal Kind = 8

// The flags of [pb.Tile.Stale] name what may still reflect a removed sample. They are stored.
const (
	staleFirst uint32 = 1 << iota
	staleLast
	staleMin
	staleMax
	staleSum
	staleSquares
	staleHashes
	staleMarks
	// staleAll says that the sample may have been in another tile.
	staleAll
	// sparse says that the series now has room for samples that it has summarized.
	sparse
)

// maxCancellation is the factor by which a subtraction may shrink a floating-point sum, and leave ten good digits.
const maxCancellation = 1e5

// Removal returns the sample that removes s. Only a visit and an erased sample need their texts for that.
func (s Sample) Removal() Sample {
	if s.Kind != Visit && !s.isForgotten() {
		s.Text = ""
	}
	s.Kind |= removal
	return s
}

// Removals returns the encoded samples that undo an update.
func Removals(u *pb.Update) []byte {
	var b Builder
	Samples(u, func(series uint32, s Sample) { b.Add(series, s.Removal()) })
	return b.Update.GetSamples()
}

// Removes reports whether some encoded samples have a removal.
func Removes(samples []byte) bool {
	for d := (decoder{data: samples}); len(d.data) > 0; {
		d.next()
		if d.sample.Kind&removal != 0 {
			return true
		}
	}
	return false
}

func (s series) takeBack(sample Sample, out *outbox) {
	sample.Kind &^= removal
	switch {
	case sample.Kind == gap: // the series does not know its other gaps
	case sample.Kind == Visit:
		s.removeVisit(sample, out)
	case sample.Kind == Seen:
		rest, _ := s.rest()
		rest.Count -= min(rest.Count, 1)
	case s.removeKept(sample) || s.removeSummarized(sample):
		s.resetNewest()
		s.flagSparse()
	case s.shape.GetLabels() && sample.Value != 0: // the opposite mark also cancels one that is still on its way
		sample.Value ^= withdraws
		s.add(sample)
		s.trim(true)
	}
}

func (s series) removeKept(sample Sample) (found bool) {
	for i := after(s.Times, sample.Time) - 1; i >= 0 && s.Times[i] == sample.Time; i-- {
		kept := sampleAt(s.Series, i)
		isAdjustment := (s.shape.GetAdjusted() || s.shape.GetLabels()) && kept.Text != ""
		if kept.Value == sample.Value && kept.isForgotten() == sample.isForgotten() && !isAdjustment {
			s.remove(i)
			return true
		}
	}
	return false
}

// summaries returns the tiles and the rest.
func summaries(s *pb.Series) []*pb.Tile {
	if s.Rest == nil {
		return s.Tiles
	}
	return append(slices.Clip(s.Tiles), s.Rest)
}

func (s series) removeSummarized(sample Sample) (found bool) {
	var covering []*pb.Tile
	for _, t := range summaries(s.Series) {
		if mayHave(t, s.shapeOf(t), sample) {
			covering = append(covering, t)
		}
	}
	if len(covering) == 0 {
		return false
	}
	if len(covering) > 1 || s.shape == nil {
		for _, t := range covering {
			t.Stale |= staleAll
		}
	}
	switch t := covering[0]; {
	case t.Count > 1:
		subtract(t, s.shapeOf(t), sample)
	case t == s.Rest:
		s.Rest = nil
	default:
		s.Tiles = slices.DeleteFunc(s.Tiles, func(other *pb.Tile) bool { return other == t })
	}
	return true
}

func (s series) shapeOf(t *pb.Tile) *pb.Shape {
	if s.shape == nil || t == s.Rest && !s.shape.AllTime {
		return timesOnly
	}
	return s.shape
}

func mayHave(t *pb.Tile, shape *pb.Shape, s Sample) bool {
	switch {
	case s.Time < t.First || s.Time > t.Last:
		return false
	case !shape.Labels && !shape.Adjusted:
		return true
	case s.Value == 0 || shape.Adjusted:
		return t.Count > markCount(t.Marks)
	case s.Value&withdraws == 0:
		return t.Marks.GetSet() > 0
	}
	return t.Marks.GetWithdrawn() > 0
}

func markCount(m *pb.Marks) uint64 {
	return m.GetSet() + m.GetWithdrawn() + m.GetJoined() + m.GetLeft()
}

func flagIf(t *pb.Tile, flag uint32, condition bool) {
	if condition {
		t.Stale |= flag
	}
}

// subtract takes a tile that has further samples.
func subtract(t *pb.Tile, shape *pb.Shape, s Sample) {
	t.Count--
	if shape == timesOnly {
		return
	}
	if shape.Labels {
		subtractMark(t, s)
		return
	}
	flagIf(t, staleFirst, s.Time == t.First && (t.First < t.Last || shape.First))
	flagIf(t, staleLast, s.Time == t.Last && t.First < t.Last)
	_, hashed := slices.BinarySearch(t.Hashes, mix(s.Value))
	flagIf(t, staleHashes, hashed && len(t.Hashes) > 1)
	if i, found := slices.BinarySearch(t.Buckets, bucketOf(number(shape, s.Value), t.Coarseness)); found {
		t.BucketCounts[i] -= min(t.BucketCounts[i], 1)
	}
	forgetInTile(t, shape, s)
	if shape.Moments {
		subtractMoments(t, shape, s.Value)
	}
}

func subtractMark(t *pb.Tile, s Sample) {
	m := marksOf(s)
	if m == nil {
		return
	}
	t.Marks.Set -= m.Set
	t.Marks.Withdrawn -= m.Withdrawn
	if markCount(t.Marks) == 0 {
		t.Marks = nil
		t.Stale &^= staleMarks
		return
	}
	t.Stale |= staleMarks
}

// subtractMoments reverses [mergeMoments] for one value, which the count no longer includes.
func subtractMoments(t *pb.Tile, shape *pb.Shape, value int64) {
	x, n, squares := number(shape, value), float64(t.Count), t.Squares
	t.Sum = saturate(t.Sum - x)
	delta := x - t.Sum/n
	t.Squares = max(0, saturate(squares-float64(float64(delta*delta)*float64(n/(n+1)))))
	if !shape.Doubles {
		t.WholeSum -= value
	}
	rounded := shape.Doubles || t.Sum != float64(t.WholeSum)
	flagIf(t, staleSum, math.IsInf(t.Sum, 0) || rounded && math.Abs(x)/maxCancellation > math.Abs(t.Sum))
	flagIf(t, staleSquares, math.IsInf(squares, 0) || squares/maxCancellation > t.Squares)
	flagIf(t, staleMin, value == t.Min && t.Min < t.Max)
	flagIf(t, staleMax, value == t.Max && t.Min < t.Max)
}

// resetNewest keeps the time of a removed sample from ageing those that arrive later.
func (s series) resetNewest() {
	s.Newest = max(0, summarizedUntil(s.Series))
	if n := len(s.Times); n > 0 {
		s.Newest = max(s.Newest, s.Times[n-1])
	}
}

// flagSparse spares a busy series, which soon fills the room of a few samples.
func (s series) flagSparse() {
	tiles := summaries(s.Series)
	if len(tiles) == 0 || s.shape == nil {
		return
	}
	hasRoom := len(s.Times) < MaxSamples/2 || countUntil(s.Series, math.MaxInt64) <= MaxSamples
	wanted := len(s.Times) < int(s.shape.KeepLast) || !s.ages() || summarizedUntil(s.Series) > s.horizon()
	flagIf(tiles[0], sparse, hasRoom && wanted)
}

// mergeStale precedes the merge of the bounds. A stale bound stops mattering once a true one reaches it.
func mergeStale(t *pb.Tile, m *moments) {
	if t.Count == 0 {
		t.Stale = m.stale
		return
	}
	merged := t.Stale | m.stale
	clearIfTrue := func(flag uint32, order int) {
		if order >= 0 && m.stale&flag == 0 || order <= 0 && t.Stale&flag == 0 {
			merged &^= flag
		}
	}
	if t.First != m.first { // at equal times, the first value may be the stale one
		clearIfTrue(staleFirst, cmp.Compare(t.First, m.first))
	}
	clearIfTrue(staleLast, cmp.Compare(m.last, t.Last))
	clearIfTrue(staleMin, cmp.Compare(t.Min, m.min))
	clearIfTrue(staleMax, cmp.Compare(m.max, t.Max))
	t.Stale = merged
}

func isStale(t *pb.Tile) bool { return t.Stale != 0 }

// spoiledBy has the flags that make an aggregate incomplete.
var spoiledBy = map[appv1.Aggregate]uint32{
	appv1.Aggregate_AGGREGATE_SUM:         staleSum,
	appv1.Aggregate_AGGREGATE_AVG:         staleSum,
	appv1.Aggregate_AGGREGATE_STDDEV:      staleSum | staleSquares,
	appv1.Aggregate_AGGREGATE_MIN:         staleMin,
	appv1.Aggregate_AGGREGATE_MAX:         staleMax,
	appv1.Aggregate_AGGREGATE_DISTINCT:    staleHashes,
	appv1.Aggregate_AGGREGATE_FIRST:       staleFirst,
	appv1.Aggregate_AGGREGATE_SINCE_FIRST: staleFirst,
	appv1.Aggregate_AGGREGATE_SINCE_LAST:  staleLast,
}

// stalePrecision returns the best precision that the window's stale tiles allow.
func (w *window) stalePrecision() Precision {
	all, shape := &pb.Tile{}, &pb.Shape{Moments: true}
	for _, t := range w.tiles {
		mergeTile(all, shape, t)
	}
	if w.from < w.to {
		m := momentsOf(shape, w.series.Values[w.from:w.to], false)
		m.first, m.last = w.series.Times[w.from], w.series.Times[w.to-1]
		mergeMoments(all, shape, &m)
	}
	switch {
	case all.Stale&(staleAll|spoiledBy[w.query.Aggregate]) != 0:
		return Incomplete
	case all.Stale&staleMarks != 0 && !w.exactFrom(&pb.Marks{Withdrawn: 1}):
		return Approximate
	}
	return Exact
}
