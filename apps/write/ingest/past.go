package ingest

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps/stored/entities"
	"github.com/granary-dev/granary/apps/stored/eventlog"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/kinds/orderkind"
	"github.com/granary-dev/granary/grains/app/plan"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// noteTimeout bounds what the note adds to a live call.
const noteTimeout = 500 * time.Millisecond

// notePastEvents reports the stored events that earlier decisions on history may have missed, and those that were
// decided as history themselves. A live call does not fail for it.
func (b *Batch) notePastEvents(ctx context.Context) error {
	if len(b.loaded.Active.Spec.Decide) == 0 {
		return nil
	}
	note := b.pastEvents()
	if note == nil {
		return nil
	}
	if b.request.GetFromFile() && b.request.ImportId != "" {
		note.ImportHash = xxhash.Sum64String(b.request.ImportId)
	}
	if b.isLoad() {
		return b.commitNote(ctx, note)
	}
	_ = b.commitNote(shardcall.WithDeadline(ctx, b.service.Grains.Clock.Now().Add(noteTimeout)), note)
	return nil
}

// isLoad reports whether the events are history, or come from a file.
func (b *Batch) isLoad() bool { return b.request.GetHistory() || b.request.GetFromFile() }

// pastBefore returns the time before which an event of the batch belongs to the past.
func (b *Batch) pastBefore(now int64) int64 {
	switch {
	case b.header.History:
		return math.MaxInt64
	case b.isLoad():
		return now - plan.MaxAhead.Microseconds()
	}
	return now - aggregate.MinLateness
}

// pastEvents returns nil if the batch has none. It counts retries too, because the first attempt may lack its note.
func (b *Batch) pastEvents() *pb.PastEvents {
	note := pb.PastEvents{First: math.MaxInt64, Decided: b.decides() && b.isLoad()}
	before, count := b.pastBefore(b.started), 0
	for i := range b.events {
		at := b.events[i].Time / 1000
		if at == 0 || at >= before || b.results[i].Outcome != actors.Folded {
			continue
		}
		note.Unordered = note.Unordered || note.Decided && (at < note.Last || b.sawIncomplete(i))
		note.First, note.Last = min(note.First, at), max(note.Last, at)
		count++
	}
	if count == 0 || !b.isLoad() && !b.times().mayPrecedeHistory(note.First, b.started) {
		return nil
	}
	return &pb.PastEvents{First: note.First, Last: note.Last, Decided: note.Decided,
		Unordered: note.Unordered || note.Decided && count > 1 && !b.request.GetWaitAll(),
		Duration:  b.service.Apps.Now().UnixMicro() - b.started}
}

func (b *Batch) sawIncomplete(index int) bool {
	stored, _, err := eventlog.DecodeReply(b.results[index].Reply)
	return err != nil || plan.IncompleteValues(stored.Judgment.GetValues()) != nil
}

func (b *Batch) commitNote(ctx context.Context, note *pb.PastEvents) error {
	g := b.service.Grains
	if note.Decided {
		raise(&b.times().watermark, note.Last)
	} else {
		order, err := entities.HistoryOrder(ctx, g, b.app)
		raise(&b.times().watermark, order.Watermark)
		watermark := orderkind.WatermarkFor(order, note)
		if err != nil || note.First >= watermark || !b.feedsBefore(watermark) {
			return err
		}
	}
	_, err := g.CommitToAll(ctx, note, app.OrderGrain(b.app))
	return err
}

// feedsBefore reports whether a new event from before a time can change a feature.
func (b *Batch) feedsBefore(at int64) bool {
	return slices.ContainsFunc(b.indexes(), func(i int) bool { return b.events[i].Time/1000 < at && b.feeds(i) })
}

// feeds reports whether an event can change a feature. An import sends false labels late, because they change none.
func (b *Batch) feeds(index int) bool {
	stored := b.stored(index)
	return b.changesFeatures(*stored) || slices.ContainsFunc(stored.Lines(), b.changesFeatures)
}

func (b *Batch) changesFeatures(stored plan.Stored) bool {
	_, _, given := stored.Labels(0)
	counts := func(l *pb.Labelling) bool { return l.Label.Value || !l.Label.Imported }
	countsLabels := func(s *pb.SeriesSpec) bool { return s.Shape.Labels || s.Shape.Adjusted }
	return len(stored.Deliveries(0)) > 0 ||
		slices.ContainsFunc(given, counts) && slices.ContainsFunc(b.loaded.Active.Series, countsLabels)
}
