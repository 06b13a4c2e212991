package ingest

import (
	"context"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/plan"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

func (b *Batch) notesTimers() bool {
	return len(b.loaded.Active.Timers) > 0
}

// noteImport holds the timers that imports have started. It precedes and follows the commit, which may take long.
func (b *Batch) noteImport(ctx context.Context) error {
	if b.header.ImportID == "" || !b.notesTimers() {
		return nil
	}
	_, err := b.service.Grains.CommitToAll(ctx, &pb.TimerNote{ImportId: b.header.ImportID}, app.TimerNotesGrain(b.app))
	return err
}

// noteUnstarted counts the new events that came too late to start their timers. The batch does not fail for it.
func (b *Batch) noteUnstarted(ctx context.Context) {
	if !b.notesTimers() {
		return
	}
	note := &pb.TimerNote{}
	for i, r := range b.results {
		e := b.events[i].Message.(*pb.Event)
		at := b.events[i].Time / 1000
		if at == 0 { // the event has no time, or exactly that of the epoch
			at = b.loaded.Read(e, b.started).Time
		}
		cause := plan.WhyTooLateForTimers(e, at, b.started)
		if cause == "" || r.Outcome != actors.Folded || r.Duplicate {
			continue
		}
		if timer := b.stored(i).SelectingTimer(); timer != "" {
			note.Unstarted++
			note.UnstartedReason = timer + ": " + cause
		}
	}
	if note.Unstarted > 0 {
		g := b.service.Grains
		_, _ = g.CommitToAll(shardcall.WithDeadline(ctx, g.Clock.Now().Add(noteTimeout)), note, app.TimerNotesGrain(b.app))
	}
}
