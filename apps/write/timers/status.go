package timers

import (
	"cmp"
	"context"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// Status returns nil for an app without timers.
func (s *Service) Status(ctx context.Context, name string, a *registry.App) (*appv1.TimerStatus, error) {
	if len(spec.Timers(a.Active.Spec)) == 0 {
		return nil, nil
	}
	r := &round{Service: s, name: name, app: a}
	err := r.load(ctx)
	if err != nil {
		return nil, err
	}
	notes := r.notes
	status := &appv1.TimerStatus{Dropped: r.progress.Dropped, DropReason: r.progress.DropReason,
		Unstarted: notes.Unstarted, UnstartedReason: notes.UnstartedReason}
	if notes.Unstarted > 0 {
		status.UnstartedTime = timestamppb.New(time.UnixMicro(notes.UnstartedAt))
	}
	for _, q := range r.queues {
		err := r.addQueue(ctx, status, q)
		if err != nil {
			return nil, err
		}
	}
	status.Held = cmp.Or(r.describeOutage(), status.Held)
	return status, nil
}

// addQueue counts the due timers of a queue. The held queue that has waited for longest gives the cause.
func (r *round) addQueue(ctx context.Context, status *appv1.TimerStatus, q *queue) error {
	records, waiting, err := r.readQueue(ctx, q)
	if err != nil || len(records) == 0 {
		return err
	}
	var held string
	if records[0].Time > r.importsThrough(q) {
		held = "imported events wait until one minute after the last import"
	} else if q.Feed != "" {
		held = "waiting for the feed " + q.Feed
	}
	overdue := r.Apps.Now().Sub(time.UnixMicro(records[0].Time)).Seconds()
	if held != "" && (status.Held == "" || overdue > status.OverdueSeconds) {
		status.Held = held
	}
	status.Due += waiting
	status.OverdueSeconds = max(status.OverdueSeconds, overdue)
	return nil
}

// describeOutage returns "" unless an outage holds the timers.
func (r *round) describeOutage() string {
	p := r.outages
	switch now := r.Apps.Now().UnixMicro(); {
	case now-cmp.Or(p.Checked, r.app.State.Revised) > 2*minOutage.Microseconds():
		return "waiting for an unavailable or busy shard; see granary status"
	case now < p.GraceUntil:
		left := time.Duration(p.GraceUntil-now) * time.Microsecond
		return "callers have " + left.Round(time.Second).String() + " left to catch up after an outage"
	}
	return ""
}
