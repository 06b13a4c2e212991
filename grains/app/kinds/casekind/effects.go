package casekind

import (
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/eval"
	"github.com/granary-dev/granary/grains/app/kinds/tallykind"
	"github.com/granary-dev/granary/grains/app/kinds/trainerkind"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/tally"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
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
	c.t.Send(app.EntityGrain(subject.Owner), plan.Marked(subject.Event, mark))
}

func (c caseSends) Train(label uint32, message proto.Message) {
	c.t.Send(app.LearnerKind+"/"+trainerkind.LabelKey(c.t.Key(), label), message)
}

func (c caseSends) Count(event *pb.Open, change *pb.LabelCount, cause *pb.Label) {
	if event.Event.Ranked != nil {
		count := tallykind.ListCount(event.Event)
		count.Labels = []*pb.LabelCount{change}
		tallykind.SendListCount(c.t, count)
		return
	}
	count := tallykind.CountOf(event.Event.Type, event.Time, event.Judgment.Decision)
	count.Change = change
	if cause != nil && !cause.Untimed {
		count.LabelDay = cause.Time / tally.DayMicros
	}
	c.t.Send(app.TallyGrainOf(c.t.Grain()), count)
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

func publishLabel(t *grains.Turn, l *pb.Label) {
	key := strings.SplitN(t.Key(), "/", 3)
	t.Publish(app.LabelStream, &appv1.Labelled{App: key[0], Event: key[1], Id: key[2], Label: l.Name, Value: &l.Value,
		Time: timestamppb.New(time.UnixMicro(l.Time))})
}

// countMismatch takes the turn of a case.
func countMismatch(t *grains.Turn, label uint32, n int64) {
	_, event, _ := plan.SplitKey(t.Key())
	t.Send(app.TallyGrainOf(t.Grain()), &pb.Mismatch{Event: event, Label: label, Count: n})
}
