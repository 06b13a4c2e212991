package ingest

import (
	"context"
	"maps"
	"slices"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps/stored/eventlog"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/kinds/registrykind"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/internal/entry"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

func (b *Batch) awaitEntities(ctx context.Context, indexes []int) error {
	_, err := b.follow(ctx, indexes)
	return err
}

// follow waits while some events pass through rechecks, sends and combiners, and their labels through cases and owners.
// It needs only the shards on that way, and reports whether there were labels.
func (b *Batch) follow(ctx context.Context, indexes []int) (marked bool, _ error) {
	s := b.service
	rechecked, err := b.awaitOwners(ctx, indexes)
	if err == nil && b.loaded.Pairs(b.routed.Name) {
		err = b.awaitVisitors(ctx, indexes, rechecked)
	}
	marked = !b.skipsMarks && (b.routed.ReachesCases() || b.declared.ReachesCases())
	if err == nil && !marked && !b.skipsMarks {
		marked, err = s.anyLabelled(ctx, b.caseKeys(indexes))
	}
	var markedOwners []string
	if err == nil && marked {
		markedOwners, err = b.awaitMarks(ctx, b.reachedCases(indexes))
	} else if err == nil && b.loaded.State.HasAliases && b.routed.ReachesCases() { // a later event must find its labels
		err = b.followAliases(ctx, b.reachedCases(indexes))
	}
	if err != nil {
		return false, err
	}
	linesMarked, err := b.followLines(ctx, indexes)
	if err != nil {
		return false, err
	}
	return marked || linesMarked, b.awaitCombiners(ctx, indexes, markedOwners)
}

// awaitOwners waits for the sends of the owners. It reports whether a Recheck may have made some of them.
func (b *Batch) awaitOwners(ctx context.Context, indexes []int) (rechecked bool, _ error) {
	var owners, provisional []string
	var results []actors.Result
	for _, i := range indexes {
		r, owner := b.results[i], b.events[i].Key
		stored, _, err := eventlog.DecodeReply(r.Reply)
		if err != nil {
			return false, err
		}
		owners = append(owners, owner)
		results = append(results, r)
		if stored.Provisional {
			provisional = append(provisional, owner)
		}
	}
	return len(provisional) > 0, b.service.Barrier.AwaitOwners(ctx, owners, results, provisional)
}

func (b *Batch) stored(i int) *plan.Stored {
	return new(b.loaded.Read(b.events[i].Message.(*pb.Event), 0))
}

// awaitVisitors returns once the items have the pairs of some events.
func (b *Batch) awaitVisitors(ctx context.Context, indexes []int, rechecked bool) error {
	visitors, causes := map[string]bool{}, map[entry.Position]bool{}
	for _, i := range indexes {
		causes[b.results[i].Position] = true
		_, keys := b.stored(i).Keys()
		for _, key := range keys {
			if key != b.events[i].Key { // an owner has sent its pairs with the event
				visitors[key] = true
			}
		}
	}
	return b.service.Barrier.AwaitGrains(ctx, app.EntityKind, slices.Sorted(maps.Keys(visitors)),
		func(r *entry.Record, _ *entry.Effect) bool { return rechecked || causes[r.Cause] })
}

// caseKeys returns the cases that a label may have reached before some events did.
func (b *Batch) caseKeys(indexes []int) (keys []string) {
	for _, i := range indexes {
		if e := &b.events[i]; len(b.routed.Labels)+len(b.declared.Labels) > 0 && e.Source == b.source {
			keys = append(keys, plan.CaseKey(b.app, b.routed.Name, e.ID))
		}
	}
	return keys
}

// reachedCases returns the cases of some events, and those to which they give labels.
func (b *Batch) reachedCases(indexes []int) map[string]bool {
	keys := map[string]bool{}
	for _, key := range b.caseKeys(indexes) {
		keys[key] = true
	}
	for _, i := range indexes {
		_, _, given := b.stored(i).Labels(0)
		for _, label := range given {
			keys[label.Key] = true
		}
	}
	return keys
}

// awaitMarks follows the marks that cases have sent to their owners, and on to the entities. It returns those owners.
func (b *Batch) awaitMarks(ctx context.Context, cases map[string]bool) (owners []string, _ error) {
	err := b.followAliases(ctx, cases)
	if err != nil {
		return nil, err
	}
	s, keys := b.service, slices.Sorted(maps.Keys(cases))
	if err := s.Barrier.AwaitFetches(ctx, b.app, s.Grains.ShardsOf(app.CaseKind, keys), cases); err != nil {
		return nil, err
	}
	if err := s.Barrier.AwaitGrains(ctx, app.CaseKind, keys, nil); err != nil {
		return nil, err
	}
	owners, err = s.ownersOf(ctx, keys)
	if err != nil {
		return nil, err
	}
	shards := s.Grains.ShardsOf(app.EntityKind, owners)
	err = s.Barrier.AwaitProvisional(ctx, b.app, shards, func(owner string, e *pb.Event) bool {
		return e.GetMark() != nil && slices.Contains(owners, owner)
	})
	if err != nil {
		return nil, err
	}
	return owners, s.Barrier.AwaitGrains(ctx, app.EntityKind, owners, func(r *entry.Record, _ *entry.Effect) bool {
		return r.Event == app.RecheckType || r.Sender.Kind == app.CaseKind && cases[string(r.Sender.Key)]
	})
}

// awaitCombiners flushes the combiners that may have samples of some events, or of the marks of some owners.
func (b *Batch) awaitCombiners(ctx context.Context, indexes []int, markedOwners []string) error {
	s := b.service
	a, err := s.Apps.Read(ctx, b.app)
	if err != nil || !registrykind.MayCombine(a.State, s.Apps.Now()) {
		return err
	}
	hot, combiners := map[string]bool{}, map[string]bool{}
	for _, owner := range markedOwners {
		combiners[app.CombinerKey(owner)] = true
	}
	for _, i := range indexes {
		keys, _ := b.stored(i).Keys()
		for _, key := range keys {
			if registrykind.MayBeHot(a.State, key) {
				hot[key] = true
				combiners[app.CombinerKey(b.events[i].Key)] = true
			}
		}
	}
	keys := slices.Sorted(maps.Keys(combiners))
	flushed := make([]string, len(keys))
	for i, key := range keys {
		flushed[i] = app.CombinerKind + "/" + key
	}
	if _, err := s.Grains.CommitToAll(ctx, &pb.Flush{}, flushed...); err != nil {
		return err
	}
	return s.Barrier.AwaitGrains(ctx, app.CombinerKind, keys, func(_ *entry.Record, e *entry.Effect) bool {
		return len(markedOwners) > 0 || hot[string(e.Key)]
	})
}
