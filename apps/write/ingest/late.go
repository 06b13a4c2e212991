package ingest

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps/stored/entities"
	"github.com/granary-dev/granary/apps/stored/eventlog"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/eval"
	"github.com/granary-dev/granary/grains/app/kinds/entitykind"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// lateReplay computes the features of live events whose keys have moved on, from the keys' histories. The
// values travel with the events, as prefetched ones do. Without them, a decision lists its features as incomplete.
type lateReplay struct {
	*Batch
	heads map[string]entities.Head
	// records has the history of each key that was read, and added the samples of the events that were passed.
	records map[string][]eventlog.Record
	added   map[string][]eventlog.Record
	// budget is the number of records that may still be replayed.
	budget int
}

// lateEvent is one that is older than the allowed lateness.
type lateEvent struct {
	*actors.Event
	row   plan.Row
	index int
}

// replayForLateEvents takes the events of the next commits. Loads are left to training sets, which read each key once.
// It returns how many are ready. In an attempt, an event waits for the outcome of an earlier one with the same limit.
func (b *Batch) replayForLateEvents(ctx context.Context, events []actors.Event) (ready int) {
	if b.routed.Decider == nil || !b.mayHaveLateEvent(events) || b.err != nil {
		return len(events)
	}
	var late []lateEvent
	keys, allowed := map[string]bool{}, b.allowedLateness()
	for i := range events {
		if e := &events[i]; e.Time != 0 && b.started-e.Time/1000 > allowed {
			late = append(late, lateEvent{e, b.routed.Read(e.Message.(*pb.Event).Json), i})
			for _, key := range b.routed.AppendGrainKeys(nil, late[len(late)-1].row) {
				keys[key] = true
			}
		}
	}
	delete(keys, "")
	if len(keys) == 0 {
		return len(events)
	}
	clock := b.service.Grains.Clock
	heads, err := entities.Heads(shardcall.WithDeadline(ctx, clock.Now().Add(noteTimeout)), b.service.Grains,
		slices.Sorted(maps.Keys(keys)))
	if err != nil {
		return len(events)
	}
	for _, head := range heads {
		raise(&b.times().newest, head.Newest)
	}
	r := lateReplay{Batch: b, heads: heads, records: map[string][]eventlog.Record{},
		added: map[string][]eventlog.Record{}, budget: entities.MaxReplayed}
	ctx = shardcall.WithDeadline(ctx, clock.Now().Add(grains.MaxLookupTimeout))
	seen := map[eventID]bool{}
	for _, e := range late {
		if b.attempts != nil && r.sharesLimit(e) {
			return e.index
		}
		if id := idOf(*e.Event); id.id == "" || !seen[id] {
			seen[id] = true
			r.attach(ctx, e)
		}
	}
	return len(events)
}

func (r *lateReplay) sharesLimit(e lateEvent) bool {
	return slices.ContainsFunc(r.routed.Targets, func(t *plan.Target) bool {
		key := t.GrainKey(e.row)
		return r.added[key] != nil && replaysLimit(t, e.Time/1000, r.heads[key].Newest)
	})
}

func (b *Batch) mayHaveLateEvent(events []actors.Event) bool {
	first, last := b.started, int64(0)
	for i := range events {
		at := cmp.Or(events[i].Time, b.started*1000) / 1000
		first, last = min(first, at), max(last, at)
	}
	times := b.times()
	defer raise(&times.newest, last)
	if b.isLoad() || b.started-first <= plan.MaxAhead.Microseconds() {
		return false
	}
	mayPassLimit := func(t *plan.Target) bool { return replaysLimit(t, first, b.started) }
	if b.attempts != nil && b.attempts.replays && slices.ContainsFunc(b.routed.Targets, mayPassLimit) {
		return true
	}
	allowed := b.allowedLateness()
	return b.started-first > allowed && times.mayBeLate(first, b.started, allowed)
}

