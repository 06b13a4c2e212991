package eval

import (
	"slices"

	"github.com/granary-dev/granary/grains/app/plan"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// The statistics of an app count the labels of its decisions, and the labels and amounts of its ranked lists.

// countLabel precedes the change of the applied value to the next one, which may be nil.
func (c Case) countLabel(v *pb.Verdict, next *pb.Label) {
	ranked := c.Opened.Event.GetRanked() != nil
	if c.Opened.Judgment == nil && !ranked || v.OldestSeries != 0 {
		return
	}
	change := &pb.LabelCount{Label: v.Label}
	add := func(known, value bool, n int64) {
		if value {
			change.Positives += n
		} else if known || v.CountedFalse {
			change.Negatives += n
		}
	}
	add(next != nil, next.GetValue(), 1)
	add(v.Applied != nil, v.GetApplied(), -1)
	if ranked {
		change.Amount = takeAmountChange(v)
	}
	if !v.Dated { // earlier versions of the case replay without the label's day
		next = nil
	}
	c.Effects.Count(c.Opened, change, next)
}

func (c Case) countVoid(v *pb.Verdict, void bool) {
	if v.Voiding.Counted == void || c.Opened.Judgment == nil || v.OldestSeries != 0 {
		return
	}
	v.Voiding.Counted = void
	change := &pb.LabelCount{Label: v.Label, Voided: -1}
	if void {
		change.Voided = 1
	}
	c.Effects.Count(c.Opened, change, nil)
}

// ForgetRowLabel follows the retraction of a value. If a row held it, the owner no longer counts it as false.
func (c Case) ForgetRowLabel(v *pb.Verdict, retracted *pb.Label) {
	if next := c.Successor; next != nil && plan.IsLabelOfRow(retracted, next.Arrived) {
		next.RowLabels = slices.DeleteFunc(next.RowLabels, func(l *pb.RowLabel) bool { return l.Id == v.Label })
	}
	if !v.CountedFalse || !plan.IsLabelOfRow(retracted, c.Opened.GetArrived()) {
		return
	}
	v.CountedFalse = false
	if v.Applied != nil { // the case has counted only its difference from false
		c.countLabel(&pb.Verdict{Label: v.Label}, retracted)
	}
}

// countAmount counts money that did not change the label's value, such as a second order.
func (c Case) countAmount(v *pb.Verdict) {
	if !v.Open || c.Opened.GetEvent().GetRanked() == nil {
		return
	}
	change := takeAmountChange(v)
	if change != 0 {
		c.Effects.Count(c.Opened, &pb.LabelCount{Label: v.Label, Amount: change}, nil)
	}
}

// takeAmountChange returns what the caller must add to the statistics.
func takeAmountChange(v *pb.Verdict) int64 {
	change := amountOf(Received(v)) - v.CountedAmount
	v.CountedAmount += change
	return change
}

// amountOf sums the true values of a label that no false one replaces. Events with the same JSON count once, because
// without an id nothing else tells a redelivery from another order.
func amountOf(received []*pb.Label) (sum int64) {
	var counted []uint32
	for i, l := range received {
		if l.Value && l.Amount != 0 && !slices.Contains(counted, l.Origin) && !isCanceled(received, i) {
			counted = append(counted, l.Origin)
			sum += l.Amount
		}
	}
	return sum
}

// isCanceled takes values in order of arrival, which breaks ties.
func isCanceled(received []*pb.Label, i int) bool {
	outlasts := func(earlier *pb.Label) bool { return !earlier.Value && !plan.Replaces(received[i], earlier) }
	replaces := func(later *pb.Label) bool { return !later.Value && plan.Replaces(later, received[i]) }
	return slices.ContainsFunc(received[:i], outlasts) || slices.ContainsFunc(received[i+1:], replaces)
}
