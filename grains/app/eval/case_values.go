package eval

import (
	"slices"

	"github.com/granary-dev/granary/grains/app/plan"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// A case keeps the recent values of each label, so that it can correct the past and take any of them back.

const (
	// maxReceived values and marks of each label bound the state of a case, and the effects of a retraction.
	maxReceived = 32
	// maxAmounts is that bound for the values of a label with amounts.
	maxAmounts = 256
)

// SameLabel compares two values of one label. Those of an earlier release have no origin.
func SameLabel(a, b *pb.Label) bool {
	return a.Arrived == b.Arrived && a.Time == b.Time && a.Value == b.Value && a.Via == b.Via &&
		(a.Origin == b.Origin || a.Origin == 0 || b.Origin == 0)
}

// Received returns the values of a label, which may be nil, in order of arrival.
func Received(v *pb.Verdict) []*pb.Label {
	if len(v.GetReceived()) == 0 && v.GetLatest() != nil {
		return []*pb.Label{v.Latest}
	}
	return v.GetReceived()
}

func indexOfValue(v *pb.Verdict, l *pb.Label) int {
	return slices.IndexFunc(Received(v), func(other *pb.Label) bool { return SameLabel(l, other) })
}

// noteReceived precedes the change of a label's latest value.
func (c Case) noteReceived(v *pb.Verdict, l *pb.Label) {
	if v.Latest == nil || l.Origin == 0 && len(v.Received) == 0 || indexOfValue(v, l) >= 0 {
		return
	}
	v.Marks = c.sentMarks(v)
	v.Received = append(Received(v), l)
	limit := maxReceived
	if slices.ContainsFunc(v.Received, func(l *pb.Label) bool { return l.Amounts != pb.Amounts_AMOUNTS_UNSPECIFIED }) {
		limit = maxAmounts
	}
	if len(v.Received) > limit {
		oldest := 0
		if SameLabel(v.Received[0], v.Latest) {
			oldest = 1
		}
		v.LostAmount = v.LostAmount || v.Received[oldest].Amounts == pb.Amounts_AMOUNTS_ADDED
		v.Received = slices.Delete(v.Received, oldest, oldest+1)
	}
}

func setReceived(v *pb.Verdict, labels []*pb.Label) {
	v.Received, v.Latest = labels, nil
	for _, l := range labels {
		if plan.Replaces(l, v.Latest) {
			v.Latest = l
		}
	}
}

// RetractValue takes a value back, and reports whether it was the latest.
func (c Case) RetractValue(v *pb.Verdict, l *pb.Label) (wasLatest bool) {
	i := indexOfValue(v, l)
	if i < 0 {
		return false
	}
	wasLatest = SameLabel(v.Latest, l)
	c.Remove(v, i)
	c.countAmount(v)
	return wasLatest
}

// Remove leaves a label as if it had never had one of its [Received] values.
func (c Case) Remove(v *pb.Verdict, index int) {
	remaining := slices.Delete(slices.Clone(Received(v)), index, index+1)
	changes := changesOf(remaining, c.Opened.GetArrived())
	if !slices.Equal(changes, changesOf(Received(v), c.Opened.GetArrived())) {
		if v.Applied != nil {
			c.withdrawExample(v, Evidence.labelRetracted)
		}
		c.unapply(v)
		c.applyEach(v, changes)
	}
	setReceived(v, remaining)
	if !v.Open && v.Latest == nil && c.Retracted == 0 {
		c.Effects.CountUnmatched(v.Label, -1)
	}
}

// RetractEvent takes back all that the labels have caused. Their values then wait for the next event with the id,
// except those that the event's own record held.
func (c Case) RetractEvent() {
	isOwn := func(l *pb.Label) bool { return plan.IsLabelOfRow(l, c.Opened.Arrived) }
	for _, v := range c.Verdicts {
		if v.Sampled || v.Applied != nil {
			c.withdrawExample(v, Evidence.retracted)
		}
		c.unapply(v)
		if !v.Open { // the labels of a retracted event do not count as unmatched
			c.Effects.CountUnmatched(v.Label, -1)
		}
		v.Open, v.Sampled = false, false
		c.adjust(v)
		if slices.ContainsFunc(Received(v), isOwn) {
			setReceived(v, slices.DeleteFunc(slices.Clone(Received(v)), isOwn))
		}
		v.CountedFalse = false
	}
}

// unapply takes a label out of the entities and the statistics.
func (c Case) unapply(v *pb.Verdict) {
	for _, mark := range slices.Backward(c.sentMarks(v)) {
		mark.Retracted = true
		c.routeMark(v, mark)
	}
	if v.Applied != nil {
		c.countLabel(v, nil)
	}
	v.Applied, v.Marks, v.Waiting = nil, nil, nil
}
