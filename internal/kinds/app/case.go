package app

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/kinds/app/eval"
	"github.com/granary-dev/granary/internal/kinds/app/plan"
	"github.com/granary-dev/granary/internal/kinds/review"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
)

// A label names only the id of its event, so the case is where the two meet, in either order. Both messages may be
// repeated without effect, which lets a backfill send them again.
var cases = grains.Kind[*pb.Case]{
	Name: CaseKind, Version: 4, Doc: "An event of an app with its decision and labels.",
	OneEvent: true, RarelyUsed: true,
	Streams:  []string{LabelStream},
	Requires: []*grains.Definition{review.Kind.MustDefine()},
	Handlers: append(borrowingHandlers(labelOrClaim, closeWithRemnant), grains.On(finishing(keepRemnant)),
		grains.On(linkAlias), grains.On(renewAlias), grains.On(eraseAlias)),
	Earlier: []grains.Logic[*pb.Case]{
		{Version: 1, Handlers: caseHandlers(open)},
		{Version: 2, Handlers: append(caseHandlers(openOrKeep), grains.On(retractCase), grains.On(retractLabel))},
		{Version: 3, Handlers: borrowingHandlers(labelAndFetch, closeCase)},
	},
}

func caseHandlers(open func(*grains.Turn, *pb.Case, *pb.Open, *pb.Preselection) error) grains.Handlers[*pb.Case] {
	return grains.Handlers[*pb.Case]{
		grains.OnRead(openLookups, preselect, open), grains.On(label), grains.On(closeCase), grains.On(restoreCase),
		grains.OnRead(fetchLookups, readFetched, fetched), grains.On(fetchDue), grains.On(keepCopy),
	}
}

// CaseGrain returns the grain with a key from [plan.CaseKey].
func CaseGrain(key string) string { return CaseKind + "/" + key }

func labelKey(key string, label uint32) string { return plan.LabelKey(appRef(key).Key, label) }

func samplerLookup(key string, label uint32) grains.Lookup {
	return grains.Lookup{Grain: modelRef(labelKey(key, label)), MaxAge: MaxAge, IgnoreEventTime: true}
}

func samplerOf(r *grains.Reader, label uint32) *fraudv1.Sampler {
	return grains.Other[*pb.Models](r, modelRef(labelKey(r.Key(), label))).State.Sampler
}

func openLookups(key string, e *pb.Open) (lookups []grains.Lookup) {
	if e.Preselected {
		return nil
	}
	for i, l := range e.Labels {
		shared := l.Item != 0 && i > 0 && l.Label == e.Labels[i-1].Label // the items of a list share a sampler
		if !shared && !l.Fact {
			lookups = append(lookups, samplerLookup(key, l.Label))
		}
	}
	return lookups
}

func preselect(r *grains.Reader, _ *pb.Case, e *pb.Open) (*pb.Preselection, error) {
	p := &pb.Preselection{}
	for _, l := range e.Labels {
		weight := l.Weight
		if !e.Preselected && !l.Fact {
			weight = evidenceOf(exampleKey(r.Key(), l.Item), e).Preselect(samplerOf(r, l.Label), l.Probability)
		}
		p.Weights = append(p.Weights, weight)
	}
	return p, nil
}

func evidenceOf(key string, e *pb.Open) Evidence {
	return Evidence{Key: key, Time: e.Time, Decision: e.Judgment.GetDecision(), Values: e.Judgment.GetValues()}
}

func verdictOf(s *pb.Case, label uint32, item uint64) *pb.Verdict {
	i := slices.IndexFunc(s.Verdicts, func(v *pb.Verdict) bool { return v.Label == label && v.Item == item })
	if i < 0 {
		i, s.Verdicts = len(s.Verdicts), append(s.Verdicts, &pb.Verdict{Label: label, Item: item})
	}
	return s.Verdicts[i]
}

func open(t *grains.Turn, s *pb.Case, e *pb.Open, p *pb.Preselection) error {
	if sender, _ := t.Sender(); Indexed(e) && e != s.Successor {
		e.Owner = sender.Key
	}
	if s.Retracted != 0 {
		if isEvent(s.Opened, e.Owner, e.Arrived) {
			return nil
		}
		vacate(t, s)
	}
	if e.Flag != nil {
		openReview(t, s, e)
	}
	labels, rowLabels := e.Labels, e.RowLabels
	switch {
	case s.Opened == nil:
		s.Opened, e.Labels, e.RowLabels = e, nil, nil
		meetAliases(t, s)
	case s.Opened.Owner != e.Owner || s.Opened.Arrived != e.Arrived:
		if !e.Backfill && (wasDecided(e) || !wasDecided(s.Opened)) {
			s.Repeats++
			countMismatch(t, 0, 1)
		}
		return nil
	case Indexed(s.Opened) && !Indexed(e): // a backfill has read the record
		fill(t, s, e)
	}
	if len(s.Verdicts) > 0 {
		matchItems(t, s, labels)
	}
	early := 0
	for i, l := range labels {
		v := verdictOf(s, l.Label, l.Item)
		again := l.Since > v.Since
		v.Since, v.Adjusts = max(v.Since, l.Since), v.Adjusts || l.Adjusts
		if v.Open {
			if v.Fact && !l.Fact {
				startLearning(t, s, v, l, p.Weights[i])
			}
			// The label was added again, and its new series are empty.
			if again {
				repeatMarks(t, s, v, l.Rebuilt)
			}
			continue
		} else if v.Latest != nil && v.Item == 0 {
			countMismatch(t, v.Label, -1)
		}
		v.Open, v.Fact, v.Sampled, v.OldestSeries = true, l.Fact, false, 0
		if e.Backfill && l.Rebuilt {
			v.OldestSeries = l.Since
		}
		if i < maxItemLabels {
			offerUnlabelled(t, s, v, l, p.Weights[i])
		}
		takeRowLabel(s, v, rowLabels, !e.Backfill)
		if v.Latest == nil {
			continue
		}
		early++
		if early > labelsPerTurn {
			awaitEvent(t, s, v)
		} else {
			applyLabel(t, s, v)
		}
	}
	return nil
}

