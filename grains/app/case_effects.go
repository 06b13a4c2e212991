package app

import (
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app/eval"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/tally"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// labelsOf returns the rules of labels for the turn of a case.
func labelsOf(t *grains.Turn, s *pb.Case) eval.Case {
	return eval.Case{Case: s, Key: t.Key(), Effects: caseSends{t}}
}

// caseSends turns the [eval.Effects] of labels into those of a turn.
type caseSends struct{ t *grains.Turn }

// Mark goes to the owner, which routes it to the entities as it does with any event.
func (c caseSends) Mark(subject *pb.Open, mark *pb.Mark) {
	c.t.Send(EntityGrain(subject.Owner), plan.Marked(subject.Event, mark))
}

func (c caseSends) Train(label uint32, message proto.Message) {
	c.t.Send(LearnerKind+"/"+labelKey(c.t.Key(), label), message)
}

func (c caseSends) Count(event *pb.Open, change *pb.LabelCount, cause *pb.Label) {
	if event.Event.Ranked != nil {
		count := listCount(event.Event)
		count.Labels = []*pb.LabelCount{change}
		sendListCount(c.t, count)
		return
	}
	count := countOf(event.Event.Type, event.Time, event.Judgment.Decision)
	count.Change = change
	if cause != nil && !cause.Untimed {
		count.LabelDay = cause.Time / tally.DayMicros
	}
	c.t.Send(tallyOf(c.t.Grain()), count)
}

func (c caseSends) CountUnmatched(label uint32, n int64) { countMismatch(c.t, label, n) }

func (c caseSends) Announce(s *pb.Case, previous, next *pb.Label) {
	// The same value at a later time is news: a verdict between the two times may be on its way to this case.
	repeat := previous != nil && previous.Value == next.Value && previous.Time == next.Time
	if next.Publish && !repeat {
		publishLabel(c.t, next)
	}
	if resolves(s.Flag, next) {
		markReview(c.t, s.Flag, next)
	}
}

func (c caseSends) Fetch(s *pb.Case) { requestEvent(c.t, s) }
