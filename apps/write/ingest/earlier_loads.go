package ingest

import (
	"cmp"
	"context"
	"slices"

	"github.com/granary-dev/granary/apps/stored/entities"
	"github.com/granary-dev/granary/apps/stored/history"
	"github.com/granary-dev/granary/grains/app"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// orderedImport says that an import has no other history after an event time. It saves a search for each request.
type orderedImport struct {
	id    string
	after int64
}

// pastIndexes returns the events whose order matters to decisions on history.
func (b *Batch) pastIndexes() []int {
	before := b.pastBefore(b.service.Apps.Now().UnixMicro())
	return slices.DeleteFunc(b.indexes(), func(i int) bool {
		at := b.events[i].Time / 1000
		return at == 0 || at >= before || b.routed.Decider == nil && !b.feeds(i)
	})
}

func (b *Batch) byTime(i, j int) int { return cmp.Compare(b.events[i].Time, b.events[j].Time) }

// precedesHistory reports whether a decision of another load may have missed one of some events.
func (b *Batch) precedesHistory(ctx context.Context, past []int) (bool, error) {
	id, first := b.request.ImportId, b.events[slices.MinFunc(past, b.byTime)].Time/1000
	if known := b.times().ordered.Load(); id != "" && known != nil && known.id == id && known.after <= first {
		return false, nil
	}
	sent := map[string]bool{} // an earlier attempt may have stored some
	for i := range b.events {
		sent[b.events[i].Message.(*pb.Event).Json] = true
	}
	isOwn := func(e *pb.Event) bool { return id != "" && e.ImportId == id || e.Type == b.routed.Name && sent[e.Json] }
	found, err := history.NewSerialReader(b.loaded, b.service.Locate).MayHaveHistoryAfter(ctx, first, isOwn)
	if err == nil && !found {
		b.times().ordered.Store(&orderedImport{id, first})
	}
	return found, err
}

// noteEarlierLoads gives the order grain a watermark if the load precedes history that a release before 0.6.0 stored.
// The load's own note then marks that history as outdated.
func (b *Batch) noteEarlierLoads(ctx context.Context) error {
	if !b.isLoad() || len(b.loaded.Active.Spec.Decide) == 0 {
		return nil
	}
	s, times := b.service, b.times()
	if times.allNoted.Load() {
		return nil
	}
	past := b.pastIndexes()
	if len(past) == 0 {
		return nil
	}
	order, err := entities.HistoryOrder(ctx, s.Grains, b.app)
	if err != nil {
		return err
	}
	if order.Watermark > 0 || !s.Apps.PredatesLineage(ctx, b.loaded) {
		times.allNoted.Store(true)
		return nil
	}
	precedes, err := b.precedesHistory(ctx, past)
	if !precedes {
		return err
	}
	now := s.Apps.Now().UnixMicro()
	_, err = s.Grains.CommitToAll(ctx, &pb.PastEvents{First: now, Last: now, Decided: true}, app.OrderGrain(b.app))
	return err
}