func (b *Batch) allowedLateness() int64 {
	allowed := int64(math.MaxInt64)
	for _, t := range b.routed.Targets {
		for _, q := range t.Queries {
			allowed = min(allowed, eval.AllowedLateness(q))
		}
	}
	return allowed
}

func (r *lateReplay) attach(ctx context.Context, e lateEvent) {
	var all []*pb.Prefetched
	at, replayed := e.Time/1000, false
	for _, t := range r.routed.Targets {
		key := t.GrainKey(e.row)
		if key == "" || t.Repeats(e.row) {
			continue
		}
		p := &pb.Prefetched{Stamp: entitykind.PrefetchStamp(t, key)}
		if eval.IsLate(at, r.heads[key].Newest, t.Queries) {
			p.Values = r.features(ctx, t, key, at)
		}
		// With a seq, the values replace only the inexact ones of the state. The owner's has the batch so far.
		if p.Values != nil && (key == e.Key || r.attempts != nil && t.HasLimit()) {
			p.Seq = r.heads[key].Seq
		}
		all, replayed = append(all, p), replayed || p.Values != nil
	}
	if replayed {
		e.Message.(*pb.Event).Prefetched = all
		e.Transient, _ = (&pb.Event{Prefetched: all}).MarshalVT() // it cannot fail
	}
	if replayed && !r.isStored(ctx, e) {
		r.addSamples(e)
	}
}

// addSamples lets the later events of the batch count an event.
func (r *lateReplay) addSamples(e lateEvent) {
	for _, t := range r.routed.Targets {
		if key := t.GrainKey(e.row); key != "" {
			var samples aggregate.Builder
			fact := plan.Fact{}
			if t.HasGuard() { // a limit counts it as approved
				fact.Decision = &appv1.Decision{Outcome: spec.Approve}
			}
			t.Sample(&samples, e.row, fact, e.Time/1000, 0)
			update, _ := samples.Update.MarshalVT() // it cannot fail
			r.added[key] = append(r.added[key], eventlog.Record{Type: app.UpdateType, Payload: update})
		}
	}
}

// isStored reports whether an event is a retry, which the histories have already.
func (r *lateReplay) isStored(ctx context.Context, e lateEvent) bool {
	if len(r.events) == 1 {
		return false
	}
	req := &pb.PrecheckRequest{Events: []*pb.PrecheckEvent{{Owner: e.Key, Source: e.Source, Id: e.ID}}}
	res, err := precheckMethod.OnGrain(ctx, r.service.Grains.Caller, grains.Ref{Kind: app.EntityKind, Key: e.Key}, req)
	return err == nil && len(res.Known) > 0
}

// features returns nil if the key's history is too long, has expired or cannot be read.
func (r *lateReplay) features(ctx context.Context, t *plan.Target, key string, at int64) []byte {
	length := int(r.heads[key].Seq)
	if length > min(eval.MaxLateRecords, r.budget) {
		return nil
	}
	r.budget -= length
	records, read := r.records[key]
	if !read {
		records = r.history(ctx, key)
		r.records[key] = records
	}
	if records == nil {
		return nil
	}
	_, name, _ := plan.SplitKey(key)
	queries := t.QueriesFor(false)
	states, err := eval.LateStates(r.loaded.Layout(name), queries, at, eval.Live, func(replay *aggregate.Replay) error {
		return eventlog.ReplayAll(replay, slices.Concat(records, r.added[key]))
	})
	if err != nil {
		return nil
	}
	var values []byte
	for i, state := range states {
		values = eval.AppendFeatures(values, state, queries[i:i+1], at, eval.Live)
	}
	return values
}

func (r *lateReplay) history(ctx context.Context, key string) (all []eventlog.Record) {
	for record, err := range eventlog.Records(ctx, r.service.Grains, key, 1, r.heads[key].Seq) {
		if err != nil {
			return nil
		}
		all = append(all, record)
	}
	return all
}
