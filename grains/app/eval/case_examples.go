package eval

import pb "github.com/granary-dev/granary/proto/granary/entity/v1"

// The trainer of a label gets a sample of the decided events as examples, and later their values.

func (c Case) evidence(v *pb.Verdict, subject *pb.Open) Evidence {
	return EvidenceOf(c.Key, v.Item, subject)
}

func (c Case) offerUnlabelled(v *pb.Verdict, l *pb.Expected, weight float32) {
	v.Sampled = weight > 0 && c.subject(v).Judgment != nil
	if l.Unless != 0 {
		v.Voiding = &pb.Voiding{Unless: l.Unless, Counted: v.Voiding.GetCounted(), Adjusted: v.Voiding.GetAdjusted()}
	}
	if !v.Sampled {
		return
	}
	if l.Unless != 0 { // the offer is repeated when the event is void no longer
		v.Voiding.Probability, v.Voiding.Weight = l.Probability, weight
	}
	c.Effects.Train(v.Label, c.evidence(v, c.subject(v)).unlabelled(l.Probability, weight))
}

// offerLabelled takes whether the previous value was true.
func (c Case) offerLabelled(v *pb.Verdict, was bool) {
	c.withhold(v, false) // the example must precede its label
	subject := c.subject(v)
	if subject.Judgment == nil || v.Fact {
		return
	}
	evidence := c.evidence(v, subject)
	if was || evidence.reports(v.Latest, v.Sampled) {
		labelled := evidence.labelled(v.Latest)
		labelled.Imported = v.Latest.Imported && v.Latest.Origin != 0 // older records replay without the field
		c.Effects.Train(v.Label, labelled)
	}
}

// startLearning gives the new trainer of a label what it would have got so far.
func (c Case) startLearning(v *pb.Verdict, l *pb.Expected, weight float32) {
	v.Fact = false
	c.offerUnlabelled(v, l, weight)
	if v.Applied != nil && v.Latest != nil {
		c.offerLabelled(v, false)
	}
}

// withhold takes a sampled event from its trainer, or gives it back.
func (c Case) withhold(v *pb.Verdict, void bool) {
	if !v.Sampled || v.Voiding.GetWithheld() == void {
		return
	}
	v.Voiding.Withheld = void
	evidence := c.evidence(v, c.Opened)
	if void {
		c.Effects.Train(v.Label, evidence.void())
	} else {
		c.Effects.Train(v.Label, evidence.unlabelled(v.Voiding.Probability, v.Voiding.Weight))
	}
}

func (c Case) withdrawExample(v *pb.Verdict, message func(Evidence) *pb.Withdraw) {
	if subject := c.subject(v); subject.Judgment != nil && !v.Fact {
		c.Effects.Train(v.Label, message(c.evidence(v, subject)))
	}
}
