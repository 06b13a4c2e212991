package app

import (
	"slices"
	"strconv"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app/eval"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/internal/entry"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// The grain APP lists the deletions in its history, which must never expire. Turns read the grain APP/HASH of one key.
var deletions = grains.Kind[*pb.Deleted]{
	Name: DeletionsKind, Version: 2, Doc: "The hashes of an app's deleted keys.",
	Handlers: grains.Handlers[*pb.Deleted]{grains.On(stampDeletion), grains.On(keepRetractions), grains.On(noteKept)},
	Earlier:  []grains.Logic[*pb.Deleted]{{Version: 1, Handlers: grains.Handlers[*pb.Deleted]{grains.On(stampDeletion)}}},
}

func stampDeletion(t *grains.Turn, s *pb.Deleted, _ *pb.Deletion) error {
	s.Time = t.Now().UnixMicro()
	return nil
}

// keepRetractions only journals its event, for the readers of history.
func keepRetractions(*grains.Turn, *pb.Deleted, *pb.ErasedRetractions) error { return nil }

// noteKept only journals its event, for a repeated deletion.
func noteKept(*grains.Turn, *pb.Deleted, *pb.KeptEvents) error { return nil }

// DeletionRef returns the grain that knows when the entity with a grain key was last deleted.
func DeletionRef(key string) grains.Ref {
	return grains.Ref{Kind: DeletionsKind, Key: appRef(key).Key + "/" + strconv.FormatUint(KeyHash(key), 16)}
}

// DeletionMarker returns the grain that records a user's request to delete an entity or an actor.
func DeletionMarker(g grains.Ref) grains.Ref {
	if g.Kind == EntityKind {
		return DeletionRef(g.Key)
	}
	return DeletionRef(g.Key + "\x00" + g.Kind) // another version may have an entity with the actor's name
}

// PersonKey returns the key under which an app's deletions note that a grain key was erased as a person's.
func PersonKey(key string) string { return key + "\x00person" }

// markLookups names the deletions of the keys that a mark reaches.
func markLookups(key string, message, app proto.Message) (lookups []grains.Lookup) {
	p, _ := plan.Of(app.(*pb.App)) // the turn reports an error
	if p == nil {
		return nil
	}
	stored := p.Read(eventOf(message), 0)
	for _, d := range stored.Deliveries(0) {
		if d.Key != key {
			lookups = append(lookups, grains.Lookup{Grain: DeletionRef(d.Key)})
		}
	}
	for _, alias := range markAliases(&stored) {
		ref := DeletionRef(alias.Other)
		if !slices.ContainsFunc(lookups, func(l grains.Lookup) bool { return l.Grain == ref }) {
			lookups = append(lookups, grains.Lookup{Grain: ref})
		}
	}
	return lookups
}

// markAliases returns as many aliases as a turn can look up beside the mark's own keys.
func markAliases(mark *plan.Stored) []plan.Alias {
	keys, _ := mark.Keys()
	aliases := mark.Aliases()
	return aliases[:min(len(aliases), max(0, grains.MaxLookups-len(keys)))]
}

// toSameLife keeps a mark from keys that were deleted or have expired since its event, because it would bring them back
// or count in their next life. It reports false if it cannot tell yet.
func toSameLife(r *grains.Reader, p *plan.App, mark *pb.Mark, aliases []plan.Alias, all []*pb.Delivery,
) (kept []*pb.Delivery, ok bool) {
	degraded := false
	gone := plan.DeletedByAlias(aliases, func(key string) bool {
		deleted := grains.Other[*pb.Deleted](r, DeletionRef(key))
		degraded = degraded || deleted.Degraded
		return mark.Arrived <= deleted.State.GetTime()
	})
	if degraded {
		return nil, false
	}
	for _, d := range all {
		if slices.Contains(gone, d.Key) {
			continue
		}
		if d.Key != r.Key() {
			if deleted := grains.Other[*pb.Deleted](r, DeletionRef(d.Key)); deleted.Degraded {
				return nil, false
			} else if mark.Arrived <= deleted.State.Time {
				continue
			}
		}
		ttl := p.TTL(d.Key)
		if eval.Predates(mark.Arrived, r.Now().UnixMicro(), ttl) {
			d.Update.BornBefore = eval.NextLife(mark.Arrived, ttl)
		}
		// A backfill may not have created the key yet, and an event that was stopped or lacked its value may have had no
		// sample for it.
		mayCreate := p.Pending != nil || mark.Stopped && !mark.Retracted || mark.Supplied != nil
		d.Update.OnlyExisting = !mayCreate || d.Update.BornBefore != 0
		kept = append(kept, d)
	}
	return kept, true
}

// dropOrphan deletes the case that has sent a mark, because it has outlived its event.
func dropOrphan(t *grains.Turn, s *pb.Entity, mark *pb.Mark) {
	if sender, _ := t.Sender(); sender.Kind == CaseKind {
		t.Send(sender.String(), &pb.Close{Owner: KeyHash(t.Key()), Through: mark.Arrived})
	}
	if s.Born == 0 {
		t.Delete()
	}
}

func isClosedBy(s *pb.Case, e *pb.Close) bool {
	return s.Opened != nil && KeyHash(s.Opened.Owner) == e.Owner && s.Opened.Arrived <= e.Through
}

func closeCase(t *grains.Turn, s *pb.Case, e *pb.Close) error {
	removeReview(t, e.Review)
	if s.Opened == nil && len(s.Verdicts) == 0 || isClosedBy(s, e) {
		if own := s.Flag.GetReview(); own != e.Review {
			removeReview(t, own)
		}
		eraseAliases(t, s)
		t.Delete()
	} else if s.Opened != nil && KeyHash(s.Opened.Owner) != e.Owner {
		// The history has the deleted owner's event with the same id, and only a deletion erases history.
		s.Successor, s.SuccessorFlag = nil, nil
		t.Send(EntityGrain(s.Opened.Owner), s)
		passOnAliases(t, s)
		t.Delete()
	}
	return nil
}

// returnCase passes the state of a case back to it. The detour keeps the case from outliving an owner that is deleted
// at the same time: the state is either dropped here, or this record makes that deletion close the case again.
func returnCase(t *grains.Turn, s *pb.Entity, e *pb.Case) error {
	switch sender, _ := t.Sender(); {
	case sender.Kind != CaseKind:
		return grains.Reject("only a case may send this event")
	case s.Born == 0:
		t.Delete()
	case s.Born <= e.Opened.Arrived:
		t.Send(sender.String(), e)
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
	} else if r.Sender.Kind == CaseKind { // the mark may have outlived the event's own record
		return []string{string(r.Sender.Key)}, nil
	}
	for _, e := range r.Effects {
		if e.Kind == CaseKind && e.Event == openType {
			keys = append(keys, string(e.Key))
		}
	}
	if r.Event != EventType {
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
