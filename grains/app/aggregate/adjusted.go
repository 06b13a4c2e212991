package aggregate

import (
	"math"
	"strconv"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// A label adjusts a series only by adding samples, so an adjustment may arrive before its event, or after a tile has
// summarized that.

const (
	// AmountScale makes the amounts of labels integers, so that a retraction restores a sum exactly.
	AmountScale = 10_000
	markBase    = 36
	// maxMarkBytes is the encoded size of a mark's text.
	maxMarkBytes = 15
)

// Adjusting returns the sample that takes s out of its windows from the time of a change on, or that adds it.
func (s Sample) Adjusting(change *pb.Adjustment, takesOut bool) Sample {
	mark := markValue(change.Time, takesOut, change.Untimed)
	return Sample{Time: s.Time, Value: s.Value, Text: strconv.FormatInt(mark, markBase), Kind: adjustment}
}

// Adjust appends what the changes of a label do to the sample of an event, in a series that leaves out the true ones.
func (b *Builder) Adjust(series uint32, s Sample, changes []*pb.Adjustment) {
	for _, change := range changes {
		for range max(change.Truth, -change.Truth) {
			b.Add(series, s.Adjusting(change, change.Truth > 0))
		}
	}
}

// mark takes a sample of an adjusted series, and returns 0 for an event.
func (s Sample) mark() int64 {
	if s.Text == "" {
		return 0
	}
	mark, _ := strconv.ParseInt(s.Text, markBase, 64) // Adjusting has made it
	return mark
}

// weightOf returns how a sample with a mark changes the number of events.
func weightOf(mark int64) int64 {
	if mark != 0 && mark&withdraws == 0 {
		return -1
	}
	return 1
}

// signedValue returns what a sample adds to the sums of a tile.
func signedValue(shape *pb.Shape, s Sample) int64 {
	if shape.Doubles {
		return ordered(float64(weightOf(s.mark())) * unordered(s.Value))
	}
	return weightOf(s.mark()) * s.Value
}

// netTotal is the events of a window that remain after its adjustments.
type netTotal struct {
	count, wholeSum int64
	sum             float64
}

func (n *netTotal) add(shape *pb.Shape, value, weight int64) {
	n.count += weight
	n.wholeSum += weight * value
	n.sum += float64(float64(weight) * number(shape, value))
}

func (w *window) adjustedValue() any {
	q, shape := w.query, &pb.Shape{Doubles: w.query.Input == appv1.Type_TYPE_DOUBLE}
	total, largest := w.tileTotal(shape)
	w.addRemaining(&total, shape)
	switch {
	case q.Aggregate == appv1.Aggregate_AGGREGATE_COUNT:
		return max(0, total.count)
	case total.count <= 0:
		return w.empty()
	case shape.Doubles && largest/maxCancellation > math.Abs(total.sum):
		w.precision = max(w.precision, Approximate)
	}
	exact := !shape.Doubles && math.Abs(total.sum-float64(total.wholeSum)) < 1<<63
	if exact {
		total.sum = float64(total.wholeSum)
	} else if !shape.Doubles {
		w.precision = max(w.precision, Approximate)
	}
	switch {
	case q.Aggregate == appv1.Aggregate_AGGREGATE_AVG:
		return total.sum / float64(total.count)
	case q.Amount == appv1.Type_TYPE_INT && exact:
		return total.wholeSum / AmountScale
	case q.Amount != 0:
		return total.sum / AmountScale
	case exact:
		return total.wholeSum
	}
	return total.sum
}

// tileTotal also returns the largest magnitude in a tile that has subtracted a value.
func (w *window) tileTotal(shape *pb.Shape) (total netTotal, largest float64) {
	for _, t := range w.tiles {
		if t.Marks.GetTimed() > w.horizon() || t.Marks.GetUntimed() > w.arrived {
			w.precision = max(w.precision, Incomplete)
		}
		if t.Marks != nil {
			largest = max(largest, -number(shape, t.Min), number(shape, t.Max))
		}
		total.count += int64(t.Count - 2*t.Marks.GetSet())
		total.wholeSum += t.WholeSum
		total.sum += t.Sum
	}
	return total, largest
}

// addRemaining skips an event together with the adjustment that takes it out. Subtracting would leave a rounding error.
func (w *window) addRemaining(total *netTotal, shape *pb.Shape) {
	type event struct{ time, value int64 }
	weights := map[event]int64{}
	for i := w.from; i < w.to; i++ {
		s := sampleAt(w.series, i)
		if mark := s.mark(); mark != 0 && known(mark, w.horizon(), w.arrived) {
			weights[event{s.Time, s.Value}] += weightOf(mark)
		}
	}
	summarized := summarizedUntil(w.series)
	for i := w.from; i < w.to; i++ {
		s := sampleAt(w.series, i)
		switch e := (event{s.Time, s.Value}); {
		case s.Text != "":
		case weights[e] < 0:
			weights[e]++
		default:
			total.add(shape, s.Value, 1)
		}
	}
	// What is left is an amount, or adjusts an event in a tile. Otherwise its event has yet to arrive.
	for i := w.from; i < w.to && len(weights) > 0; i++ {
		e := event{w.series.Times[i], w.series.Values[i]}
		if w.query.Amount != 0 || e.time <= summarized {
			total.add(shape, e.value, weights[e])
		}
		delete(weights, e)
	}
}
