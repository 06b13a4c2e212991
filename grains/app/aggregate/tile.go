package aggregate

import (
	"math"

	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

func addSample(t *pb.Tile, shape *pb.Shape, s Sample) {
	keepFirst(t, shape, s)
	if shape.Adjusted {
		mergeMarks(t, marksOf(Sample{Time: s.Time, Value: s.mark()}))
		s.Value = signedValue(shape, s)
	}
	x := number(shape, s.Value)
	mergeMoments(t, shape, &moments{first: s.Time, last: s.Time, count: 1, wholeSum: s.Value, sum: x,
		min: s.Value, max: s.Value})
	if shape.Labels {
		mergeMarks(t, marksOf(s))
	}
	if shape.Distinct {
		addHash(t, mix(s.Value))
	}
	if shape.Quantiles {
		addBucket(t, bucketOf(x, t.Coarseness), 1)
	}
	if shape.Top && !s.isForgotten() {
		addFrequent(t, s.Value, s.Text, 1)
	}
}

// mergeTile does not modify from, and shares no list with it afterwards.
func mergeTile(t *pb.Tile, shape *pb.Shape, from *pb.Tile) {
	keepFirst(t, shape, firstOf(from))
	mergeMoments(t, shape, &moments{from.First, from.Last, from.Count, from.WholeSum, from.Sum, from.Squares,
		from.Min, from.Max, from.Stale})
	if shape.Labels || shape.Adjusted {
		mergeMarks(t, from.Marks)
	}
	if shape.Distinct {
		mergeHashes(t, from.Hashes)
	}
	if shape.Quantiles {
		for t.Coarseness < from.Coarseness {
			coarsen(t)
		}
		for i, bucket := range from.Buckets {
			addBucket(t, bucket>>(t.Coarseness-from.Coarseness), from.BucketCounts[i])
		}
	}
	for i := 0; shape.Top && i < len(from.TopValues); i++ {
		addFrequent(t, from.TopValues[i], textAt(from.TopTexts, i), from.TopCounts[i])
	}
}

// keepFirst precedes the update of a tile's times. Of equal times, the earlier arrival stays.
func keepFirst(t *pb.Tile, shape *pb.Shape, s Sample) {
	if shape.First && (t.Count == 0 || s.Time < t.First) {
		t.FirstValue, t.FirstText = s.Value, s.Text
	}
}

func firstOf(t *pb.Tile) Sample { return Sample{t.First, t.FirstValue, t.FirstText, Plain} }

func textAt(texts []string, i int) string {
	if i < len(texts) {
		return texts[i]
	}
	return ""
}

type moments struct {
	first, last  int64
	count        uint64
	wholeSum     int64
	sum, squares float64
	min, max     int64
	stale        uint32
}

// mergeMoments updates the variance as in Chan, Golub and LeVeque (1979), which avoids cancellation.
func mergeMoments(t *pb.Tile, shape *pb.Shape, m *moments) {
	if t.Stale|m.stale != 0 {
		mergeStale(t, m)
	}
	before := t.Count
	if before == 0 {
		t.First, t.Last = m.first, m.last
	}
	t.First, t.Last, t.Count = min(t.First, m.first), max(t.Last, m.last), before+m.count
	if !shape.Moments {
		return
	}
	if before == 0 {
		t.Min, t.Max = m.min, m.max
	} else {
		a, b := float64(before), float64(m.count)
		delta := m.sum/b - t.Sum/a
		t.Squares += float64(float64(delta*delta) * float64(float64(a*b)/(a+b)))
	}
	t.Sum, t.Squares = saturate(t.Sum+m.sum), saturate(t.Squares+m.squares)
	if t.Min, t.Max = min(t.Min, m.min), max(t.Max, m.max); !shape.Doubles {
		t.WholeSum += m.wholeSum
	}
}

// saturate keeps NaN, whose bits differ between CPUs, out of the state. An overflow stays infinite.
func saturate(x float64) float64 {
	if math.IsNaN(x) {
		return math.Inf(1)
	}
	return x
}
