package aggregate_test

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains/app/aggregate"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const (
	second = int64(1e6)
	minute = 60 * second
	day    = 1440 * minute
	epoch  = 20_000 * day
)

type event struct {
	time  int64
	value any
}

// stream is the random events of one series, in order of arrival.
type stream struct {
	shape  *pb.Shape
	input  appv1.Type
	events []event
}

func randomStream(r *rand.Rand, count int) stream {
	s := stream{input: appv1.Type(1 + r.IntN(5)), shape: &pb.Shape{Id: 1, AllTime: r.IntN(2) == 0, Moments: true}}
	s.shape.Windows = [][]int64{{minute}, {10 * minute, day}, {second, 7 * day, 30 * day}}[r.IntN(3)]
	s.shape.Doubles, s.shape.Texts = s.input == appv1.Type_TYPE_DOUBLE, s.input == appv1.Type_TYPE_STRING
	s.shape.First = true
	sketches := r.IntN(3) > 0
	s.shape.Distinct, s.shape.Quantiles, s.shape.Top = sketches, sketches, sketches
	if s.shape.AllTime {
		s.shape.KeepLast = 3
	}
	span, variety := []int64{minute, day, 100 * day}[r.IntN(3)], []float64{3, 300, 1e6}[r.IntN(3)]
	grain := []int64{1, second, minute}[r.IntN(3)] // coarse times make ties, also with the edges of windows
	for range count {
		n := int64(math.Pow(variety, r.Float64())) - 2
		value := []any{fmt.Sprint("v", n), n, float64(n) / 100, n > 0, time.UnixMicro(epoch + n).UTC()}[s.input-1]
		s.events = append(s.events, event{epoch + r.Int64N(span)/grain*grain, value})
	}
	if r.IntN(2) == 0 {
		slices.SortStableFunc(s.events, func(a, b event) int { return cmp.Compare(a.time, b.time) })
	}
	return s
}

// fill adds the events directly, or in batches as a combiner does. It also restores the state from its bytes.
func (s stream) fill(t *testing.T, r *rand.Rand) *pb.Entity {
	e := &pb.Entity{Layout: &pb.Layout{Revision: 1, LastSeries: 1, Shapes: []*pb.Shape{s.shape}}}
	combine := r.IntN(3) == 0
	for batch := range slices.Chunk(s.events, 1+r.IntN(3000)) {
		var b aggregate.Builder
		for _, ev := range batch {
			b.Add(1, aggregate.NewSample(s.shape, ev.time, ev.value))
		}
		if combine {
			var collected []*pb.Series
			aggregate.Set{Series: &collected, Layout: e.Layout, Collecting: true}.Apply(b.Update)
			aggregate.Of(e).Merge(collected, math.MaxInt64)
		} else {
			aggregate.Of(e).Apply(b.Update)
		}
		data, err := proto.Marshal(e)
		if e = (&pb.Entity{}); err != nil || proto.Unmarshal(data, e) != nil {
			t.Fatal("the state does not survive encoding: ", err)
		}
	}
	return e
}

func (s stream) queries(r *rand.Rand) (all []*pb.Query) {
	windows := slices.Clone(s.shape.Windows)
	if s.shape.AllTime {
		windows = append(windows, 0)
	}
	numeric := s.input == appv1.Type_TYPE_INT || s.input == appv1.Type_TYPE_DOUBLE
	for _, window := range windows {
		all = append(all, &pb.Query{Series: 1, Aggregate: appv1.Aggregate_AGGREGATE_FIRST, Window: window, Input: s.input})
		for a := appv1.Aggregate_AGGREGATE_COUNT; a <= appv1.Aggregate_AGGREGATE_SINCE_LAST; a++ {
			applies, listed := map[appv1.Aggregate]bool{
				appv1.Aggregate_AGGREGATE_SUM: numeric, appv1.Aggregate_AGGREGATE_AVG: numeric,
				appv1.Aggregate_AGGREGATE_MIN: numeric, appv1.Aggregate_AGGREGATE_MAX: numeric,
				appv1.Aggregate_AGGREGATE_STDDEV: numeric, appv1.Aggregate_AGGREGATE_DISTINCT: s.shape.Distinct,
				appv1.Aggregate_AGGREGATE_QUANTILE: numeric && s.shape.Quantiles, appv1.Aggregate_AGGREGATE_TOP: s.shape.Top,
			}[a]
			if applies || !listed {
				q := []float64{0, 0.5, 0.95, 1}[r.IntN(4)]
				all = append(all, &pb.Query{Series: 1, Aggregate: a, Window: window, Q: q, N: 3, Input: s.input})
			}
		}
	}
	return all
}

