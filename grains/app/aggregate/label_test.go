package aggregate_test

import (
	"cmp"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/granary-dev/granary/grains/app/aggregate"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// labelledEvent has the changes of its label, which alternate from true.
type labelledEvent struct {
	time   int64
	labels []*pb.Label
}

// latest returns the last change that is known at an event time and a journal time.
func (e labelledEvent) latest(at, arrived int64) (label *pb.Label) {
	for _, l := range e.labels {
		if l.Untimed && l.Time <= arrived || !l.Untimed && l.Time <= at {
			label = l
		}
	}
	return label
}

func (e labelledEvent) positive(at, arrived int64) bool { return e.latest(at, arrived).GetValue() }

// labelledEntity adds events with different times, and their marks in order of the labels' times.
func labelledEntity(r *rand.Rand, count int) (*pb.Entity, []labelledEvent) {
	type arrival struct {
		time   int64
		sample aggregate.Sample
	}
	events, step := make([]labelledEvent, count), []int64{second, 10 * minute}[r.IntN(2)]
	var arrivals []arrival
	for i := range events {
		e := &events[i]
		e.time = epoch + int64(i)*step + r.Int64N(step)
		at, untimed := e.time+r.Int64N(20*step), r.IntN(2) == 0
		arrivals = append(arrivals, arrival{at, aggregate.Sample{Time: e.time}})
		for n := 0; n < 3 && r.IntN(3) == 0; n++ {
			at += 1 + r.Int64N(int64(count)*step)
			untimed = untimed || n == 1 && r.IntN(2) == 0 // an operator withdraws an imported label
			e.labels = append(e.labels, &pb.Label{Value: n%2 == 0, Time: at, Untimed: untimed})
			arrivals = append(arrivals, arrival{at, aggregate.NewMark(e.time, e.labels[n])})
		}
		if len(e.labels) == 3 && !e.labels[0].Untimed { // marks cannot tell which of three mixed labels is the last
			e.labels[1].Untimed, e.labels[2].Untimed = false, false
			arrivals[len(arrivals)-2].sample = aggregate.NewMark(e.time, e.labels[1])
			arrivals[len(arrivals)-1].sample = aggregate.NewMark(e.time, e.labels[2])
		}
	}
	slices.SortStableFunc(arrivals, func(a, b arrival) int { return cmp.Compare(a.time, b.time) })
	shape := &pb.Shape{Id: 1, Labels: true, AllTime: true, Windows: []int64{10 * minute, 7 * day}}
	e, combine := &pb.Entity{Layout: &pb.Layout{LastSeries: 1, Shapes: []*pb.Shape{shape}}}, r.IntN(2) == 0
	for batch := range slices.Chunk(arrivals, 1+r.IntN(3000)) {
		var collected []*pb.Series
		set := aggregate.Of(e)
		if combine {
			set = aggregate.Set{Series: &collected, Layout: e.Layout, Collecting: true}
		}
		for _, a := range batch {
			set.Add(1, a.sample)
		}
		aggregate.Of(e).Merge(collected, math.MaxInt64)
	}
	return e, events
}

// bruteForceLabel covers the events in (start, at].
func bruteForceLabel(a appv1.Aggregate, events []labelledEvent, start, at, arrived int64) any {
	var all float64
	var positives []int64
	events = slices.DeleteFunc(slices.Clone(events), func(e labelledEvent) bool { return e.time <= start || e.time > at })
	first, last := 0, -1 // of the streak
	for i, e := range events {
		if all++; e.positive(at, arrived) {
			positives, last = append(positives, e.time), i
		}
	}
	for first = last + 1; first > 0 && events[first-1].positive(at, arrived); {
		first--
	}
	switch {
	case a == appv1.Aggregate_AGGREGATE_STREAK:
		return int64(last + 1 - first)
	case a == appv1.Aggregate_AGGREGATE_COUNT:
		return int64(len(positives))
	case a == appv1.Aggregate_AGGREGATE_RATE && all > 0:
		return float64(len(positives)) / all
	case len(positives) == 0:
		return nil
	case a == appv1.Aggregate_AGGREGATE_SINCE_FIRST:
		return float64(at-positives[0]) / 1e6
	case a == appv1.Aggregate_AGGREGATE_SINCE_STREAK:
		return float64(at-events[first].time) / 1e6
	case a == appv1.Aggregate_AGGREGATE_CLEAN:
		var clean int64
		for _, e := range events[last+1:] {
			if e.time+events[last].latest(at, arrived).Time-events[last].time <= at {
				clean++
			}
		}
		return clean
	}
	return float64(at-positives[len(positives)-1]) / 1e6
}

func TestLabelsEqualBruteForce(t *testing.T) {
	seen := map[aggregate.Precision]int{}
	for seed := range uint64(60) {
		r := rand.New(rand.NewPCG(seed, 0))
		count := []int{1, 30, 600, 900, 4000}[r.IntN(5)]
		e, events := labelledEntity(r, count)
		newest := events[count-1].time
		for range 100 {
			q := &pb.Query{Series: 1, Labels: true, Window: []int64{0, 10 * minute, 7 * day}[r.IntN(3)],
				Aggregate: []appv1.Aggregate{appv1.Aggregate_AGGREGATE_COUNT, appv1.Aggregate_AGGREGATE_RATE,
					appv1.Aggregate_AGGREGATE_SINCE_FIRST, appv1.Aggregate_AGGREGATE_SINCE_LAST, appv1.Aggregate_AGGREGATE_STREAK,
					appv1.Aggregate_AGGREGATE_SINCE_STREAK, appv1.Aggregate_AGGREGATE_CLEAN}[r.IntN(7)]}
			at := []int64{events[r.IntN(count)].time, newest, newest + r.Int64N(4*(newest-epoch+1))}[r.IntN(3)]
			arrived, start := []int64{at, math.MaxInt64}[r.IntN(2)], map[bool]int64{true: at - q.Window}[q.Window > 0]
			got, precision := aggregate.EvaluateFor(e, q, at, arrived)
			want := bruteForceLabel(q.Aggregate, events, start, at, arrived)
			ok := got == want
			switch seen[precision]++; {
			case precision == aggregate.Exact:
			case precision == aggregate.Approximate && q.Aggregate == appv1.Aggregate_AGGREGATE_COUNT:
				slack := q.Window / 32
				most := bruteForceLabel(q.Aggregate, events, start-slack, at, arrived).(int64)
				least := bruteForceLabel(q.Aggregate, events, start+slack, at, arrived).(int64)
				ok = got.(int64) <= most && (got.(int64) >= least || at < newest)
			default:
				ok = len(e.Series[0].Tiles) > 0 || e.Series[0].Rest != nil
			}
			if !ok {
				t.Fatalf("seed %d, %d events, %v at %d by %d: got %v with precision %d, want %v", seed, count, q, at, arrived,
					got, precision, want)
			}
		}
	}
	if len(seen) != 3 {
		t.Errorf("the test met only these precisions: %v", seen)
	}
}

// A key that was deleted and then got new events still receives the marks of its old ones.
func TestMarkCountsOnlyForItsEvent(t *testing.T) {
	for _, stray := range []bool{true, false} {
		e := &pb.Entity{}
		for _, s := range []aggregate.Sample{aggregate.NewMark(1, &pb.Label{Value: stray}), {Time: 2}, {Time: 3},
			aggregate.NewMark(3, &pb.Label{Value: true})} {
			aggregate.Of(e).Add(1, s)
		}
		q := &pb.Query{Series: 1, Labels: true, Aggregate: appv1.Aggregate_AGGREGATE_RATE}
		if got, _ := aggregate.Evaluate(e, q, 3); got != 0.5 {
			t.Errorf("with a stray mark of %v, the rate is %v, want 0.5", stray, got)
		}
	}
}
