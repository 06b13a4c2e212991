package eval

import (
	"math"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains/app/plan"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Caused is an effect of a case, with the value of a label that has caused it.
type Caused[T any] struct {
	Cause  *pb.Label
	Effect T
}

// Facts returns what the entities of an event get if its labels arrive in this order. The judgment may be nil.
func Facts(e *plan.Event, judgment *pb.Judgment, stopped bool, labels []*pb.Label) []Caused[plan.Fact] {
	if len(labels) == 0 {
		return nil
	}
	expected := make([]*pb.Expected, len(e.Labels))
	for i, l := range e.Labels {
		expected[i] = l.Expected()
		expected[i].Since, expected[i].Fact = math.MaxInt64, true // for all series, and no trainer
	}
	return play("", &pb.Open{Judgment: judgment, Stopped: stopped}, expected, 0, labels).facts
}

// Offers returns what the trainer of a label gets for the event, if its labels arrive in this order. The offer of a
// preselected event has no cause. values returns [Evidence.Values], which most events do not need.
func (e Evidence) Offers(l *plan.Label, probability, weight float32, labels []*pb.Label, values func() []byte,
) []Caused[*pb.Offer] {
	isReported := func(value *pb.Label) bool { return value.Id == l.Id && e.reports(value, false) }
	if weight == 0 && !slices.ContainsFunc(labels, isReported) {
		return nil
	}
	event := &pb.Open{Time: e.Time, Judgment: &pb.Judgment{Decision: e.Decision, Values: values()}}
	expected := &pb.Expected{Label: l.Id, Unless: l.UnlessID, Probability: probability}
	return play(e.Key, event, []*pb.Expected{expected}, weight, labels).offers
}

// play runs a new case whose event precedes its labels.
func play(key string, event *pb.Open, expected []*pb.Expected, weight float32, labels []*pb.Label) *recorder {
	r := &recorder{}
	c := Case{Case: &pb.Case{Opened: event}, Key: key, Effects: r}
	c.Expect(expected, slices.Repeat([]float32{weight}, len(expected)), nil, false)
	for _, v := range c.Verdicts {
		v.Dated = true
	}
	for _, l := range labels {
		r.cause = l
		c.Receive(l)
		c.Finish()
	}
	return r
}

// recorder keeps the [Effects] that features and models depend on.
type recorder struct {
	cause  *pb.Label
	facts  []Caused[plan.Fact]
	offers []Caused[*pb.Offer]
}

func (r *recorder) Mark(_ *pb.Open, mark *pb.Mark) {
	r.facts = append(r.facts, Caused[plan.Fact]{r.cause, plan.FactOf(&pb.Event{Mark: mark}, nil, nil)})
}

func (r *recorder) Train(_ uint32, message proto.Message) {
	r.offers = append(r.offers, Caused[*pb.Offer]{r.cause, message.(*pb.Offer)}) // only a retraction withdraws
}

func (*recorder) Count(*pb.Open, *pb.LabelCount, *pb.Label) {}
func (*recorder) CountUnmatched(uint32, int64)              {}
func (*recorder) Announce(*pb.Case, *pb.Label, *pb.Label)   {}
func (*recorder) Fetch(*pb.Case)                            {}
