package timers

import (
	"cmp"
	"context"
	"math"
	"time"

	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/messaging/ordered"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const (
	// minOutage is the shortest time between two heartbeats that counts as an outage.
	minOutage = ordered.MinOutage
	// minBeat keeps the two workers of an app from journaling each heartbeat twice.
	minBeat = 750 * time.Millisecond
)

// Heartbeat records that all shards answer. It runs beside [Service.Fire], so that a long round is no outage.
func (s *Service) Heartbeat(ctx context.Context, name string) error {
	a, err := s.Apps.Read(ctx, name)
	if err == nil && hasTimers(a) {
		_, err = s.checkAvailability(ctx, name, a)
	}
	return err
}

// checkAvailability starts a grace period if callers may have been unable to send since the last heartbeat. It returns
// the journal time up to which timers may fire.
func (s *Service) checkAvailability(ctx context.Context, name string, a *registry.App) (now int64, _ error) {
	p, grain := &pb.TimerProgress{}, app.TimerOutagesGrain(name, a.State)
	err := s.Barrier.Probe(ctx)
	if err == nil {
		err = s.Grains.Get(ctx, grain, p)
	}
	if err != nil {
		return 0, err
	}
	now = s.Apps.Now().UnixMicro()
	last, graceUntil := cmp.Or(p.Checked, a.State.Revised), p.GraceUntil
	if last < s.Started.UnixMicro() || now-last > minOutage.Microseconds() {
		if last >= p.GraceUntil {
			p.Outage = last
		}
		p.GraceUntil = math.MaxInt64
	}
	p.GraceUntil = min(p.GraceUntil, now+s.Grace.Microseconds()) // also after the clock went back
	if p.GraceUntil != graceUntil || max(now-p.Checked, p.Checked-now) >= minBeat.Microseconds() {
		p.Checked = now
		_, err = s.Grains.CommitToAll(ctx, p, grain)
	}
	if now < p.GraceUntil {
		return min(now, p.Outage), err
	}
	return now, err
}
