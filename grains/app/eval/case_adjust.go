package eval

import (
	"cmp"
	"slices"

	"github.com/granary-dev/granary/grains/app/plan"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// A label adjusts the series that leave out its events, or that sum its amounts. A case remembers the sum of what it
// has sent, and sends the difference from what the label's values now amount to.

func expectAdjustments(v *pb.Verdict, l *pb.Expected) {
	v.Adjusts = v.Adjusts || l.Adjusts
	for _, id := range l.AmountsUnless {
		if !slices.ContainsFunc(v.NetAmounts, func(sent *pb.Adjustments) bool { return sent.Unless == id }) {
			v.NetAmounts = append(v.NetAmounts, &pb.Adjustments{Unless: id})
		}
	}
}

func (c Case) adjust(v *pb.Verdict) {
	c.applyUnless(v)
	if !v.Adjusts || v.Latest == nil && v.Adjusted == nil {
		return
	}
	var changes []*pb.Adjustment
	if v.Open {
		changes = Adjustments(Received(v))
	}
	incomplete := v.Open && v.LostAmount
	v.Adjusted = c.sendDifference(v, v.Adjusted, &pb.Adjustments{Changes: changes, Incomplete: incomplete})
	for i, sent := range v.NetAmounts {
		net := netAmounts(changes, Adjustments(Received(c.find(sent.Unless, 0))))
		wanted := &pb.Adjustments{Unless: sent.Unless, Changes: net, Incomplete: incomplete}
		v.NetAmounts[i] = cmp.Or(c.sendDifference(v, sent, wanted), &pb.Adjustments{Unless: sent.Unless})
	}
}

// applyUnless keeps an event out of a label's trainer, statistics and series while it [IsVoid] for that label.
func (c Case) applyUnless(v *pb.Verdict) {
	if v.Voiding == nil {
		return
	}
	var unless *pb.Verdict
	if v.Open && !c.Stopped() {
		unless = c.find(v.Voiding.Unless, 0)
	}
	void := IsVoid(v.Latest, unless.GetLatest())
	c.withhold(v, void)
	c.countVoid(v, void)
	if v.Adjusts {
		wanted := &pb.Adjustments{Void: true, Changes: voids(Received(v), Received(unless))}
		v.Voiding.Adjusted = c.sendDifference(v, v.Voiding.Adjusted, wanted)
	}
}

// sendDifference takes the sum of what was sent for a label, and returns the new sum. An empty one is nil.
func (c Case) sendDifference(v *pb.Verdict, sent, wanted *pb.Adjustments) *pb.Adjustments {
	wanted.Label, wanted.After, wanted.Through = v.Label, max(0, v.OldestSeries-1), v.Since
	send := func(after, through int64, changes []*pb.Adjustment) {
		c.SendAdjustments(&pb.Adjustments{Label: v.Label, After: after, Through: through, Changes: changes,
			Incomplete: wanted.Incomplete, Void: wanted.Void, Unless: wanted.Unless}, nil)
	}
	known := sent.GetThrough()
	if known > 0 {
		send(wanted.After, known, Difference(sent.Changes, wanted.Changes))
	}
	if known < v.Since { // the series that were added since then have nothing yet
		send(max(wanted.After, known), v.Since, wanted.Changes)
	}
	if len(wanted.Changes) == 0 {
		return nil
	}
	return wanted
}

// SendAdjustments passes any adjustments to the entities. It takes [pb.Mark.Supplied].
func (c Case) SendAdjustments(a *pb.Adjustments, supplied []byte) {
	if len(a.GetChanges()) == 0 {
		return
	}
	o := c.Opened
	judgment := &pb.Judgment{Decision: plan.ForFeatures(o.Judgment.GetDecision()),
		Values: slices.Concat(o.Judgment.GetValues(), o.Supplied)}
	c.Effects.Mark(o, &pb.Mark{Arrived: o.Arrived, Adjustments: a, Judgment: judgment, Supplied: supplied})
}
