package ingest

import (
	"context"
	"slices"
	"time"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
)

// run commits the steps of a delivery.
func (d *delivery) run(ctx context.Context) error {
	if err := d.skipExpired(ctx); err != nil {
		return err
	}
	if d.direct {
		return d.commitAtOnce(ctx)
	}
	s := newSchedule(d.steps, fromFeed)
	for s.more() {
		steps, err := s.next(ctx)
		if err == nil {
			err = d.commitWave(ctx, steps)
		}
		if err == nil {
			err = d.follow(ctx, steps)
		}
		if err != nil {
			return err
		}
	}
	s.endBypass(ctx)
	return nil
}

// commitAtOnce starts the events in order, so that none overtakes one that fails to start.
func (d *delivery) commitAtOnce(ctx context.Context) error {
	for steps := slices.DeleteFunc(slices.Clone(d.steps), (*step).isDone); len(steps) > 0; {
		b := steps[0].batch
		n := slices.IndexFunc(steps, func(s *step) bool { return s.batch != b })
		if n < 0 {
			n = len(steps)
		}
		b.running = append(b.running, b.indexesOf(steps[:n])...)
		b.startCommits(ctx, eventsOf(steps[:n]))
		if b.err != nil {
			return b.err
		}
		steps = steps[n:]
	}
	return nil
}

func (d *delivery) commitWave(ctx context.Context, steps []*step) error {
	size := registry.MaxEvents
	for _, b := range d.batches {
		size = min(size, b.commitSize())
	}
	for part := range slices.Chunk(steps, size) {
		err := d.commitSteps(ctx, part)
		if err != nil {
			return err
		}
	}
	return nil
}

// commitThroughFailover keeps the prefetched values. A repeated run may only be able to estimate those of a busy key.
func (d *delivery) commitThroughFailover(ctx context.Context, steps []*step) ([]actors.Result, error) {
	caller, options := d.batches[0].caller, shardcall.CommitOptions{Replies: true, Started: true}
	repeatable := !slices.ContainsFunc(steps, func(s *step) bool { return s.event().ID == "" })
	for deadline := caller.Clock.Now().Add(failoverTimeout); ; {
		results, err := caller.StartCommit(ctx, eventsOf(steps), options).Wait(ctx)
		if err == nil || !repeatable || ctx.Err() != nil || caller.Clock.Now().After(deadline) {
			return results, err
		}
		if refusal := answer.Of(err); refusal.RetryAfter == 0 || refusal.Reason == answer.DiskFull {
			return nil, err
		}
		caller.Clock.Wait(ctx, nil, failoverPause)
		for _, s := range steps { // a turn modifies its message
			e := s.event()
			e.Message, err = e.Type.Decode(e.WireMessage())
			if err != nil {
				return nil, err
			}
		}
	}
}

const failoverTimeout, failoverPause = 5 * time.Second, 200 * time.Millisecond

// follow waits for the entities of a wave, but for its labels only if a decision could read them.
func (d *delivery) follow(ctx context.Context, steps []*step) error {
	for _, b := range d.batches {
		indexes := b.indexesOf(steps)
		if len(indexes) == 0 {
			continue
		}
		mayMark := func(s *step) bool { return s.batch == b && (s.marks() || s.result().Duplicate) }
		b.skipsMarks = !slices.ContainsFunc(steps, mayMark)
		err := b.awaitEntities(ctx, indexes)
		if err != nil {
			return err
		}
	}
	return nil
}

// indexesOf skips the steps of other batches.
func (b *Batch) indexesOf(steps []*step) (indexes []int) {
	for _, s := range steps {
		if s.batch == b {
			indexes = append(indexes, s.index)
		}
	}
	return indexes
}

func eventsOf(steps []*step) []actors.Event {
	events := make([]actors.Event, len(steps))
	for i, s := range steps {
		events[i] = *s.event()
	}
	return events
}
