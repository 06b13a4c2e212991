package ingest

import (
	"context"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains/app/plan"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// orderedBatch is a request that commits in [waves], or is history.
type orderedBatch struct {
	*Batch
	rows []plan.Row
	// schedule is nil if the events need no order.
	schedule *schedule
}

func (b *orderedBatch) Start(ctx context.Context, router routing.Router, bulk bool) {
	if !b.needsOrder() {
		b.Batch.Start(ctx, router, bulk)
		return
	}
	b.connect(ctx, router, bulk)
	if b.err != nil {
		return
	}
	steps, from := make([]*step, len(b.rows)), fromCall
	for i, row := range b.rows {
		steps[i] = &step{batch: b.Batch, index: i, position: i, row: row}
	}
	if b.header.History {
		from = fromHistory
	}
	b.schedule = newSchedule(steps, from)
	b.startWave(ctx)
}

func (b *orderedBatch) Wait(ctx context.Context) (*appv1.SendEventsResponse, error) {
	for b.schedule != nil && b.schedule.more() {
		err := b.finishWave(ctx)
		if err != nil {
			return nil, err
		}
		b.startWave(ctx)
	}
	return b.respond(ctx, b.await)
}

func (b *orderedBatch) startWave(ctx context.Context) {
	var steps []*step
	steps, b.err = b.schedule.next(ctx)
	b.running, b.finished = b.indexesOf(steps), 0
	b.startCommits(ctx, eventsOf(steps))
	b.options.Started = true
}

// finishWave returns once the next wave may start.
func (b *orderedBatch) finishWave(ctx context.Context) error {
	b.awaitCommit(ctx)
	if b.err != nil {
		return b.err
	}
	err := b.await(ctx, b.running)
	if err == nil || ctx.Err() != nil {
		return err
	}
	return answer.Outcome(actors.Unavailable,
		"only some of the events are stored, because a shard of their entities is unavailable; send them again")
}

// await waits for the entities of some events. History also waits for the first trainings that its labels have started.
func (b *orderedBatch) await(ctx context.Context, indexes []int) error {
	marked, err := b.follow(ctx, indexes)
	if err != nil || !marked || !b.header.History {
		return err
	}
	return b.service.awaitFirstModels(ctx, b.app)
}
