// Package timers turns the due timers of apps into events.
//
// Invariant: a timer fires only after every stored event, and every message of a feed up to its deadline, has had the
// chance to cancel it.
package timers

import (
	"cmp"
	"context"
	"math"
	"time"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/internal/apps/barrier"
	"github.com/granary-dev/granary/internal/apps/ordered"
	"github.com/granary-dev/granary/internal/apps/registry"
	"github.com/granary-dev/granary/internal/cluster/shardcall"
	"github.com/granary-dev/granary/internal/kinds/app"
	"github.com/granary-dev/granary/internal/kinds/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const (
	// Grace is the time that callers get after an outage to send what they have kept.
	Grace = time.Minute
	// minOutage is the shortest time between two checks of the shards that counts as an outage.
	minOutage = 5 * time.Second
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

// Workers returns a worker for each app with timers. It must run every second.
func (s *Service) Workers(ctx context.Context) (map[string]func(context.Context) error, error) {
	names, err := s.withTimers.Update(ctx, s.Apps, hasTimers)
	workers := map[string]func(context.Context) error{}
	for _, name := range names {
		workers["timer worker of "+name] = func(ctx context.Context) error { return s.Fire(ctx, name) }
	}
	return workers, err
}

// hasTimers includes an app whose timers were removed.
func hasTimers(a *registry.App) bool { return len(a.State.Active.GetTimers()) > 0 }

// Fire fires the timers of an app until no more are due, or the rest must wait.
func (s *Service) Fire(ctx context.Context, name string) error {
	for {
		a, err := s.Apps.Read(ctx, name)
		if err != nil || !hasTimers(a) {
			return err
		}
		r := &round{Service: s, name: name, app: a, progress: &pb.TimerProgress{}}
		more, err := r.run(ctx)
		if err != nil || !more {
			return err
		}
	}
}

// round handles one page of an app's queue.
type round struct {
	*Service
	name     string
	app      *registry.App
	progress *pb.TimerProgress
	// now and through are the journal time and the event time up to which timers may fire.
	now, through int64
}

func (r *round) run(ctx context.Context) (more bool, _ error) {
	grain := app.TimerProgressGrain(r.name, r.app.State)
	err := r.Grains.Get(ctx, grain, r.progress)
	if err != nil {
		return false, err
	}
	err = r.checkAvailability(ctx)
	if err != nil {
		return false, err
	}
	done := r.progress.Done
	r.progress.Feed = ""
	err = r.handlePage(ctx)
	if err != nil {
		return false, err
	}
	_, err = r.Grains.CommitToAll(ctx, r.progress, grain)
	return r.progress.Done > done, err
}

// checkAvailability starts a grace period if callers may have been unable to send since the last round.
func (r *round) checkAvailability(ctx context.Context) error {
	err := r.Barrier.AwaitAll(ctx)
	p, now := r.progress, r.Apps.Now().UnixMicro()
	last := cmp.Or(p.Checked, r.app.State.Revised)
	if last < r.Started.UnixMicro() || now-last > minOutage.Microseconds() {
		if last >= p.GraceUntil {
			p.Outage = last
		}
		p.GraceUntil = math.MaxInt64
	}
	p.GraceUntil = min(p.GraceUntil, now+r.Grace.Microseconds()) // also after the clock went back
	p.Checked, r.now = now, now
	if now < p.GraceUntil {
		r.now = min(now, p.Outage)
	}
	return err
}

// Status returns nil for an app without timers.
func (s *Service) Status(ctx context.Context, name string, a *registry.App) (*appv1.TimerStatus, error) {
	if len(spec.Timers(a.Active.Spec)) == 0 {
		return nil, nil
	}
	progress := &pb.TimerProgress{}
	err := s.Grains.Get(ctx, app.TimerProgressGrain(name, a.State), progress)
	if err != nil {
		return nil, err
	}
	last, err := s.lastQueued(ctx, name)
	status := &appv1.TimerStatus{Due: last - min(last, progress.Done), Dropped: progress.Dropped,
		DropReason: progress.DropReason}
	switch now := s.Apps.Now().UnixMicro(); {
	case now-cmp.Or(progress.Checked, a.State.Revised) > 2*minOutage.Microseconds():
		status.Held = "waiting for an unavailable or busy shard; see granary status"
	case now < progress.GraceUntil:
		left := time.Duration(progress.GraceUntil-now) * time.Microsecond
		status.Held = "callers have " + left.Round(time.Second).String() + " left to catch up after an outage"
	case progress.Feed != "":
		status.Held = "waiting for the feed " + progress.Feed
	}
	return status, err
}
