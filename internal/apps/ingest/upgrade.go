package ingest

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/granary-dev/granary/internal/apps/capability"
	"github.com/granary-dev/granary/internal/apps/entities"
	"github.com/granary-dev/granary/internal/apps/history"
	"github.com/granary-dev/granary/internal/kinds/app"
	"github.com/granary-dev/granary/internal/kinds/app/eval"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// orderedImport says that an import has no other history after an event time. It saves a search for each request.
type orderedImport struct {
	id    string
	after int64
}

// checkOrder compares a load with the history that the app's order grain does not know. Until that kind is active, no
// outdated decision would be computed again, so a load that is out of order is refused.
func (b *Batch) checkOrder(ctx context.Context) error {
	if !b.isLoad() || len(b.loaded.Active.Spec.Decide) == 0 {
		return nil
	}
	if b.can(capability.HistoryOrder) {
		return b.noteEarlierLoads(ctx)
	}
	past := b.pastIndexes()
	refusal := b.requireOrder(ctx, past)
	if refusal == nil || !b.can(capability.Prefetch) {
		return refusal
	}
	retries, err := known(ctx, b.service, past, func(i int) eventID { return idOf(b.events[i]) })
	if err != nil || len(retries) == 0 {
		return cmp.Or(err, refusal)
	}
	return b.requireOrder(ctx, slices.DeleteFunc(past, func(i int) bool { return slices.Contains(retries, i) }))
}

// pastIndexes returns the events whose order matters to decisions on history.
func (b *Batch) pastIndexes() []int {
	before := b.pastBefore(b.service.Apps.Now().UnixMicro())
	return slices.DeleteFunc(b.indexes(), func(i int) bool {
		at := b.events[i].Time / 1000
		return at == 0 || at >= before || b.routed.Decider == nil && !b.feeds(i)
	})
}

func (b *Batch) requireOrder(ctx context.Context, past []int) error {
	decided := b.routed.Decider != nil
	if decided && len(past) > 1 && (!b.request.WaitAll || !slices.IsSortedFunc(past, b.byTime)) {
		return capability.Refusal("deciding a batch of history that is not sorted by time, or lacks wait_all,")
	}
	precedes, err := b.precedesHistory(ctx, past)
	switch {
	case err != nil:
		return err
	case precedes:
		return capability.Refusal("loading events that may precede the app's stored history")
	case decided && len(b.routed.Labels) > 0:
		return b.requireCurrentKeys(ctx, past)
	}
	return nil
}

func (b *Batch) byTime(i, j int) int { return cmp.Compare(b.events[i].Time, b.events[j].Time) }

// precedesHistory reports whether a decision of another load may have missed one of some events.
func (b *Batch) precedesHistory(ctx context.Context, past []int) (bool, error) {
	if len(past) == 0 {
		return false, nil
	}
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

// requireCurrentKeys refuses events whose keys have moved on, because a trainer would get examples without features.
func (b *Batch) requireCurrentKeys(ctx context.Context, past []int) error {
	type firstUse struct {
		at      int64
		queries []*pb.Query
	}
	keys := map[string]firstUse{}
	for _, i := range slices.Backward(past) {
		row := b.routed.Read(b.events[i].Message.(*pb.Event).Json)
		for _, t := range b.routed.Targets {
			keys[t.GrainKey(row)] = firstUse{b.events[i].Time / 1000, t.Queries}
		}
	}
	delete(keys, "")
	heads, err := entities.Heads(ctx, b.service.Grains, slices.Sorted(maps.Keys(keys)))
	for key, head := range heads {
		if eval.IsLate(keys[key].at, head.Newest, keys[key].queries) {
			return capability.Refusal("loading history for keys that already have later events")
		}
	}
	return err
}

// noteEarlierLoads gives the order grain a watermark if the load precedes history from before that kind was active.
// The load's own note then marks that history as outdated.
func (b *Batch) noteEarlierLoads(ctx context.Context) error {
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
