package retract

import (
	"context"
	"maps"
	"slices"

	"github.com/granary-dev/granary/apps/stored/eventlog"
)

func isLine(e *ownedEvent) bool { return e.Line != nil }

// withLines returns some events, each followed by its lines.
func withLines(events []*ownedEvent) (all []*ownedEvent) {
	for _, e := range events {
		all = append(append(all, e), e.lines...)
	}
	return all
}

// addLines finds the lines of some settled events. It includes retracted parents, so that a repeat finishes the work.
func (r *retractor) addLines(ctx context.Context, events []*ownedEvent) error {
	byOwner := map[string][]*ownedEvent{}
	for _, e := range events {
		if e.LineCount > 0 && e.rowLabel == nil {
			byOwner[e.Owner] = append(byOwner[e.Owner], e)
		}
	}
	if len(byOwner) == 0 {
		return nil
	}
	err := r.Barrier.AwaitLabels(ctx, r.name) // the wait for the parents covers only the way to the lines' turns
	if err != nil {
		return unfinished(err)
	}
	for _, owner := range slices.Sorted(maps.Keys(byOwner)) {
		err = r.readLines(ctx, owner, byOwner[owner])
		if err != nil {
			return err
		}
	}
	return r.addRechecks(ctx, withLines(events))
}

// readLines reads an owner's history from the first of some parents to their last line.
func (r *retractor) readLines(ctx context.Context, owner string, parents []*ownedEvent) error {
	waiting := map[uint64]*ownedEvent{} // by the seq of the turn that has sent the lines
	for _, e := range parents {
		waiting[slices.Max(append([]uint64{e.Seq}, e.Rechecks...))] = e
	}
	first := slices.Min(slices.Collect(maps.Keys(waiting)))
	for e, err := range (eventlog.Join{}).Owned(ctx, r.Grains, owner, first) {
		if err != nil {
			return err
		}
		parent := waiting[e.Line.GetSeq()]
		if parent == nil || parent.Arrived != e.Line.Arrived {
			continue
		}
		parent.lines = append(parent.lines, &ownedEvent{Event: *e})
		if len(parent.lines) == parent.LineCount {
			delete(waiting, e.Line.Seq)
		}
		if len(waiting) == 0 {
			break
		}
	}
	return nil
}