func offerUnlabelled(t *grains.Turn, s *pb.Case, v *pb.Verdict, l *pb.Expected, weight float32) {
	v.Sampled = weight > 0 && subjectOf(s, v).Judgment != nil
	expectUnless(v, l, weight)
	if v.Sampled {
		evidence := evidenceOf(exampleKey(t.Key(), v.Item), subjectOf(s, v))
		offer(t, v, evidence.Unlabelled(l.Probability, weight))
	}
}

// startLearning gives the new trainer of a label what it would have got so far.
func startLearning(t *grains.Turn, s *pb.Case, v *pb.Verdict, l *pb.Expected, weight float32) {
	v.Fact = false
	offerUnlabelled(t, s, v, l, weight)
	if v.Applied != nil && v.Latest != nil {
		offerLabelled(t, s, v, false)
	}
}

func label(t *grains.Turn, s *pb.Case, e *pb.Label) error {
	if e.Item != 0 && !hasRoomFor(s, e) {
		return grains.Reject("the list has too many labels of items that it has not shown")
	}
	v := verdictOf(s, e.Id, e.Item)
	if !v.Open && v.Latest == nil && s.Retracted == 0 {
		countMismatch(t, v.Label, 1)
	}
	noteReceived(s, v, e)
	if plan.Replaces(e, v.Latest) {
		// The same value at a later time is news: a verdict between the two times may be on its way to this case.
		repeat := v.Latest != nil && v.Latest.Value == e.Value && v.Latest.Time == e.Time
		if e.Publish && !repeat {
			publishLabel(t, e)
		}
		v.Latest = e
		if resolves(s.Flag, e) {
			markReview(t, s.Flag, e)
		}
		applyLabel(t, s, v)
	}
	countAmount(t, s, v)
	return nil
}

// applyLabel passes a new value on. The owner routes its mark to the entities, as it does with any event.
func applyLabel(t *grains.Turn, s *pb.Case, v *pb.Verdict) {
	if !v.Open || v.Latest == nil || v.Applied != nil && *v.Applied == v.Latest.Value && len(v.Waiting) == 0 {
		return
	} else if Indexed(s.Opened) || len(v.Waiting) > 0 {
		awaitEvent(t, s, v)
		return
	}
	countLabel(t, s.Opened, v, v.Latest)
	was, is := v.GetApplied(), v.Latest.Value
	fact, marks := eval.Mark(v.Applied, v.Latest, wasStopped(s))
	v.Applied = &is
	if marks {
		sendMark(t, s, v, fact.Stopped)
	}
	offerLabelled(t, s, v, was)
}

// offerLabelled takes whether the previous value was true.
func offerLabelled(t *grains.Turn, s *pb.Case, v *pb.Verdict, was bool) {
	withhold(t, s, v, false) // the example must precede its label
	opened := subjectOf(s, v)
	evidence := evidenceOf(exampleKey(t.Key(), v.Item), opened)
	if opened.Judgment != nil && !v.Fact && evidence.Reports(v.Latest, v.Sampled, was) {
		labelled := evidence.Labelled(v.Latest)
		labelled.Imported = v.Latest.Imported && v.Latest.Origin != 0 // older records replay without the field
		offer(t, v, labelled)
	}
}

func wasDecided(e *pb.Open) bool {
	return e.Judgment != nil || Indexed(e) && !e.Unjudged || e.Event.GetRanked() != nil
}

func wasStopped(s *pb.Case) bool {
	return s.Opened.Stopped || s.Opened.Judgment.GetDecision().GetStopped()
}

// sendMark takes [plan.Fact.Stopped].
func sendMark(t *grains.Turn, s *pb.Case, v *pb.Verdict, stopped bool) {
	mark := newMark(s, v, stopped)
	noteMark(v, mark)
	routeMark(t, s, v, mark)
}

// repeatMarks sends the value of a label to its new series. In a rebuild, no older series may take any of the marks.
func repeatMarks(t *grains.Turn, s *pb.Case, v *pb.Verdict, rebuilt bool) {
	if v.GetApplied() || v.Applied != nil && wasStopped(s) {
		noteMark(v, newMark(s, v, wasStopped(s)))
		mark := newMark(s, v, wasStopped(s))
		mark.Label.Refill = rebuilt
		routeMark(t, s, v, mark)
	}
	if rebuilt && v.Item == 0 && isRevisable(s, v) {
		revise(t, s, v, true)
	}
}

func newMark(s *pb.Case, v *pb.Verdict, stopped bool) *pb.Mark {
	label := proto.CloneOf(v.Latest)
	label.Since = v.Since
	return &pb.Mark{Label: label, Arrived: s.Opened.Arrived, Stopped: stopped, Dated: stopped && v.Dated}
}

func routeMark(t *grains.Turn, s *pb.Case, v *pb.Verdict, mark *pb.Mark) {
	opened := subjectOf(s, v)
	mark.Label.OldestSeries = v.OldestSeries
	t.Send(EntityGrain(opened.Owner), plan.Marked(opened.Event, mark))
}

func offer(t *grains.Turn, v *pb.Verdict, e *pb.Offer) {
	t.Send(LearnerKind+"/"+labelKey(t.Key(), v.Label), e)
}
