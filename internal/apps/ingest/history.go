package ingest

import (
	"cmp"
	"context"
	"slices"

	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/apps/capability"
	"github.com/granary-dev/granary/internal/apps/registry"
	"github.com/granary-dev/granary/internal/cluster/shardcall"
	"github.com/granary-dev/granary/internal/kinds/app"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// historyBatch has events of the past, which are never stopped and do not look ahead.
//
// Plain waves cost a round of commits for each event of a shared key. History avoids that by prefetching: each shared
// key evaluates its events in order on a copy of its state, and the values travel with the events to their owners.
type historyBatch struct {
	orderedBatch
	// unscheduled has the indexes of the events that are in no wave yet.
	unscheduled []int
}

func (b *historyBatch) Start(ctx context.Context, router routing.Router, bulk bool) {
	if !b.needsOrder() {
		b.Batch.Start(ctx, router, bulk)
		return
	}
	b.connect(ctx, router, bulk)
	if b.err == nil {
		b.unscheduled = b.indexes()
		b.startNext(ctx)
	}
}

func (b *historyBatch) Wait(ctx context.Context) (*appv1.SendEventsResponse, error) {
	for len(b.waves)+len(b.unscheduled) > 0 {
		if err := b.finishWave(ctx, b.awaitModels); err != nil {
			return nil, err
		}
		b.detachPrefetched(b.running)
		b.startNext(ctx)
	}
	return b.respond(ctx, b.awaitModels)
}

func (b *historyBatch) startNext(ctx context.Context) {
	if len(b.waves) == 0 {
		b.waves = b.schedule(ctx)
	}
	b.startWave(ctx)
}

// awaitModels waits for the entities of some events, and for the first trainings that their labels have started.
func (b *historyBatch) awaitModels(ctx context.Context, indexes []int) error {
	marked, err := b.follow(ctx, indexes)
	if err != nil || !marked {
		return err
	}
	return b.service.awaitFirstModels(ctx, b.app)
}

// schedule takes some of the unscheduled events, and returns their waves. The entities must have all earlier waves.
func (b *historyBatch) schedule(ctx context.Context) [][]int {
	if b.mayPrefetch() {
		if waves := b.schedulePrefetched(ctx); waves != nil {
			return waves
		}
	}
	return b.schedulePlain(ctx, b.unscheduled)
}

// schedulePlain takes the first of the unscheduled events.
func (b *historyBatch) schedulePlain(ctx context.Context, indexes []int) [][]int {
	var options waves
	if b.can(capability.Prefetch) && len(b.routed.Labels) > 0 && len(indexes) > 1 {
		ctx = shardcall.WithDeadline(ctx, b.service.Grains.Clock.Now().Add(grains.MaxLookupTimeout))
		_, labelled, err := b.precheck(ctx, indexes)
		options.labelled = labelled || err != nil
	}
	b.unscheduled = b.unscheduled[len(indexes):]
	return b.inWaves(indexes, options)
}

// mayPrefetch requires events in time order, and a version that all owners know.
func (b *historyBatch) mayPrefetch() bool {
	if !b.can(capability.Prefetch) || b.routed.ReachesOtherKeys() || b.loaded.Pending != nil {
		return false
	}
	state := b.loaded.State
	replaced := b.loaded.Active.Number > 1 || state.Deletions > 0
	if replaced && b.service.Apps.Now().UnixMicro()-state.Revised < app.Fence.Microseconds() {
		return false
	}
	return b.events[b.unscheduled[0]].Time != 0 && slices.IsSortedFunc(b.unscheduled, b.byTime)
}

func (b *Batch) byTime(i, j int) int { return cmp.Compare(b.events[i].Time, b.events[j].Time) }

// schedulePrefetched returns nil if the events need plain waves. Those also handle every failure, such as an older
// node or an unavailable shard.
func (b *historyBatch) schedulePrefetched(ctx context.Context) [][]int {
	indexes := b.unscheduled[:min(len(b.unscheduled), registry.MaxEvents)]
	shared := b.sharedKeys(indexes)
	prefetched := b.inWaves(indexes, waves{prefetched: shared})
	if len(b.inWaves(indexes, waves{})) <= len(prefetched) {
		return b.schedulePlain(ctx, indexes)
	}
	ctx = shardcall.WithDeadline(ctx, b.service.Grains.Clock.Now().Add(grains.MaxLookupTimeout))
	p := b.newPrefetch(indexes, shared)
	if err := p.run(ctx); err != nil {
		return nil
	}
	// An earlier attempt may still be committing. An id that is unknown after the prefetch was in no state during it.
	known, labelled, err := b.precheck(ctx, indexes)
	switch {
	case err != nil, labelled:
		return nil
	case len(known) > 0: // the others are prefetched again, once the entities have these
		b.unscheduled = slices.DeleteFunc(b.unscheduled, func(i int) bool { return slices.Contains(known, i) })
		return [][]int{known}
	}
	p.attach()
	b.unscheduled = b.unscheduled[len(indexes):]
	return prefetched
}

// sharedKeys returns the keys that get an event of another owner, unless their samples depend on its decision.
func (b *historyBatch) sharedKeys(indexes []int) map[string]bool {
	shared := map[string]bool{}
	for _, t := range b.routed.Targets {
		if t.CountsDecisions() {
			continue
		}
		for _, i := range indexes {
			if key := t.GrainKey(b.rows[i]); key != "" && key != b.events[i].Key {
				shared[key] = true
			}
		}
	}
	return shared
}
