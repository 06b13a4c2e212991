package ingest

import (
	"context"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/gateway/answer"
	"github.com/granary-dev/granary/internal/kinds/app/plan"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// orderedBatch commits its events in [waves].
type orderedBatch struct {
	*Batch
	rows []plan.Row
	// waves have not started yet.
	waves [][]int
}

func (b *orderedBatch) Start(ctx context.Context, router routing.Router, bulk bool) {
	b.connect(ctx, router, bulk)
	b.waves = b.inWaves(b.indexes(), waves{})
	b.startWave(ctx)
}

func (b *orderedBatch) Wait(ctx context.Context) (*appv1.SendEventsResponse, error) {
	for len(b.waves) > 0 {
		if err := b.finishWave(ctx, b.awaitEntities); err != nil {
			return nil, err
		}
		b.startWave(ctx)
	}
	return b.Batch.Wait(ctx)
}

func (b *orderedBatch) startWave(ctx context.Context) {
	b.running, b.waves = b.waves[0], b.waves[1:]
	b.finished = 0
	events := make([]actors.Event, len(b.running))
	for n, i := range b.running {
		events[n] = b.events[i]
	}
	b.startCommits(ctx, events)
	b.options.Started = true
}

// finishWave returns once the next wave may start.
func (b *orderedBatch) finishWave(ctx context.Context, await func(context.Context, []int) error) error {
	b.AwaitCommit(ctx)
	if b.err != nil {
		return b.err
	}
	err := await(ctx, b.running)
	if err == nil || ctx.Err() != nil {
		return err
	}
	return answer.Outcome(actors.Unavailable,
		"only some of the events are stored, because a shard of their entities is unavailable; send them again")
}

// inWaves returns the waves of some events of the batch. w has the options.
func (b *orderedBatch) inWaves(indexes []int, w waves) [][]int {
	w.keys = map[string]*keyWaves{}
	firsts, repeats := b.splitRepeats(indexes)
	for _, i := range firsts {
		w.add(i, b.routed, b.rows[i], b.events[i].Key, b.events[i].Time/1000)
	}
	if len(repeats) > 0 { // in the wave of its original, a conflict would leave holds at its entities
		return append(w.all, repeats)
	}
	return w.all
}

// splitRepeats separates the events that have the owner and the id of an earlier one.
func (b *orderedBatch) splitRepeats(indexes []int) (firsts, repeats []int) {
	seen := make(map[eventID]bool, len(indexes))
	for _, i := range indexes {
		id := idOf(b.events[i])
		if id.id != "" && seen[id] {
			repeats = append(repeats, i)
		} else {
			firsts = append(firsts, i)
		}
		seen[id] = true
	}
	return firsts, repeats
}
