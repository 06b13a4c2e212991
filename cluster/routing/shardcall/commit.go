package shardcall

import (
	"context"
	"slices"

	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing/answer"
)

// CommitOptions are the options of [Caller.StartCommit].
type CommitOptions struct {
	// Ask and Replies are as in [actors.Batch].
	Ask, Replies bool
	// Started means that a part of the request may have taken effect. The events then wait for room instead of being
	// refused, because a retry would repeat that part.
	Started bool
}

// Commit is events on their way to their shards.
type Commit struct {
	caller  Caller
	started bool
	shards  []uint64        // that have events, in order
	batches []*actors.Batch // one for each of them
	places  []place         // by event
	done    chan struct{}
	err     error
}

// place is where an event is among the batches.
type place struct{ batch, index int }

// StartCommit passes events to their shards, in order per grain, without waiting for the outcome.
func (c Caller) StartCommit(ctx context.Context, events []actors.Event, o CommitOptions) *Commit {
	table := c.Table()
	shardOf := make([]uint64, 0, 128) // usually on the stack
	for i := range events {
		shardOf = append(shardOf, table.Shard("", events[i].Kind.Name, events[i].Key))
	}
	w := &Commit{caller: c, started: o.Started, places: make([]place, len(events))}
	w.shards = append(w.shards, shardOf...)
	slices.Sort(w.shards)
	w.shards = slices.Compact(w.shards)
	w.batches = make([]*actors.Batch, len(w.shards))
	sizes := make([]int, len(w.shards))
	for i, shard := range shardOf {
		batch, _ := slices.BinarySearch(w.shards, shard)
		w.places[i] = place{batch, sizes[batch]}
		sizes[batch]++
	}
	for i, p := range w.places {
		if p.index == 0 {
			w.batches[p.batch] = &actors.Batch{Ask: o.Ask, Replies: o.Replies, Events: make([]actors.Event, sizes[p.batch])}
		}
		w.batches[p.batch].Events[p.index] = events[i]
	}
	w.err = w.publish(ctx, w.batches, w.started)
	return w
}

func (w *Commit) publish(ctx context.Context, batches []*actors.Batch, wait bool) error {
	done := make(chan struct{}, len(batches))
	w.done = done
	signal := func(*actors.Batch) { done <- struct{}{} }
	for i, batch := range batches {
		batch.Done = signal
		if err := w.caller.Publish(ctx, w.shards[i], batch, wait); err != nil {
			return UncertainIf(wait, answer.Routing(err))
		}
		wait = true
	}
	return nil
}

func (w *Commit) await(ctx context.Context, batches []*actors.Batch) error {
	for i, batch := range batches {
		if err := w.caller.Await(ctx, w.done); err != nil {
			if batch.Ask {
				w.caller.GiveUp(w.shards[i], batch)
			}
			return err
		}
	}
	return nil
}

// Wait returns a result for each event, or an error if a shard did not take its events. Call it once.
func (w *Commit) Wait(ctx context.Context) ([]actors.Result, error) {
	if w.err != nil || len(w.places) == 0 {
		return nil, w.err
	}
	if err := w.await(ctx, w.batches); err != nil {
		return nil, err
	}
	// A leader on another node refuses the first batch only after the others have left.
	first := w.batches[:1]
	if !w.started && first[0].Refused == actors.Overloaded && slices.ContainsFunc(w.batches, mayBeApplied) {
		if err := w.publish(ctx, first, true); err != nil {
			return nil, err
		}
		if err := w.await(ctx, first); err != nil {
			return nil, err
		}
	}
	for _, p := range w.places {
		if refusal := answer.Batch(w.batches[p.batch]); refusal != nil {
			return nil, UncertainIf(w.started || slices.ContainsFunc(w.batches, mayBeApplied), refusal)
		}
	}
	if all := first[0].Results; len(all) == len(w.places) {
		return all, nil
	}
	results := make([]actors.Result, len(w.places))
	for i, p := range w.places {
		results[i] = w.batches[p.batch].Results[p.index]
	}
	return results, nil
}

func mayBeApplied(b *actors.Batch) bool {
	return b.Refused == actors.Folded || b.Refused == actors.Unavailable
}

// UncertainIf replaces a refusal that promises no effect, if a part of the request has started.
func UncertainIf(started bool, err error) error {
	if started && err != nil && answer.Of(err).Code == codes.ResourceExhausted {
		return answer.Outcome(actors.Unavailable, answer.Of(err).Message+"; the request may have taken effect")
	}
	return err
}
