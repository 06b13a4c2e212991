package learn

import (
	"cmp"
	"math"
	"slices"

	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
)

// Once a model is obeyed, the clear positives among its examples are all old. Any input that changes with time, such as
// the age of a key, then separates them from the recent negatives, and a tree that uses it lowers all current scores.

const (
	// maxDrift is the distance between the old and the new values of an input beyond which it drifts.
	maxDrift = 0.3
	// driftRows from each end of the period keep the distance by chance at about 0.1.
	driftRows = 200
	// One in referenceEvery examples is retained whatever its score, until there are driftRows. These references show
	// the ordinary inputs from the time of the retained examples. Their remoteness is referenceMark.
	referenceEvery, referenceMark = 8, -1
)

func references(s *fraudv1.Trainer) []*fraudv1.Example {
	return slices.DeleteFunc(slices.Clone(s.Retained), func(e *fraudv1.Example) bool { return e.Remoteness >= 0 })
}

func (l *Learner) needsReference(s *fraudv1.Trainer, e *fraudv1.Example) bool {
	return l.DeferDrifting && e.Id%referenceEvery == 0 && len(references(s)) < driftRows
}

func (l *Learner) usableNegatives(examples []*fraudv1.Example) []*fraudv1.Example {
	return l.OnlyUsable(slices.DeleteFunc(slices.Clone(examples), isPositive))
}

// Drifting reports for each input whether it tells the last tenth of the training period from the first, or from the
// references. The result is nil without DeferDrifting.
func (l *Learner) Drifting(s *fraudv1.Trainer, inputs func(features []byte) []float32) (drifting []bool) {
	if !l.DeferDrifting {
		return nil
	}
	events := l.usableNegatives(s.Charges[countBefore(s.Charges, l.periodStart(s)):])
	n := min(max(len(events)/10, driftRows), len(events)/2)
	if n == 0 {
		return nil
	}
	recent := shares(events[len(events)-n:], inputs, -1)
	drifting = make([]bool, len(recent[0].inputs))
	for _, old := range [...][]*fraudv1.Example{events[:n], l.usableNegatives(references(s))} {
		if len(old) < min(n, driftRows/4) {
			continue
		}
		rows := slices.Concat(shares(old, inputs, 1), recent)
		for input := range drifting {
			drifting[input] = drifting[input] || distance(rows, input) > maxDrift
		}
	}
	return drifting
}

// signedRow has its share of the weight of one of two groups, which is negative for the second.
type signedRow struct {
	inputs []float32
	share  float64
}

func shares(group []*fraudv1.Example, inputs func([]byte) []float32, sign float64) []signedRow {
	rows := make([]signedRow, min(len(group), driftRows))
	var total float64
	for i := range rows {
		e := group[i*len(group)/len(rows)]
		rows[i] = signedRow{inputs(e.Features), float64(e.Weight / max(1, e.Holdout))}
		total += rows[i].share
	}
	for i := range rows {
		rows[i].share /= sign * total
	}
	return rows
}

// distance is the Kolmogorov-Smirnov statistic of an input in the two groups. It reorders the rows.
func distance(rows []signedRow, input int) (largest float64) {
	compare := func(a, b signedRow) int { return cmp.Compare(a.inputs[input], b.inputs[input]) }
	slices.SortStableFunc(rows, compare)
	var difference float64
	for i, next := range rows[1:] {
		difference += rows[i].share
		if compare(rows[i], next) != 0 {
			largest = max(largest, math.Abs(difference))
		}
	}
	return largest
}
