package erase

import (
	"cmp"
	"context"
	"slices"

	"github.com/granary-dev/granary/internal/apps/entities"
	"github.com/granary-dev/granary/internal/apps/eventlog"
	"github.com/granary-dev/granary/internal/apps/registry"
	"github.com/granary-dev/granary/internal/kinds/app"
	"github.com/granary-dev/granary/internal/kinds/app/plan"
	"github.com/granary-dev/granary/internal/query/scan"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

type visitor func(entities.RecordID, *plan.Stored)

// scanEvents visits the selected events, if the active version declares them.
func (e *erasure) scanEvents(ctx context.Context, a *registry.App, selected []scan.AppEvents, visit visitor) error {
	req := eventlog.Request(e.app, app.EventType)
	req.AppEvents, req.Details = selected, false
	for event, err := range (eventlog.Join{}).Events(ctx, scan.Serial(e.Grains.Caller).Pages(ctx, req)) {
		if err != nil {
			return err
		}
		if stored := event.Read(a.App); stored.Event != nil {
			visit(event.RecordID, &stored)
		}
	}
	return nil
}

// noteRemaining records an event of some type that stays in its grain.
func (e *erasure) noteRemaining(id entities.RecordID, event string) { e.remaining[id] = event }

// countRemaining returns the remaining events by grain and type. A grain may have been deleted after it was noted.
func (e *erasure) countRemaining() (all []*appv1.RemainingEvents) {
	counts := map[[2]string]uint32{}
	for id, event := range e.remaining {
		if !e.started[id.Owner] {
			counts[[2]string{app.EntityGrain(id.Owner), event}]++
		}
	}
	for key, count := range counts {
		all = append(all, &appv1.RemainingEvents{Grain: key[0], Event: key[1], Count: count})
	}
	slices.SortFunc(all, func(a, b *appv1.RemainingEvents) int {
		return cmp.Or(cmp.Compare(a.Grain, b.Grain), cmp.Compare(a.Event, b.Event))
	})
	return all
}

// findRemainingLabels reports the events that label the erased ones, but are stored with another entity or in a shared
// grain. It has to scan, because a case does not know the retracted ones. An event of another key of the same entity
// belongs to that key.
func (e *erasure) findRemainingLabels(ctx context.Context, a *registry.App, entity *plan.Entity) error {
	if len(e.cases) == 0 {
		return nil
	}
	var selected []scan.AppEvents
	for _, event := range a.Active.LabellingEvents() {
		stored, err := e.Locate.NewLocator(ctx, a, event)
		if err != nil {
			return err
		}
		if !stored.Labelling || event.HasOtherOwner(entity.GrainName()) {
			selected = append(selected, scan.AppEvents{App: e.app, Type: event.Name})
		}
	}
	if len(selected) == 0 {
		return nil
	}
	return e.scanEvents(ctx, a, selected, func(id entities.RecordID, stored *plan.Stored) {
		_, owner, _ := plan.SplitKey(id.Owner)
		_, _, given := stored.Labels(0)
		labelsErased := slices.ContainsFunc(given, func(l *pb.Labelling) bool { return e.cases[plan.SubjectOf(l)] })
		if labelsErased && owner != entity.GrainName() {
			e.noteRemaining(id, stored.Event.Name)
		}
	})
}
