package eval

import (
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const (
	// MaxItemLabels is how many labels one version expects for a list. It bounds the offers of a case, and the labels that
	// it keeps for items that its list lacks, or that precede the list.
	MaxItemLabels = spec.MaxLabels * plan.MaxLimit
	// labelsPerTurn of a list's labels fit in a turn's effects, beside those offers.
	labelsPerTurn = 24
	// maxWaiting changes of each label bound the effects of the turn that applies them.
	maxWaiting = 8
)

// Case is the only implementation of a label's life: it joins one event with the values of its labels, in any order,
// and reports what they cause. The case grain drives it with a stored state. Training sets and backtests do so through
// [Facts] and [Evidence.Offers]. A driver calls Expect for the event, Receive for each value, and Finish after either.
//
// Released versions of the case kind replay through this code. A new rule must depend on a field that they never had.
type Case struct {
	*pb.Case
	// Key is as in [plan.CaseKey].
	Key     string
	Effects Effects
}

// Effects receives what the labels of a [Case] cause.
type Effects interface {
	// Mark passes a changed value, or adjustments, to the entities of an event or shown item.
	Mark(subject *pb.Open, mark *pb.Mark)
	// Train passes a [pb.Offer] or a [pb.Withdraw] to the trainer of a label.
	Train(label uint32, message proto.Message)
	// Count changes the statistics of an event's labels. cause is the value that dates the change, or nil.
	Count(event *pb.Open, change *pb.LabelCount, cause *pb.Label)
	// CountUnmatched changes the number of cases in which a label waits for its event.
	CountUnmatched(label uint32, n int64)
	// Announce reports the new latest value of a label. The previous one may be nil.
	Announce(s *pb.Case, previous, next *pb.Label)
	// Fetch asks for a later call of [Case.ApplyWaiting], once the case has its event.
	Fetch(s *pb.Case)
}

// Indexed reports whether an Open, which may be nil, has only the position of its event.
func Indexed(e *pb.Open) bool { return e.GetSeq() != 0 }

// Stopped reports whether the event's decision kept it from taking place.
func (c Case) Stopped() bool { return c.Opened.Stopped || c.Opened.Judgment.GetDecision().GetStopped() }

// Verdict returns the state of a label of the event or of a shown item. It adds a missing one.
func (c Case) Verdict(label uint32, item uint64) *pb.Verdict {
	v := c.find(label, item)
	if v == nil {
		v = &pb.Verdict{Label: label, Item: item}
		c.Verdicts = append(c.Verdicts, v)
	}
	return v
}

func (c Case) find(label uint32, item uint64) *pb.Verdict {
	for _, v := range c.Verdicts {
		if v.Label == label && v.Item == item {
			return v
		}
	}
	return nil
}

// subject returns what an open verdict is about: the event of its case, or one of the items in its list.
func (c Case) subject(v *pb.Verdict) *pb.Open {
	o := c.Opened
	if v.Item == 0 {
		return o
	}
	index := plan.ShownIndex(o.Event.Ranked.Ranking, v.Item)
	item := &pb.Open{Event: plan.Shown(o.Event, index), Time: o.Time, Arrived: o.Arrived, Owner: o.Owner}
	if !o.Event.Ranked.Ranking.Items[index].Pinned { // without its values, no trainer gets it
		item.Judgment = plan.ShownJudgment(o.Event.Ranked, index)
	}
	return item
}

// Expect lets the values of some labels take effect, including those that have preceded the event. Each label has a
// weight from [Evidence.Preselect]. A backfill may repeat a label.
func (c Case) Expect(labels []*pb.Expected, weights []float32, rowLabels []*pb.RowLabel, backfill bool) {
	if len(c.Verdicts) > 0 {
		c.matchItems(labels)
	}
	early := 0
	for i, l := range labels {
		v := c.Verdict(l.Label, l.Item)
		again := l.Since > v.Since
		v.Since = max(v.Since, l.Since)
		expectAdjustments(v, l)
		if v.Open {
			if v.Fact && !l.Fact {
				c.startLearning(v, l, weights[i])
			}
			if again { // the label was added again, and its new series are empty
				c.repeatMarks(v, l.Rebuilt)
			}
			continue
		}
		if v.Latest != nil && v.Item == 0 {
			c.Effects.CountUnmatched(v.Label, -1)
		}
		v.Open, v.Fact, v.Sampled, v.OldestSeries = true, l.Fact, false, 0
		if backfill && l.Rebuilt {
			v.OldestSeries = l.Since
		}
		if i < MaxItemLabels {
			c.offerUnlabelled(v, l, weights[i])
		}
		c.takeRowLabel(v, rowLabels, !backfill)
		if v.Latest == nil {
			continue
		}
		early++
		if early > labelsPerTurn {
			c.await(v)
		} else {
			c.Apply(v)
		}
	}
}

// matchItems counts the items' labels that have preceded their list as matched, with one effect per label.
func (c Case) matchItems(expected []*pb.Expected) {
	counts := map[uint32]int64{}
	for _, v := range c.Verdicts {
		opens := func(l *pb.Expected) bool { return l.Label == v.Label && l.Item == v.Item }
		if v.Item != 0 && !v.Open && slices.ContainsFunc(expected, opens) {
			counts[v.Label]++
		}
	}
	for _, label := range slices.Sorted(maps.Keys(counts)) {
		c.Effects.CountUnmatched(label, -counts[label])
	}
}

// takeRowLabel takes the false value that an imported row's own record holds. Its owner may have counted it.
func (c Case) takeRowLabel(v *pb.Verdict, given []*pb.RowLabel, counted bool) {
	i := slices.IndexFunc(given, func(l *pb.RowLabel) bool { return l.Id == v.Label })
	if i < 0 {
		return
	}
	label := plan.LabelOfRow(given[i], v.Label, c.Opened.Arrived)
	c.noteReceived(v, label)
	if plan.Replaces(label, v.Latest) {
		v.Latest = label
	}
	if counted {
		v.CountedFalse, v.Applied = true, new(false)
	}
}

// Receive takes a value of a label. A repeat has no effect.
func (c Case) Receive(l *pb.Label) {
	v := c.Verdict(l.Id, l.Item)
	if !v.Open && v.Latest == nil && c.Retracted == 0 {
		c.Effects.CountUnmatched(v.Label, 1)
	}
	c.noteReceived(v, l)
	if plan.Replaces(l, v.Latest) {
		c.Effects.Announce(c.Case, v.Latest, l)
		v.Latest = l
		c.Apply(v)
	}
	c.countAmount(v)
}

// Apply passes the latest value of a label on to the statistics, the entities and the trainer, unless they have it.
func (c Case) Apply(v *pb.Verdict) {
	if !v.Open || v.Latest == nil || v.Applied != nil && *v.Applied == v.Latest.Value && len(v.Waiting) == 0 {
		return
	}
	if Indexed(c.Opened) || len(v.Waiting) > 0 {
		c.await(v)
		return
	}
	c.countLabel(v, v.Latest)
	was := v.GetApplied()
	fact, marks := markOf(v.Applied, v.Latest, c.Stopped())
	v.Applied = new(v.Latest.Value)
	if marks {
		c.sendMark(v, fact.Stopped)
	}
	c.offerLabelled(v, was)
}

// await queues each change of a label, because past reads and training sets see when it had which value.
func (c Case) await(v *pb.Verdict) {
	if n := len(v.Waiting); n == 0 || v.Waiting[n-1].Value != v.Latest.Value {
		v.Waiting = append(v.Waiting[max(0, n-maxWaiting+1):], v.Latest)
	}
	c.Effects.Fetch(c.Case)
}

// ApplyWaiting applies the values that have waited for the event. A list with many labels needs several calls.
func (c Case) ApplyWaiting() (done bool) {
	applied := 0
	for _, v := range c.Verdicts {
		latest, waiting := v.Latest, v.Waiting
		applied += len(waiting)
		if applied > labelsPerTurn && c.Opened.Event.GetRanked() != nil {
			return false
		}
		v.Waiting = nil
		c.applyEach(v, waiting)
		v.Latest = latest
	}
	return true
}

func (c Case) applyEach(v *pb.Verdict, changes []*pb.Label) {
	for _, change := range changes {
		v.Latest = change
		c.Apply(v)
	}
}

// Finish sends the difference between what the case has sent so far and what all its values now amount to. It needs the
// event.
func (c Case) Finish() {
	c.reviseMarks()
	for _, v := range c.Verdicts {
		if len(v.Received) > 0 && len(v.Waiting) == 0 {
			c.countAmount(v)
		}
		c.adjust(v)
	}
}

// HasMarked reports whether a label counts in features. Only the event can take that back.
func (c Case) HasMarked() bool {
	return slices.ContainsFunc(c.Verdicts, func(v *pb.Verdict) bool {
		return len(c.sentMarks(v)) > 0 || v.Adjusted != nil || v.Voiding.GetAdjusted() != nil
	})
}