func number(v any) float64 {
	if i, ok := v.(int64); ok {
		return float64(i)
	}
	return v.(float64)
}

func compare(a, b any) int {
	switch x := a.(type) {
	case string:
		return strings.Compare(x, b.(string))
	case time.Time:
		return x.Compare(b.(time.Time))
	case bool:
		return strings.Compare(fmt.Sprint(a), fmt.Sprint(b))
	}
	return cmp.Compare(number(a), number(b))
}

func counts(events []event) map[any]int {
	counts := map[any]int{}
	for _, e := range events {
		counts[e.value]++
	}
	return counts
}

// bruteForce takes the events of the window, ordered by time and then by arrival.
func bruteForce(q *pb.Query, events []event, at int64) any {
	n := len(events)
	switch {
	case q.Aggregate == appv1.Aggregate_AGGREGATE_COUNT:
		return int64(n)
	case q.Aggregate == appv1.Aggregate_AGGREGATE_DISTINCT:
		return int64(len(counts(events)))
	case n == 0:
		return nil
	case q.Aggregate == appv1.Aggregate_AGGREGATE_SINCE_FIRST:
		return float64(at-events[0].time) / 1e6
	case q.Aggregate == appv1.Aggregate_AGGREGATE_SINCE_LAST:
		return float64(at-events[n-1].time) / 1e6
	case q.Aggregate == appv1.Aggregate_AGGREGATE_FIRST:
		return events[0].value
	case q.Aggregate == appv1.Aggregate_AGGREGATE_LAST:
		var list []any
		for i := n - 1; i >= max(0, n-3); i-- {
			list = append(list, events[i].value)
		}
		return list
	case q.Aggregate == appv1.Aggregate_AGGREGATE_TOP:
		c := counts(events)
		list := slices.SortedFunc(maps.Keys(c), func(a, b any) int { return cmp.Or(c[b]-c[a], compare(a, b)) })
		return list[:min(3, len(list))]
	}
	var sum, squares float64
	values := make([]float64, n)
	for i, e := range events {
		values[i] = number(e.value)
		sum += values[i]
	}
	for _, x := range values {
		squares += (x - sum/float64(n)) * (x - sum/float64(n))
	}
	switch q.Aggregate {
	case appv1.Aggregate_AGGREGATE_SUM:
		return sum
	case appv1.Aggregate_AGGREGATE_AVG:
		return sum / float64(n)
	case appv1.Aggregate_AGGREGATE_MIN:
		return slices.Min(values)
	case appv1.Aggregate_AGGREGATE_MAX:
		return slices.Max(values)
	case appv1.Aggregate_AGGREGATE_QUANTILE:
		slices.Sort(values)
		rank, fraction := math.Modf(q.Q * float64(n-1))
		return values[int(rank)]*(1-fraction) + values[min(n-1, int(rank)+1)]*fraction
	}
	if n == 1 {
		return nil
	}
	return math.Sqrt(squares / float64(n-1))
}

func within(got, want any, tolerance float64) bool {
	switch got.(type) {
	case int64, float64:
		return want != nil && math.Abs(number(got)-number(want)) <= 1e-9+tolerance*math.Abs(number(want))
	}
	return reflect.DeepEqual(got, want)
}

