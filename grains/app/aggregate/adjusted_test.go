package aggregate_test

import (
	"math"
	"math/rand/v2"
	"testing"

	"github.com/granary-dev/granary/grains/app/aggregate"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

func adjustedEntity(doubles bool) (*pb.Entity, *pb.Shape) {
	shape := &pb.Shape{Id: 1, AllTime: true, Moments: true, Adjusted: true, Doubles: doubles}
	return &pb.Entity{Layout: &pb.Layout{LastSeries: 1, Shapes: []*pb.Shape{shape}}}, shape
}

func addPacked(e *pb.Entity, samples ...aggregate.Sample) {
	for _, s := range samples {
		var b aggregate.Builder
		b.Add(1, s)
		aggregate.Change(e, true, nil, b.Update.Samples, nil)
	}
}

func readAdjusted(e *pb.Entity, q *pb.Query, at int64) (value any, precision aggregate.Precision) {
	q.Series, q.Adjusted, q.ZeroIfEmpty = 1, true, true
	aggregate.Read(e, nil, func(view *pb.Entity) { value, precision = aggregate.Evaluate(view, q, at) })
	return value, precision
}

func TestAdjustmentsEqualBruteForceInAnyOrder(t *testing.T) {
	for seed, events := range []int{5, 300, 5000} { // the last ones fill tiles
		r := rand.New(rand.NewPCG(uint64(seed), 0))
		e, shape := adjustedEntity(false)
		var samples, removals []aggregate.Sample
		var count, sum int64
		for range events {
			s := aggregate.NewSample(shape, 1+r.Int64N(int64(events)), r.Int64N(5))
			changes := r.IntN(4)
			samples = append(samples, s)
			for n := range changes {
				samples = append(samples, s.Adjusting(&pb.Adjustment{Time: s.Time + int64(n)}, n%2 == 0))
			}
			switch {
			case changes%2 == 1:
			case r.IntN(9) == 0:
				removals = append(removals, s.Removal())
			default:
				count, sum = count+1, sum+s.Value
			}
		}
		r.Shuffle(len(samples), func(i, j int) { samples[i], samples[j] = samples[j], samples[i] })
		addPacked(e, append(samples, removals...)...)
		for function, want := range map[appv1.Aggregate]any{appv1.Aggregate_AGGREGATE_COUNT: count,
			appv1.Aggregate_AGGREGATE_SUM: sum, appv1.Aggregate_AGGREGATE_AVG: float64(sum) / float64(count)} {
			got, precision := readAdjusted(e, &pb.Query{Aggregate: function, Input: appv1.Type_TYPE_INT}, math.MaxInt32)
			if got != want || precision != aggregate.Exact {
				t.Errorf("%d events: %v is %v with precision %d, want %v", events, function, got, precision, want)
			}
		}
	}
}

func TestAdjustmentLeavesNoRoundingErrorAndCountsFromItsTime(t *testing.T) {
	e, shape := adjustedEntity(true)
	huge := aggregate.NewSample(shape, 1, 1e20)
	addPacked(e, huge.Adjusting(&pb.Adjustment{Time: 10}, true), aggregate.NewSample(shape, 2, 0.1))
	check := func(at int64, want float64, wantPrecision aggregate.Precision) {
		t.Helper()
		sum := &pb.Query{Aggregate: appv1.Aggregate_AGGREGATE_SUM, Input: appv1.Type_TYPE_DOUBLE}
		got, precision := readAdjusted(e, sum, at)
		if precision != wantPrecision || got != want && precision == aggregate.Exact {
			t.Errorf("at %d: got %v with precision %d, want %v with %d", at, got, precision, want, wantPrecision)
		}
	}
	check(10, 0.1, aggregate.Exact) // the event has yet to arrive
	addPacked(e, huge)
	check(9, 1e20, aggregate.Exact)
	check(10, 0.1, aggregate.Exact)

	addPacked(e, aggregate.NewSample(shape, 2*aggregate.MinLateness, 1.0)) // a tile takes the others
	check(9, 1e20, aggregate.Incomplete)
	check(2*aggregate.MinLateness, 1.1, aggregate.Approximate)
}

func TestGapSpoilsOnlyItsWindows(t *testing.T) {
	e, shape := adjustedEntity(false)
	addPacked(e, aggregate.NewSample(shape, 100, int64(0)), aggregate.NewGap(100), aggregate.NewGap(100).Removal())
	precisions := map[int64]aggregate.Precision{99: aggregate.Exact, 100: aggregate.Incomplete, 110: aggregate.Exact}
	for at, want := range precisions {
		count, precision := readAdjusted(e, &pb.Query{Aggregate: appv1.Aggregate_AGGREGATE_COUNT, Window: 10}, at)
		if precision != want || at == 100 && count != int64(1) {
			t.Errorf("at %d: got %v with precision %d, want precision %d", at, count, precision, want)
		}
	}
}
