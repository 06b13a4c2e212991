package ingest

import (
	"cmp"
	"context"
	"slices"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/apps/capability"
	"github.com/granary-dev/granary/internal/apps/registry"
	"github.com/granary-dev/granary/internal/cluster/shardcall"
	"github.com/granary-dev/granary/internal/kinds/app"
)

// schedule takes some of the unscheduled events, and returns their waves. The entities must have all earlier waves.
//
// Plain waves cost a round of commits for each event of a shared key. History avoids that by prefetching: each shared
// key evaluates its events in order on a copy of its state, and the values travel with the events to their owners.
func (b *Batch) schedule(ctx context.Context) [][]int {
	if b.mayPrefetch() {
		if waves := b.schedulePrefetched(ctx); waves != nil {
			return waves
		}
	}
	return b.schedulePlain(ctx, b.unscheduled)
}

// schedulePlain takes the first of the unscheduled events.
func (b *Batch) schedulePlain(ctx context.Context, indexes []int) [][]int {
	var options waves
	if b.history && b.can(capability.Prefetch) && len(b.routed.Labels) > 0 && len(indexes) > 1 {
		ctx = shardcall.WithDeadline(ctx, b.service.Grains.Clock.Now().Add(grains.MaxLookupTimeout))
		_, labelled, err := b.precheck(ctx, indexes)
		options.labelled = labelled || err != nil
	}
	b.unscheduled = b.unscheduled[len(indexes):]
	return b.inWaves(indexes, options)
}

// mayPrefetch requires history, which is never stopped and does not look ahead, and a version that all owners know.
func (b *Batch) mayPrefetch() bool {
	if !b.history || !b.can(capability.Prefetch) || b.routed.ReachesOtherKeys() || b.loaded.Pending != nil {
		return false
	}
	state := b.loaded.State
	replaced := b.version > 1 || state.Deletions > 0
	if replaced && b.service.Apps.Now().UnixMicro()-state.Revised < app.Fence.Microseconds() {
		return false
	}
	byTime := func(i, j int) int { return cmp.Compare(b.events[i].Time, b.events[j].Time) }
	return b.events[b.unscheduled[0]].Time != 0 && slices.IsSortedFunc(b.unscheduled, byTime)
}

// schedulePrefetched returns nil if the events need plain waves. Those also handle every failure, such as an older
// node or an unavailable shard.
func (b *Batch) schedulePrefetched(ctx context.Context) [][]int {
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
func (b *Batch) sharedKeys(indexes []int) map[string]bool {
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
