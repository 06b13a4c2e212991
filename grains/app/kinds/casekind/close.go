package casekind

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/eval"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/internal/entry"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

func isClosedBy(s *pb.Case, e *pb.Close) bool {
	return s.Opened != nil && app.KeyHash(s.Opened.Owner) == e.Owner && s.Opened.Arrived <= e.Through
}

func closeCase(t *grains.Turn, s *pb.Case, e *pb.Close) error {
	removeReview(t, e.Review)
	if s.Opened == nil && len(s.Verdicts) == 0 || isClosedBy(s, e) {
		if own := s.Flag.GetReview(); own != e.Review {
			removeReview(t, own)
		}
		eraseAliases(t, s)
		t.Delete()
	} else if s.Opened != nil && app.KeyHash(s.Opened.Owner) != e.Owner {
		// The history has the deleted owner's event with the same id, and only a deletion erases history.
		s.Successor, s.SuccessorFlag = nil, nil
		t.Send(app.EntityGrain(s.Opened.Owner), s)
		passOnAliases(t, s)
		t.Delete()
	}
	return nil
}

// restoreCase also applies the labels that have arrived since the case was deleted.
func restoreCase(t *grains.Turn, s, e *pb.Case) error {
	if s.Opened != nil {
		return grains.Reject("another event has taken the id")
	}
	later := s.Verdicts
	s.Opened, s.Verdicts, s.Repeats, s.Flag, s.Retracted = e.Opened, e.Verdicts, e.Repeats, e.Flag, e.Retracted
	if eval.Indexed(s.Opened) { // the deletion has ended its fetch
		for _, v := range s.Verdicts {
			labelsOf(t, s).Apply(v)
		}
	} else {
		applyWaiting(t, s)
	}
	for _, v := range later {
		countMismatch(t, v.Label, -1)
		for _, l := range eval.Received(v) {
			if err := label(t, s, l); err != nil {
				return err
			}
		}
	}
	return nil
}

var openType = string(proto.MessageName(&pb.Open{}))

// CasesOf returns the keys of the cases that may hold the event in a record of its owner.
func CasesOf(p *plan.App, r *entry.Record) (keys []string, _ error) {
	if r.Type != entry.Input {
		return nil, nil
	} else if r.Sender.Kind == app.CaseKind { // the mark may have outlived the event's own record
		return []string{string(r.Sender.Key)}, nil
	}
	for _, e := range r.Effects {
		if e.Kind == app.CaseKind && e.Event == openType {
			keys = append(keys, string(e.Key))
		}
	}
	if r.Event != app.EventType {
		return keys, nil
	}
	e := &pb.Event{}
	err := e.UnmarshalVTUnsafe(r.Payload)
	// A backfill opens a case without a trace in the owner's history, and its label may have been removed since.
	for _, declared := range []*plan.Event{p.Active.Event(e.Type), p.Pending.Event(e.Type)} {
		if declared == nil {
			continue
		}
		id := declared.ID(declared.Read(e.Json))
		if key := plan.CaseKey(p.Active.Spec.App, e.Type, id); id != "" && plan.ValidID(id) && !slices.Contains(keys, key) {
			keys = append(keys, key)
		}
	}
	return keys, err
}

// OwnsCases reports whether the keys of an entity may own events that have cases.
func OwnsCases(s *pb.App, entity string) bool {
	for _, v := range []*pb.Version{s.Active, s.Pending} {
		isItsRole := func(role string) bool { return spec.EntityOf(v.Spec, role).GetName() == entity }
		for _, o := range v.GetOwners() {
			if s.HasCases && slices.ContainsFunc(o.Entities, isItsRole) {
				return true
			}
		}
	}
	return false
}
