// Package timers turns the due timers of apps into events.
//
// Invariant: a timer fires only after every stored event, and every message of a feed up to its deadline, has had the
// chance to cancel it.
package timers

import (
	"context"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/apps/write/barrier"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/messaging/ordered"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const (
	// Grace is the time that callers get after an outage to send what they have kept, and an operator after an import to
	// start the next one.
	Grace = ordered.Grace
	// CallDelay lets a call arrive that was made just before a deadline.
	CallDelay = 500 * time.Millisecond
)

// Ingest stores the events of timers.
type Ingest interface {
	DeliverInOrder(ctx context.Context, app string, events []ordered.Event) ([]actors.Result, error)
}

// Service fires timers. Two nodes may do so at once, because the events have ids.
type Service struct {
	Grains  *shardcall.Grains
	Apps    *registry.Registry
	Barrier *barrier.Waiter
	Ingest  Ingest
	// Grace and CallDelay are the constants of these names, or 0 if no caller is ever late.
	Grace, CallDelay time.Duration
	// Started is when this node started.
	Started time.Time
	// Watermark returns the event time up to which some feeds have delivered, and the slowest one. It may be nil.
	Watermark func(ctx context.Context, app string, of func(ordered.Feed) bool) (through int64, slowest string, _ error)

	withTimers registry.Selection
}

// Workers returns two workers for each app with timers. They must run every second.
func (s *Service) Workers(ctx context.Context) (map[string]func(context.Context) error, error) {
	names, err := s.withTimers.Update(ctx, s.Apps, hasTimers)
	workers := map[string]func(context.Context) error{}
	for _, name := range names {
		workers["timer worker of "+name] = func(ctx context.Context) error { return s.Fire(ctx, name) }
		workers["timer heartbeat of "+name] = func(ctx context.Context) error { return s.Heartbeat(ctx, name) }
	}
	return workers, err
}

// hasTimers includes an app whose timers were removed.
func hasTimers(a *registry.App) bool { return len(a.State.Active.GetTimers()) > 0 }

// Fire fires the timers of an app until no more are due, or the rest must wait.
func (s *Service) Fire(ctx context.Context, name string) error {
	for {
		a, err := s.Apps.Read(ctx, name)
		if err != nil || !hasTimers(a) || s.mayBeRestoring(a) {
			return err
		}
		r := &round{Service: s, name: name, app: a}
		more, err := r.run(ctx)
		if err != nil || !more {
			return err
		}
	}
}

// mayBeRestoring reports whether an owner's copy of the app may predate the activation that has restored a timer. It
// would store an overdue timer's event without its decision, and call no actor. A new timer is never due that early.
func (s *Service) mayBeRestoring(a *registry.App) bool {
	age := s.Apps.Now().Sub(time.UnixMicro(a.State.Changed))
	for _, t := range a.State.Active.Timers {
		if len(t.Restored) > 0 && age.Abs() < app.Fence {
			return true
		}
	}
	return false
}

// round handles one page of each of an app's queues.
type round struct {
	*Service
	name   string
	app    *registry.App
	queues []*queue
	// These are the states of the grains with the same names.
	progress, notes, outages *pb.TimerProgress
}

func (r *round) run(ctx context.Context) (more bool, _ error) {
	err := r.Barrier.AwaitAll(ctx)
	if err != nil {
		return false, err
	}
	now, err := r.checkAvailability(ctx, r.name, r.app)
	if err == nil {
		err = r.load(ctx)
	}
	if err != nil {
		return false, err
	}
	before := proto.CloneOf(r.progress)
	for _, q := range r.queues {
		err := r.takePage(ctx, q, now)
		if err != nil {
			return false, err
		}
	}
	more = slices.ContainsFunc(r.queues, func(q *queue) bool { return len(q.keys) > 0 })
	if more {
		err = r.fireKeys(ctx)
	}
	r.progress.Done, r.progress.Feed = r.shared().Done, r.shared().Feed
	if err == nil && !proto.Equal(before, r.progress) {
		_, err = r.Grains.CommitToAll(ctx, r.progress, app.TimerProgressGrain(r.name, r.app.State))
	}
	return more, err
}
