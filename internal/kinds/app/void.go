package app

import (
	"slices"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/kinds/app/eval"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// A failed payment can get no chargeback. While an event is void for a label, its case keeps it out of the label's
// trainer, counts and series.

// Void returns the offer that takes an unlabelled event out of a trainer's samples.
func (e Evidence) Void() *pb.Offer { return &pb.Offer{Example: e.example(), Time: e.Time, Void: true} }

// expectUnless keeps what is needed to repeat the offer of an unlabelled event.
func expectUnless(v *pb.Verdict, l *pb.Expected, weight float32) {
	if l.Unless == 0 {
		return
	}
	v.Voiding = &pb.Voiding{Unless: l.Unless, Counted: v.Voiding.GetCounted(), Adjusted: v.Voiding.GetAdjusted()}
	if v.Sampled {
		v.Voiding.Probability, v.Voiding.Weight = l.Probability, weight
	}
}

// applyUnless sends what has changed since the last call. It needs the case's event.
func applyUnless(t *grains.Turn, s *pb.Case, v *pb.Verdict) {
	if v.Voiding == nil {
		return
	}
	unless := &pb.Verdict{}
	i := slices.IndexFunc(s.Verdicts, func(other *pb.Verdict) bool { return other.Label == v.Voiding.Unless })
	if i >= 0 && v.Open && !wasStopped(s) {
		unless = s.Verdicts[i]
	}
	void := eval.IsVoid(v.Latest, unless.Latest)
	withhold(t, s, v, void)
	countVoid(t, s.Opened, v, void)
	if v.Adjusts {
		wanted := &pb.Adjustments{Void: true, Changes: eval.Voids(receivedBy(v), receivedBy(unless))}
		v.Voiding.Adjusted = sendDifference(t, s, v, v.Voiding.Adjusted, wanted)
	}
}

// withhold takes a sampled event from its trainer, or gives it back.
func withhold(t *grains.Turn, s *pb.Case, v *pb.Verdict, void bool) {
	if !v.Sampled || v.Voiding.GetWithheld() == void {
		return
	}
	v.Voiding.Withheld = void
	evidence := evidenceOf(t.Key(), s.Opened)
	if void {
		offer(t, v, evidence.Void())
	} else {
		offer(t, v, evidence.Unlabelled(v.Voiding.Probability, v.Voiding.Weight))
	}
}

func countVoid(t *grains.Turn, opened *pb.Open, v *pb.Verdict, void bool) {
	if v.Voiding.Counted == void || opened.Judgment == nil || v.OldestSeries != 0 {
		return
	}
	v.Voiding.Counted = void
	count := countOf(opened.Event.Type, opened.Time, opened.Judgment.Decision)
	count.Change = &pb.LabelCount{Label: v.Label, Voided: -1}
	if void {
		count.Change.Voided = 1
	}
	t.Send(tallyOf(t.Grain()), count)
}
