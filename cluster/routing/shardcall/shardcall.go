// Package shardcall sends reads and writes to shard leaders and waits for their results.
//
// Invariant: it starts no goroutines and waits only through its [Clock], if any, so the simulator runs it unchanged.
package shardcall

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"strings"
	"time"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/internal/entry"
)

// shardTimeout limits each wait of a caller that has a clock.
const shardTimeout = 30 * time.Second

// Caller reaches shards on any node. Its errors are [answer.Refusal]s, unless a method says otherwise. After an error
// the shard may still use the request, so the caller must not read or reuse it.
type Caller struct {
	routing.Router
	// Clock may be nil. Then only the context limits a wait.
	Clock Clock
}

type deadlineKey struct{}

// WithDeadline limits the waits of a caller with a clock. Unlike a context's own deadline, it works in simulated time.
func WithDeadline(ctx context.Context, deadline time.Time) context.Context {
	return context.WithValue(ctx, deadlineKey{}, deadline)
}

func (c Caller) timeout(ctx context.Context) time.Duration {
	if deadline, ok := ctx.Value(deadlineKey{}).(time.Time); ok {
		return max(0, deadline.Sub(c.Clock.Now()))
	}
	return shardTimeout
}

// Await waits for a shard's signal.
func (c Caller) Await(ctx context.Context, done <-chan struct{}) error {
	if c.Clock == nil {
		select {
		case <-done:
			return nil
		case <-ctx.Done():
		}
	} else if c.Clock.Wait(ctx, done, c.timeout(ctx)) {
		return nil
	}
	if ctx.Err() != nil {
		return answer.Routing(context.Cause(ctx))
	}
	return answer.Outcome(actors.Unavailable, "a shard did not respond in time; the request may still take effect")
}

// Pending is a read that has been started.
type Pending struct {
	caller Caller
	shard  uint64
	isGet  bool
	read   *actors.Read
	done   chan struct{}
	err    error
}

// Start sends a read without waiting, so that several shards can work at once.
func (c Caller) Start(shard uint64, r *actors.Read) Pending {
	done := make(chan struct{})
	r.Done = func(*actors.Read) { close(done) }
	isGet := r.Get != nil
	return Pending{c, shard, isGet, r, done, c.Router.Read(shard, r)}
}

// Wait returns when the read has its result.
func (p Pending) Wait(ctx context.Context) error {
	if o, ok := ctx.Value(outagesKey{}).(*outages); ok {
		return o.wait(ctx, p)
	}
	return p.wait(ctx)
}

func (p Pending) wait(ctx context.Context) error {
	if p.err != nil {
		return answer.Routing(p.err)
	}
	if err := p.caller.Await(ctx, p.done); err != nil {
		return err
	}
	if refusal := answer.Read(p.read); refusal != nil {
		return refusal
	}
	return nil
}

// WaitAtMost is [Pending.Wait] with a timeout, which needs a clock. 0 means the usual one.
func (p Pending) WaitAtMost(ctx context.Context, timeout time.Duration) error {
	if timeout > 0 && p.err == nil && !p.caller.Clock.Wait(ctx, p.done, timeout) {
		return answer.Outcome(actors.Unavailable, "a shard did not respond in time")
	}
	return p.Wait(ctx)
}

// Fetch runs a read.
func (c Caller) Fetch(ctx context.Context, shard uint64, r *actors.Read) error {
	return c.Start(shard, r).Wait(ctx)
}

// Write returns once a write is committed or refused. It passes [routing.ErrTooLarge] on unchanged.
func (c Caller) Write(ctx context.Context, shard uint64, in *actors.Settle) error {
	done := make(chan struct{})
	in.Done = func(*actors.Settle) { close(done) }
	if err := c.Settle(shard, in); errors.Is(err, routing.ErrTooLarge) {
		return err
	} else if err != nil {
		return answer.Routing(err)
	}
	if err := c.Await(ctx, done); err != nil {
		return err
	}
	if refusal := answer.Settle(in); refusal != nil {
		return refusal
	}
	return nil
}

// Scatter sends a read to every shard of a table at once, and yields the reads in the order of the shards. It skips a
// shard for which readOf returns nil. It ends with an error if a shard was split meanwhile.
func (c Caller) Scatter(
	ctx context.Context, table routing.Table, readOf func(shard uint64) *actors.Read,
) iter.Seq2[*actors.Read, error] {
	return func(yield func(*actors.Read, error) bool) {
		var started []Pending
		for shard := range uint64(table.Len()) {
			if r := readOf(shard + 1); r != nil {
				started = append(started, c.Start(shard+1, r))
			}
		}
		for _, p := range started {
			if !yield(p.read, p.Wait(ctx)) {
				return
			}
		}
		if err := c.CheckNoSplit(table.Len()); err != nil {
			yield(nil, err)
		}
	}
}

// CheckNoSplit fails if the number of shards has changed: some grains may then be in none of the results.
func (c Caller) CheckNoSplit(shards int) error {
	if c.Table().Len() == shards {
		return nil
	}
	return answer.Outcome(actors.Moved, "a shard was split during the listing")
}

// ReadJournal is [routing.Router.Entries] with the router's errors, except that only a confirmed leader reports a
// missing segment. A deposed leader may list one that has been replaced.
func (c Caller) ReadJournal(
	ctx context.Context, shard uint64, after routing.Place, upto uint64, maxBytes int,
) ([]*entry.Reader, routing.Place, error) {
	entries, end, err := c.Entries(ctx, shard, after, upto, maxBytes)
	if !errors.Is(err, routing.ErrSegmentMissing) {
		return entries, end, err
	}
	if err := c.Fetch(ctx, shard, &actors.Read{Tail: &actors.Tail{}}); err != nil {
		return nil, after, err
	}
	return c.Entries(ctx, shard, after, upto, maxBytes)
}

// Retry calls attempt with the shard that has a hash. It repeats refusals that suggest a delay, for a time.
func (c Caller) Retry(ctx context.Context, hash uint64, within time.Duration, attempt func(shard uint64) error) error {
	clock := c.Clock
	if clock == nil {
		clock = SystemClock{}
	}
	for deadline := (time.Time{}); ctx.Err() == nil; {
		shard := c.Table().Of(hash)
		err := attempt(shard)
		refusal, ok := errors.AsType[*answer.Refusal](err)
		if !ok {
			return err
		}
		if deadline.IsZero() {
			deadline = clock.Now().Add(within)
		}
		if refusal.RetryAfter == 0 || clock.Now().After(deadline) {
			named := *refusal
			if !strings.Contains(named.Message, fmt.Sprint("shard ", shard)) {
				named.Message = fmt.Sprintf("shard %d: %s", shard, named.Message)
			}
			return &named
		}
		clock.Wait(ctx, nil, min(refusal.RetryAfter, time.Second))
	}
	return answer.Routing(ctx.Err())
}
