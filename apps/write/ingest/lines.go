package ingest

import (
	"context"
	"maps"
	"slices"

	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/kinds/entitykind"
	"github.com/granary-dev/granary/grains/app/plan"
)

// decides reports whether the batch's events or their lines are decided.
func (b *Batch) decides() bool {
	decided := func(line *plan.Event) bool { return line.Decider != nil }
	return b.routed.Decider != nil || slices.ContainsFunc(b.loaded.LinesOf(b.routed.Name), decided)
}

// lineRoute has the grains through which some lines pass.
type lineRoute struct {
	owners, visitors, cases map[string]bool
	// hops is the largest [entitykind.LineHops].
	hops        int
	givesLabels bool
}

func (b *Batch) lineRouteOf(indexes []int) lineRoute {
	r := lineRoute{owners: map[string]bool{}, visitors: map[string]bool{}, cases: map[string]bool{}}
	for _, i := range indexes {
		lines := b.stored(i).Lines()
		r.hops = max(r.hops, entitykind.LineHops(len(lines)))
		for _, line := range lines {
			r.owners[b.events[i].Key] = true
			r.add(b.app, &line)
		}
	}
	return r
}

func (r *lineRoute) add(name string, line *plan.Stored) {
	_, visitors := line.Keys()
	for _, key := range visitors {
		r.visitors[key] = true
	}
	id, expected, given := line.Labels(0)
	if id != "" && len(expected) > 0 && line.Event != nil {
		r.cases[plan.CaseKey(name, line.Event.Name, id)] = true
	}
	for _, label := range given {
		r.cases[label.Key], r.givesLabels = true, true
	}
}

// followLines is [Batch.follow] for the lines of some events, whose own sends have arrived.
func (b *Batch) followLines(ctx context.Context, indexes []int) (marked bool, err error) {
	if b.loaded.LinesOf(b.routed.Name) == nil {
		return false, nil
	}
	s, route := b.service, b.lineRouteOf(indexes)
	owners := slices.Sorted(maps.Keys(route.owners))
	for hop := 0; err == nil && hop < route.hops; hop++ {
		err = s.Barrier.AwaitOwners(ctx, nil, nil, owners) // a line may be provisional
	}
	if err == nil {
		err = s.Barrier.AwaitGrains(ctx, app.EntityKind, slices.Sorted(maps.Keys(route.visitors)), nil)
	}
	marked = route.givesLabels
	if err == nil && !marked {
		marked, err = s.anyLabelled(ctx, slices.Sorted(maps.Keys(route.cases)))
	}
	var markedOwners []string
	if err == nil && marked {
		markedOwners, err = b.awaitMarks(ctx, route.cases)
	}
	if err != nil {
		return false, err
	}
	return marked, b.awaitCombiners(ctx, nil, append(owners, markedOwners...))
}