// plausible reports whether an approximate value is within its stated error for the events of a window.
func plausible(q *pb.Query, got any, events []event, at int64) bool {
	want := bruteForce(q, events, at)
	switch q.Aggregate {
	case appv1.Aggregate_AGGREGATE_DISTINCT:
		return within(got, want, map[bool]float64{true: 0.15}[want.(int64) >= 512])
	case appv1.Aggregate_AGGREGATE_QUANTILE:
		return within(got, want, 0.01)
	case appv1.Aggregate_AGGREGATE_SINCE_FIRST, appv1.Aggregate_AGGREGATE_SINCE_LAST:
		return got == nil && want == nil ||
			got != nil && want != nil && math.Abs(number(got)-number(want)) <= float64(q.Window)/32e6
	case appv1.Aggregate_AGGREGATE_TOP:
		list, _ := got.([]any)
		best, _ := want.([]any)
		c := counts(events)
		for i := range best {
			if i < len(list) && c[list[i]] < c[best[i]]-len(events)/64 || i >= len(list) && c[best[i]] > len(events)/64 {
				return false
			}
		}
		return len(list) <= len(best)
	}
	return within(got, want, 1e-9)
}

// somePlausible tries the windows whose edges are at most 1/32 of their length from the true ones. To save time, it
// tries only edges where a tile starts or ends.
func somePlausible(q *pb.Query, got any, sorted []event, tiles []*pb.Tile, start, at int64) bool {
	index := func(t int64) int {
		i, _ := slices.BinarySearchFunc(sorted, t+1, func(e event, t int64) int { return cmp.Compare(e.time, t) })
		return i
	}
	edges := func(edge int64) []int {
		all := []int{index(edge)}
		for _, t := range tiles {
			if t.First <= edge && edge < t.Last && t.Last-t.First <= q.Window/32 {
				// Later samples may have the time of a tile's last one.
				for i := index(t.Last); i >= index(t.Last-1); i-- {
					all = append(all, i)
				}
				all = append(all, index(t.First-1))
			}
		}
		return all
	}
	for _, to := range edges(at) {
		for _, from := range edges(start) {
			if plausible(q, got, sorted[min(from, to):to], at) {
				return true
			}
		}
	}
	return false
}

func TestAggregatesEqualBruteForce(t *testing.T) {
	seen := map[aggregate.Precision]int{}
	for seed := range uint64(150) {
		r := rand.New(rand.NewPCG(seed, 0))
		count := []int{1, 2, 30, 300, aggregate.MaxSamples, aggregate.MaxSamples + 1, 4000}[r.IntN(7)]
		s := randomStream(r, count)
		e, sorted := s.fill(t, r), slices.Clone(s.events)
		before := proto.Clone(e)
		slices.SortStableFunc(sorted, func(a, b event) int { return cmp.Compare(a.time, b.time) })
		newest := sorted[count-1].time
		for _, q := range s.queries(r) {
			past := sorted[r.IntN(count)].time
			for _, at := range []int64{newest, newest + r.Int64N(1+q.Window), past, past + q.Window} {
				start := map[bool]int64{true: at - q.Window}[q.Window > 0]
				inside := slices.DeleteFunc(slices.Clone(sorted), func(e event) bool { return e.time <= start || e.time > at })
				got, precision := aggregate.Evaluate(e, q, at)
				want := bruteForce(q, inside, at)
				ok := false
				switch seen[precision]++; precision {
				case aggregate.Exact:
					ok = within(got, want, 1e-9)
				case aggregate.Approximate:
					ok = count > aggregate.MaxSamples && somePlausible(q, got, sorted, e.Series[0].Tiles, start, at)
				case aggregate.Incomplete:
					ok = at < newest
				}
				if !ok {
					t.Fatalf("seed %d, %d events, %v, %d µs after the newest: got %v with precision %d, want %v",
						seed, count, q, at-newest, got, precision, want)
				}
			}
		}
		if !proto.Equal(e, before) {
			t.Fatalf("seed %d: reading changed the state", seed)
		}
	}
	if len(seen) != 3 {
		t.Errorf("the test met only these precisions: %v", seen)
	}
}

func everything(windows ...int64) *pb.Entity {
	shape := &pb.Shape{Id: 1, Windows: windows, AllTime: true, Moments: true, Distinct: true, Quantiles: true, Top: true}
	return &pb.Entity{Layout: &pb.Layout{Revision: 1, LastSeries: 1, Shapes: []*pb.Shape{shape}}}
}

