package entitykind

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/eval"
	"github.com/granary-dev/granary/grains/app/plan"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// markLookups names the deletions of the keys that a mark reaches.
func markLookups(key string, message, appState proto.Message) (lookups []grains.Lookup) {
	p, _ := plan.Of(appState.(*pb.App)) // the turn reports an error
	if p == nil {
		return nil
	}
	stored := p.Read(eventOf(message), 0)
	for _, d := range stored.Deliveries(0) {
		if d.Key != key {
			lookups = append(lookups, grains.Lookup{Grain: app.DeletionRef(d.Key)})
		}
	}
	for _, alias := range markAliases(&stored) {
		ref := app.DeletionRef(alias.Other)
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
		deleted := grains.Other[*pb.Deleted](r, app.DeletionRef(key))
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
			if deleted := grains.Other[*pb.Deleted](r, app.DeletionRef(d.Key)); deleted.Degraded {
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
	if sender, _ := t.Sender(); sender.Kind == app.CaseKind {
		t.Send(sender.String(), &pb.Close{Owner: app.KeyHash(t.Key()), Through: mark.Arrived})
	}
	if s.Born == 0 {
		t.Delete()
	}
}

// returnCase passes the state of a case back to it. The detour keeps the case from outliving an owner that is deleted
// at the same time: the state is either dropped here, or this record makes that deletion close the case again.
func returnCase(t *grains.Turn, s *pb.Entity, e *pb.Case) error {
	switch sender, _ := t.Sender(); {
	case sender.Kind != app.CaseKind:
		return grains.Reject("only a case may send this event")
	case s.Born == 0:
		t.Delete()
	case s.Born <= e.Opened.Arrived:
		t.Send(sender.String(), e)
	}
	return nil
}

// passValues sends the values of a mark from a backfill on to the event's case.
func passValues(t *grains.Turn, mark *pb.Mark) {
	if mark.GetCase() != "" {
		t.Send(app.CaseGrain(mark.Case), &pb.KeepValues{Arrived: mark.Arrived, Supplied: mark.Supplied})
	}
}
