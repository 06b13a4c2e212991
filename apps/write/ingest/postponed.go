package ingest

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains/app/eval"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/runtime/postpone"
	"github.com/granary-dev/granary/internal/retry"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// An owner postpones an event whose decision depends on a concurrent one. The batch then sends it again.
const (
	// maxFruitless attempts in a row take about 2 s. The owners then decide, and mark what they could not know.
	maxFruitless = 100
	// requeueEvery attempts, the events give up their places, because two entities may hold them in opposite orders.
	requeueEvery          = 32
	firstPause, lastPause = time.Millisecond, 20 * time.Millisecond
)

// attempts is the progress of a batch whose events may be postponed.
type attempts struct {
	// waiting has the indexes of the events without a result, in order.
	waiting []int
	// fruitless counts the attempts since one of them got its result.
	fruitless int
	nonce     uint64
	// replays says that the keys of old events are read first. Most old events, as of a backlog, are in order and need no
	// replay, so that starts only once an owner has postponed one.
	replays bool
}

// Pipeline implements [Request].
func (b *Batch) Pipeline() { b.pipelined = true }

func (b *Batch) mayBePostponed() bool {
	if b.request == nil || b.pipelined || b.isLoad() || b.routed.Decider == nil {
		return false
	}
	return b.routed.MayBeContested() || slices.ContainsFunc(b.events, b.mayReplayLimit)
}

// mayReplayLimit reports whether an event has a limit, and is so old that its features may come from history.
func (b *Batch) mayReplayLimit(e actors.Event) bool {
	age := b.started - e.Time/1000
	return e.Time != 0 && age > plan.MaxAhead.Microseconds() &&
		slices.ContainsFunc(b.routed.Targets, (*plan.Target).HasGuard) && age > b.allowedLateness()
}

// replaysLimit reports whether a key whose latest event time is newest may have dropped the window of a limit.
func replaysLimit(t *plan.Target, at, newest int64) bool {
	for i := range t.Features {
		if t.Guards(i) && eval.IsLate(at, newest, t.Queries[i:i+1]) {
			return true
		}
	}
	return false
}

// startAttempt starts one commit of the first waiting events.
func (b *Batch) startAttempt(ctx context.Context) {
	if b.attempts == nil {
		b.attempts = &attempts{waiting: b.indexes(), nonce: rand.Uint64()}
	}
	a := b.attempts
	events := make([]actors.Event, min(len(a.waiting), b.commitSize()))
	if len(events) == 0 || b.err != nil {
		return
	}
	for n := range events {
		events[n] = b.events[a.waiting[n]]
		events[n].Message.(*pb.Event).Prefetched = nil
	}
	events = events[:b.replayForLateEvents(ctx, events)]
	b.running, b.finished = a.waiting[:len(events)], 0
	for n, i := range b.running {
		attempt := a.of(b.nonceOf(i, a))
		attempt.Unreplayed = !a.replays && b.mayReplayLimit(events[n])
		data, _ := (&pb.Event{Attempt: attempt}).MarshalVT() // it cannot fail
		events[n].Message.(*pb.Event).Attempt = attempt
		events[n].Transient = slices.Concat(events[n].Transient, data)
	}
	b.commits = append(b.commits, b.caller.StartCommit(ctx, events, b.options))
	b.options.Started = true
}

// of returns the next attempt of an event.
func (a *attempts) of(nonce uint64) *pb.Attempt {
	return &pb.Attempt{Nonce: nonce, MayPostpone: a.fruitless < maxFruitless,
		Requeue: a.fruitless > 0 && a.fruitless%requeueEvery == 0}
}

// count follows an attempt in which some of the sent events were postponed.
func (a *attempts) count(postponed, sent int) {
	a.fruitless++
	if postponed < sent {
		a.fruitless = 0
	}
}

func isPostponed(r *actors.Result) bool { return r.Reason == postpone.Err.Error() }

// nonceOf returns 0 for an event with an id of its own.
func (b *Batch) nonceOf(index int, a *attempts) uint64 {
	switch e := &b.events[index]; {
	case e.ID == "":
		return a.nonce + uint64(index)
	case e.Source != b.source:
		return xxhash.Sum64String(e.ID)
	}
	return 0
}

// finishAttempts follows the first commit, and returns once every event has its result.
func (b *Batch) finishAttempts(ctx context.Context) {
	isDone := func(i int) bool { return !isPostponed(&b.results[i]) }
	for a := b.attempts; a != nil && b.err == nil; {
		sent := len(b.running)
		postponed := slices.DeleteFunc(b.running, isDone)
		a.waiting = append(postponed, a.waiting[sent:]...)
		if len(a.waiting) == 0 {
			b.running = b.indexes()
			return
		}
		a.count(len(postponed), sent)
		a.replays = a.replays || len(postponed) > 0
		if a.fruitless > maxFruitless { // the owners wait for no decision, so the event must be checked again
			b.err = answer.Outcome(actors.Unavailable, "the event's owner has another version of the app; send it again")
			return
		}
		if len(postponed) > 0 {
			b.caller.Clock.Wait(ctx, nil, retry.Nth(a.fruitless, firstPause, lastPause))
		}
		if ctx.Err() != nil {
			b.err = answer.Routing(ctx.Err())
		}
		b.startAttempt(ctx)
		b.awaitCommit(ctx)
	}
}

// commitSteps commits a part of a wave, and repeats its postponed events. A shard that postpones an event also returns
// the later ones of its owner, so they keep their order.
func (d *delivery) commitSteps(ctx context.Context, steps []*step) error {
	contested := func(s *step) bool { return s.batch.routed.MayBeContested() }
	for a := (&attempts{nonce: rand.Uint64()}); ; {
		for _, s := range steps {
			if contested(s) {
				s.message().Attempt = a.of(s.batch.nonceOf(s.index, a))
				setTransient(s.event())
			}
		}
		results, err := d.commitThroughFailover(ctx, steps)
		if err != nil {
			return err
		}
		for i, s := range steps {
			*s.result() = results[i]
		}
		steps = slices.DeleteFunc(slices.Clone(steps), func(s *step) bool { return !isPostponed(s.result()) })
		a.count(len(steps), len(results))
		if a.fruitless > maxFruitless || !slices.ContainsFunc(steps, contested) {
			return nil
		}
		d.service.Grains.Clock.Wait(ctx, nil, retry.Nth(a.fruitless, firstPause, lastPause))
	}
}
