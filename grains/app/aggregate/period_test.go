package aggregate

import (
	"math/rand/v2"
	"slices"
	"testing"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// countInPeriod takes sorted times.
func countInPeriod(times, resets []int64, q *pb.Query, at int64) (n int64) {
	next := at
	for _, t := range slices.Backward(times[:after(times, at)]) {
		isReset := q.SinceSeries != 0 && slices.ContainsFunc(resets, func(r int64) bool { return r >= t && r <= at })
		if isReset || q.Window > 0 && t <= at-q.Window || q.Session > 0 && next-t > q.Session {
			break
		}
		n, next = n+1, t
	}
	return n
}

func TestPeriodsOfABusyKeyAreRightOrMarked(t *testing.T) {
	const step = MinLateness / 10_000
	random, seen := rand.New(rand.NewPCG(1, 2)), map[Precision]int{}
	for _, window := range []int64{0, MinLateness} {
		e := &pb.Entity{Layout: &pb.Layout{LastSeries: 2}}
		for id := range uint32(2) {
			shape := &pb.Shape{Id: id + 1, Windows: []int64{window}}
			if window == 0 {
				shape = &pb.Shape{Id: id + 1, AllTime: true, KeepLast: MaxSamples}
			}
			e.Layout.Shapes = append(e.Layout.Shapes, shape)
		}
		var times, resets []int64
		for at := MinLateness; len(times) < 20_000; at += step * random.Int64N(4) {
			switch random.IntN(1500) {
			case 0:
				at += 100 * step
			case 1:
				resets = append(resets, at)
				Of(e).Add(2, Sample{Time: at})
			}
			times = append(times, at)
			Of(e).Add(1, Sample{Time: at})
			if len(times)%97 != 0 {
				continue
			}
			for _, q := range []*pb.Query{{Session: 100 * step}, {Session: 1000 * step}, {SinceSeries: 2}} {
				q.Series, q.Aggregate, q.Window = 1, appv1.Aggregate_AGGREGATE_COUNT, window
				got, precision := Evaluate(e, q, at)
				want := countInPeriod(times, resets, q, at)
				seen[precision]++
				if precision == Exact && got != want || precision != Exact && want < MaxSamples {
					t.Fatalf("%v after %d events: got %v with precision %d, want %d", q, len(times), got, precision, want)
				}
			}
		}
	}
	if seen[Exact] == 0 || seen[Approximate] == 0 {
		t.Errorf("the precisions are %v", seen)
	}
}

func TestReadAtTheEndOfASessionLeavesOutTheNext(t *testing.T) {
	e := &pb.Entity{}
	for _, at := range []int64{15, 20, 33} {
		Of(e).Add(1, Sample{Time: at})
	}
	q := &pb.Query{Series: 1, Aggregate: appv1.Aggregate_AGGREGATE_COUNT, Session: 10, Ahead: 100}
	for at, want := range map[int64]int64{20: 2, 29: 3, 30: 2, 31: 1} {
		if got, _ := Evaluate(e, q, at); got != want {
			t.Errorf("at %d: got %v, want %d", at, got, want)
		}
	}
}

func TestPeriodChangesOnlyAtNextChange(t *testing.T) {
	e := &pb.Entity{}
	for _, at := range []int64{20, 25, 40, 49, 70} {
		Of(e).Add(1, Sample{Time: at})
	}
	Of(e).Add(2, Sample{Time: 45})
	for _, q := range []*pb.Query{{Session: 10}, {Session: 10, Ahead: 17}, {SinceSeries: 2, Ahead: 7, Window: 30}} {
		q.Series, q.Aggregate = 1, appv1.Aggregate_AGGREGATE_COUNT
		for at := range int64(120) {
			now, _ := Evaluate(e, q, at)
			next, _ := Evaluate(e, q, at+1)
			if now != next && NextChange(e, q, at) != at+1 {
				t.Errorf("%v changes at %d, not at %d", q, at+1, NextChange(e, q, at))
			}
		}
	}
}
