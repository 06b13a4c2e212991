package ingest

import (
	"context"
	"maps"
	"slices"

	"github.com/granary-dev/granary/apps/stored/entities"
	"github.com/granary-dev/granary/apps/stored/eventlog"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/plan"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// labelUse is the cases that a step and its lines reach.
type labelUse struct {
	opens []openedCase
	gives []string
	// claims are those of the aliases in gives.
	claims []*pb.Labelling
}

// openedCase has the keys whose features the labels of a case change.
type openedCase struct {
	key    string
	marked []string
}

func (s *step) labelUse() (use labelUse) {
	b := s.batch
	events := s.lines()
	if b.routed.ReachesCases() {
		events = append(events, *b.stored(s.index))
	} else {
		use.open(b.app, b.routed, s.row)
	}
	for _, e := range events {
		use.open(b.app, e.Event, e.Row)
		_, _, given := e.Labels(0)
		for _, l := range given {
			use.gives = append(use.gives, l.Key)
			if plan.IsClaim(l.Label) {
				use.claims = append(use.claims, l)
			}
		}
	}
	return use
}

func (u *labelUse) open(name string, e *plan.Event, row plan.Row) {
	if e != nil && len(e.Labels) > 0 && e.ID(row) != "" {
		u.opens = append(u.opens, openedCase{plan.CaseKey(name, e.Name, e.ID(row)), e.MarkedKeys(row)})
	}
}

// caseView is what is known of the cases of a segment.
type caseView struct {
	// given has those that the segment labels, and waiting those with a label.
	given, waiting map[string]bool
	// marked is as in [openedCase]. unknown has the cases whose event could not be read.
	marked  map[string][]string
	unknown map[string]bool
}

// addLabels adds the accesses of the labels that the segment's events give, or that wait for them.
func (s *schedule) addLabels(ctx context.Context) error {
	if s.origin == fromCall {
		return nil
	}
	v := caseView{map[string]bool{}, map[string]bool{}, map[string][]string{}, map[string]bool{}}
	readsLabels, readsPairs := s.loaded.Active.DecisionsRead()
	uses := make([]labelUse, len(s.segment))
	for i, e := range s.segment {
		uses[i] = e.labelUse()
		if s.origin == fromHistory {
			uses[i].gives = nil
		} else {
			e.anywhere = readsPairs && s.loaded.Pairs(e.batch.routed.Name)
		}
		for _, key := range uses[i].gives {
			v.given[key] = true
		}
	}
	err := s.addAliased(ctx, uses, v)
	if err == nil && readsLabels {
		err = s.readCases(ctx, uses, v)
	}
	if err != nil {
		return err
	}
	for i, e := range s.segment {
		v.addAccesses(e, uses[i], readsLabels)
	}
	return nil
}

func (v caseView) addAccesses(e *step, use labelUse, withMarks bool) {
	reach := func(key string) {
		if v.given[key] {
			e.accesses = append(e.accesses, &access{step: e, key: app.CaseGrain(key), serial: true})
		}
		if !withMarks || !v.waiting[key] {
			return
		}
		e.anywhere = e.anywhere || v.unknown[key]
		for _, marked := range v.marked[key] {
			e.accesses = append(e.accesses, &access{step: e, key: marked, at: e.time(), write: writesMark})
		}
	}
	for _, c := range use.opens {
		if v.given[c.key] || v.waiting[c.key] {
			v.marked[c.key] = append(v.marked[c.key], c.marked...)
			reach(c.key)
		}
	}
	for _, key := range use.gives {
		v.waiting[key] = true
		reach(key)
	}
}

// readCases assumes the worst of the cases that it cannot read.
func (s *schedule) readCases(ctx context.Context, uses []labelUse, v caseView) error {
	requests := prechecks{}
	for _, use := range uses {
		for _, c := range use.opens {
			req := requests.of(s.service, app.CaseKind, c.key)
			req.Cases = append(req.Cases, c.key)
		}
		for _, key := range use.gives {
			req := requests.of(s.service, app.CaseKind, key)
			req.LabelledCases = append(req.LabelledCases, key)
		}
	}
	responses, err := precheckMethod.OnShards(ctx, s.service.Grains.Caller, requests)
	if s.isOutage(ctx, err) {
		return err
	} else if err != nil {
		maps.Copy(v.unknown, v.given)
	}
	for _, shard := range slices.Sorted(maps.Keys(requests)) {
		res := responses[shard]
		waiting := res.GetWaiting()
		if res == nil {
			waiting = requests[shard].Cases
		}
		if s.origin == fromHistory && res != nil && !res.Labelled { // a false label marks only a stopped event
			continue
		}
		for _, key := range waiting {
			v.waiting[key] = true
		}
		for _, e := range res.GetEvents() {
			keys, ok := s.markedKeys(ctx, e)
			v.marked[e.Case], v.unknown[e.Case] = keys, !ok
		}
	}
	return nil
}

func (s *schedule) markedKeys(ctx context.Context, e *pb.LabelledEvent) (_ []string, ok bool) {
	event := e.Event
	if e.Seq != 0 {
		r, _ := entities.Record(ctx, s.service.Grains, e.Owner, e.Seq)
		if r == nil {
			return nil, false
		}
		stored, _ := eventlog.DecodeRecord(r)
		if stored == nil {
			return nil, false
		}
		event = stored.Event
	}
	declared := s.loaded.Active.Event(event.GetType())
	if declared == nil || event.Ranked != nil {
		return nil, false
	}
	return declared.MarkedKeys(declared.Read(event.Json)), true
}
