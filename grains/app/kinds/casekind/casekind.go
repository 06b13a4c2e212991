// Package casekind has the kind that joins an event with its labels. A case keeps the event's decision, opens its
// review, and passes its labels on to the event's owner, a trainer and a tally.
package casekind

import (
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/eval"
	"github.com/granary-dev/granary/grains/app/kinds/trainerkind"
	"github.com/granary-dev/granary/grains/system/review"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Kind is the case of one event. A label names only the id of its event, so the case is where the two meet, in either
// order. Both messages may be repeated without effect, which lets a backfill send them again. [eval.Case] has the rules
// of labels; the grain adds aliases, reviews and the fetching of its event.
var Kind = grains.Kind[*pb.Case]{
	Name: app.CaseKind, Version: 6, Doc: "An event of an app with its decision and labels.",
	OneEvent: true, RarelyUsed: true,
	Streams:  []string{app.LabelStream},
	Requires: []*grains.Definition{review.Kind.MustDefine()},
	Handlers: aliasHandlers(labelOrLate),
	Earlier: []grains.Logic[*pb.Case]{
		{Version: 1, Handlers: caseHandlers(open)},
		{Version: 2, Handlers: append(caseHandlers(openOrKeep), grains.On(retractCase), grains.On(retractLabel))},
		{Version: 3, Handlers: borrowingHandlers(labelAndFetch, closeCase)},
		{Version: 4, Handlers: aliasHandlers(labelOrClaim)}, // its records have no amounts with unless
		{Version: 5, Handlers: aliasHandlers(labelOrClaim)},
	},
}

func aliasHandlers(onLabel func(*grains.Turn, *pb.Case, *pb.Label) error) grains.Handlers[*pb.Case] {
	return append(borrowingHandlers(onLabel, closeWithRemnant), grains.On(finishing(keepRemnant)),
		grains.On(linkAlias), grains.On(renewAlias), grains.On(eraseAlias))
}

func caseHandlers(open func(*grains.Turn, *pb.Case, *pb.Open, *pb.Preselection) error) grains.Handlers[*pb.Case] {
	return grains.Handlers[*pb.Case]{
		grains.OnRead(openLookups, preselect, open), grains.On(label), grains.On(closeCase), grains.On(restoreCase),
		grains.OnRead(fetchLookups, readFetched, fetched), grains.On(fetchDue), grains.On(keepCopy),
	}
}

func openLookups(key string, e *pb.Open) (lookups []grains.Lookup) {
	if e.Preselected {
		return nil
	}
	for i, l := range e.Labels {
		shared := l.Item != 0 && i > 0 && l.Label == e.Labels[i-1].Label // the items of a list share a sampler
		if !shared && !l.Fact {
			lookups = append(lookups, trainerkind.SamplerLookup(key, l.Label))
		}
	}
	return lookups
}

func preselect(r *grains.Reader, _ *pb.Case, e *pb.Open) (*pb.Preselection, error) {
	p := &pb.Preselection{}
	for _, l := range e.Labels {
		weight := l.Weight
		if !e.Preselected && !l.Fact {
			weight = eval.EvidenceOf(r.Key(), l.Item, e).Preselect(trainerkind.SamplerOf(r, l.Label), l.Probability)
		}
		p.Weights = append(p.Weights, weight)
	}
	return p, nil
}

func open(t *grains.Turn, s *pb.Case, e *pb.Open, p *pb.Preselection) error {
	if sender, _ := t.Sender(); eval.Indexed(e) && e != s.Successor {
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
	case eval.Indexed(s.Opened) && !eval.Indexed(e): // a backfill has read the record
		fill(t, s, e)
	}
	labelsOf(t, s).Expect(labels, p.Weights, rowLabels, e.Backfill)
	return nil
}

func label(t *grains.Turn, s *pb.Case, e *pb.Label) error {
	if e.Item != 0 && !hasRoomFor(s, e) {
		return grains.Reject("the list has too many labels of items that it has not shown")
	}
	labelsOf(t, s).Receive(e)
	return nil
}

// datedLabel is [labelAndFetch] from version 4 on. A label keeps the form of its first mark, so that it can take that
// back.
func datedLabel(t *grains.Turn, s *pb.Case, e *pb.Label) error {
	if e.Item == 0 { // a shown item is never stopped
		v := labelsOf(t, s).Verdict(e.Id, 0)
		v.Dated = v.Dated || v.Latest == nil
	}
	return labelAndFetch(t, s, e)
}

func wasDecided(e *pb.Open) bool {
	return e.Judgment != nil || eval.Indexed(e) && !e.Unjudged || e.Event.GetRanked() != nil
}

func hasRoomFor(s *pb.Case, label *pb.Label) bool {
	unshown := 0
	for _, v := range s.Verdicts {
		if v.Label == label.Id && v.Item == label.Item {
			return true
		} else if !v.Open {
			unshown++
		}
	}
	return unshown < eval.MaxItemLabels
}
