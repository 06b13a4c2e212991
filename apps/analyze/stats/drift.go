package stats

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/grains/app/tally"
	"github.com/granary-dev/granary/grains/compute/learn/metric"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Stable is the level of a drift that needs no attention.
const Stable = "stable"

const (
	referenceDays             = 30
	reference                 = referenceDays * tally.DayMicros
	minDriftSample            = 100
	moderateDrift, majorDrift = 0.1, 0.25
	forever                   = math.MaxInt64 / 2
)

// warmUp is how long an input changes by itself in a steady stream.
type warmUp struct {
	// started is the time of the app's first event, and present that of the input's first value.
	started, present int64
	// grows is the longest window of its features that accumulate, such as counts. settles is that of the others, which
	// are often missing or noisy at first.
	grows, settles int64
}

// end returns the time from which values are comparable to those of a period. Settling takes at most half of the time
// before the period, so that a long window hides no shift.
func (w warmUp) end(period int64) int64 {
	return max(w.present, w.started+max(w.grows, min(w.settles, (period-w.started)/2)))
}

func (w *warmUp) add(event *plan.Event, column int) {
	for _, input := range event.Inputs(column) {
		w.add(event, input)
	}
	for _, t := range event.Targets {
		if i := column - t.FirstColumn; i < 0 || i >= len(t.Queries) {
			continue
		} else if q := t.Queries[i]; accumulates(q) {
			w.grows = max(w.grows, cmp.Or(q.Window, forever))
		} else {
			w.settles = max(w.settles, min(reference, cmp.Or(q.Window, reference)))
		}
	}
}

func accumulates(q *pb.Query) bool {
	switch q.Aggregate {
	case appv1.Aggregate_AGGREGATE_AVG, appv1.Aggregate_AGGREGATE_STDDEV, appv1.Aggregate_AGGREGATE_QUANTILE,
		appv1.Aggregate_AGGREGATE_TOP, appv1.Aggregate_AGGREGATE_LAST, appv1.Aggregate_AGGREGATE_SINCE_LAST,
		appv1.Aggregate_AGGREGATE_FIRST:
		return q.Labels
	}
	return true
}

// filledDay returns the first day on which the windows of the model's inputs are full. Features without a window never
// are, and do move a model that is not trained again.
func (m *Model) filledDay(t *pb.Tally) (day int64) {
	for _, name := range m.Inputs {
		var w warmUp
		if w.add(m.Event, spec.Index(m.Event.Columns, name)); w.grows < forever && len(t.Days) > 0 {
			day = max(day, t.Days[0].Day+(w.grows+tally.DayMicros-1)/tally.DayMicros)
		}
	}
	return day
}

// journaledDrift compares the scores of a period with earlier ones, from a day on.
func (s *series) journaledDrift(filled int64) func(from, to int) *appv1.Drift {
	first, _ := slices.BinarySearch(s.days, filled)
	return func(from, to int) *appv1.Drift {
		pairs, sizes := map[float64]metric.Pair{}, metric.Pair{}
		for side, days := range [][2]int{{max(min(first, from), from-referenceDays), from}, {from, to}} {
			for bucket, n := range s.sum(scored, days[0], days[1], anyHistogram).buckets {
				addWeight(pairs, float64(bucket), side, float64(n))
				sizes[side] += float64(n)
			}
		}
		return drift(pairs, sizes)
	}
}

func (m *Model) newSample(t *pb.Tally) *sample {
	s := &sample{SampleResponse: cmp.Or(m.Sample, &pb.SampleResponse{}), columns: m.Columns()}
	if len(s.Times) == 0 {
		return s
	}
	started := s.Times[0]
	if len(t.Days) > 0 { // a full sample has lost its oldest examples
		started = min(started, (t.Days[0].Day+1)*tally.DayMicros)
	}
	for c, id := range s.columns {
		w, row := warmUp{started: started}, 0
		for row < len(s.Times) && math.IsNaN(s.value(row, c)) {
			row++
		}
		if row > 0 && row < len(s.Times) { // a later version may have added it
			w.present = s.Times[row]
		}
		w.add(m.Event, m.Event.ColumnByID(id))
		s.warmUps = append(s.warmUps, w)
	}
	return s
}

func (s *sample) inputDrift(column int) *appv1.Drift {
	if len(s.Times) == 0 {
		return nil
	}
	return s.compare(s.warmUps[column].end(s.RecentTime), s.RecentTime, forever,
		func(row int) float64 { return s.value(row, column) })
}

// scoreDrift scores both sides with one model, because each training moves the journaled scores. It leaves out the
// inputs that are warming up.
func (s *sample) scoreDrift(trained *pb.Model, from, to int64) *appv1.Drift {
	if trained == nil || len(s.Times) == 0 {
		return nil
	}
	since := max(from-reference, warmUp{started: s.warmUps[0].started, settles: reference}.end(from))
	score := s.scorer(trained, func(column int) bool { return s.warmUps[column].end(from) <= since })
	return s.compare(since, from, to, func(row int) float64 {
		value, _ := score(row)
		return value
	})
}

// compare measures the examples in [from, to) against those in [since, from).
func (s *sample) compare(since, from, to int64, valueOf func(row int) float64) *appv1.Drift {
	pairs := map[float64]metric.Pair{}
	var sums, squares metric.Pair
	for row, _ := slices.BinarySearch(s.Times, since); row < len(s.Times) && s.Times[row] < to; row++ {
		value, weight, side := valueOf(row), float64(s.Weights[row]), 0
		if math.IsNaN(value) {
			value = math.Inf(-1)
		}
		if s.Times[row] >= from {
			side = 1
		}
		addWeight(pairs, value, side, weight)
		sums[side], squares[side] = sums[side]+weight, squares[side]+weight*weight
	}
	// Unequal weights make a sample noisier than its length suggests (Kish).
	return drift(pairs, metric.Pair{sums[0] * sums[0] / squares[0], sums[1] * sums[1] / squares[1]})
}

func addWeight(pairs map[float64]metric.Pair, value float64, side int, weight float64) {
	pair := pairs[value]
	pair[side] += weight
	pairs[value] = pair
}

// drift takes the weights of each value, and the effective sizes of the two samples.
func drift(byValue map[float64]metric.Pair, sizes metric.Pair) *appv1.Drift {
	if !(sizes[0] >= minDriftSample && sizes[1] >= minDriftSample) {
		return nil
	}
	pairs := make([]metric.Pair, 0, len(byValue))
	for _, value := range slices.Sorted(maps.Keys(byValue)) {
		pairs = append(pairs, byValue[value])
	}
	psi, noise := metric.PSI(pairs, sizes)
	d := &appv1.Drift{Psi: psi, Level: Stable}
	if psi > max(noise, majorDrift) {
		d.Level = "major"
	} else if psi > max(noise, moderateDrift) {
		d.Level = "moderate"
	}
	return d
}