func TestStateIsBounded(t *testing.T) {
	e, r := everything(minute, 10*minute), rand.New(rand.NewPCG(1, 1))
	var sizes []int
	for i := range int64(200_000) {
		aggregate.Of(e).Add(1, aggregate.Sample{Time: epoch + i*second/20 - r.Int64N(second), Value: r.Int64N(1e6)})
		if (i+1)%20_000 == 0 {
			sizes = append(sizes, e.SizeVT())
		}
	}
	if s := e.Series[0]; len(s.Times) != aggregate.MaxSamples || len(s.Tiles) > 2*81 || sizes[9] > sizes[0]*11/10 {
		t.Errorf("%d samples and %d tiles; sizes %v", len(s.Times), len(s.Tiles), sizes)
	}
}

func TestExtremeValues(t *testing.T) {
	for _, c := range []struct {
		values    []any
		aggregate appv1.Aggregate
		want      any
	}{
		{[]any{int64(1<<62 + 1), int64(2)}, appv1.Aggregate_AGGREGATE_SUM, int64(1<<62 + 3)},
		{[]any{int64(math.MaxInt64), int64(math.MaxInt64)}, appv1.Aggregate_AGGREGATE_SUM, float64(1 << 64)},
		{[]any{int64(math.MaxInt64)}, appv1.Aggregate_AGGREGATE_SUM, int64(math.MaxInt64)},
		{[]any{int64(math.MinInt64), int64(-1)}, appv1.Aggregate_AGGREGATE_SUM, float64(math.MinInt64)},
		{[]any{math.MaxFloat64, math.MaxFloat64}, appv1.Aggregate_AGGREGATE_SUM, nil},
		{[]any{1e9 + 1, 1e9 + 2, 1e9 + 3}, appv1.Aggregate_AGGREGATE_STDDEV, 1.0},
		{[]any{0.1, 0.1, 0.1, 0.1}, appv1.Aggregate_AGGREGATE_STDDEV, 0.0},
		{[]any{0.0, math.Copysign(0, -1)}, appv1.Aggregate_AGGREGATE_DISTINCT, int64(1)},
		{[]any{-1.5, -2.5, 0.5}, appv1.Aggregate_AGGREGATE_MIN, -2.5},
	} {
		e, q := everything(), &pb.Query{Series: 1, Aggregate: c.aggregate, Input: appv1.Type_TYPE_INT}
		shape := e.Layout.Shapes[0]
		if _, shape.Doubles = c.values[0].(float64); shape.Doubles {
			q.Input = appv1.Type_TYPE_DOUBLE
		}
		for _, v := range c.values {
			aggregate.Of(e).Add(1, aggregate.NewSample(shape, epoch, v))
		}
		got, precision := aggregate.Evaluate(e, q, epoch)
		_, isDouble := got.(float64)
		if overflow := isDouble && !shape.Doubles; got != c.want || (precision == aggregate.Approximate) != overflow {
			t.Errorf("%v of %v: got %v with precision %d, want %v", c.aggregate, c.values, got, precision, c.want)
		}
	}
}

func TestLongTextsAreCutButStayDistinct(t *testing.T) {
	shape, long := &pb.Shape{Texts: true}, strings.Repeat("€", 200)
	a, b := aggregate.NewSample(shape, 0, long+"a"), aggregate.NewSample(shape, 0, long+"b")
	if len(a.Text) != aggregate.MaxTextBytes-1 || !utf8.ValidString(a.Text) || a.Value == b.Value {
		t.Errorf("got %+v and %+v", a, b)
	}
}

func TestSeriesFollowTheLayout(t *testing.T) {
	e := &pb.Entity{}
	for i := range int64(2000) {
		aggregate.Of(e).Add(1, aggregate.Sample{Time: epoch + i*day})
		aggregate.Of(e).Add(2, aggregate.Sample{Time: epoch + i*day})
	}
	aggregate.SetLayout(e, &pb.Layout{Revision: 1, LastSeries: 2, Shapes: []*pb.Shape{{Id: 2, AllTime: true}}})
	for id := range uint32(3) {
		aggregate.Of(e).Add(id+1, aggregate.Sample{Time: epoch})
	}
	for id, want := range []int64{0, 2001, 1} { // retired, late shape, no shape yet
		q := &pb.Query{Series: uint32(id + 1), Aggregate: appv1.Aggregate_AGGREGATE_COUNT}
		if got, _ := aggregate.Evaluate(e, q, math.MaxInt64); got != want {
			t.Errorf("series %d: got %v, want %d", id+1, got, want)
		}
	}
}
