package backup

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/granary-dev/granary/apps/revise/erase"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence"
	"github.com/granary-dev/granary/persistence/journal"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// completeErasures deletes every grain that was erased before the backup, if the replay has met a hole. It does so on
// all shards, because a case must not outlive its owner.
func (w *restoration) completeErasures(ctx context.Context) error {
	if len(w.firstHole) == 0 {
		return nil
	}
	w.result.SkippedErased = true
	l, err := w.openLater(ctx, w.target, true)
	if err != nil {
		return err
	}
	err = w.checkHoles(l)
	if err != nil {
		return err
	}
	err = w.repeatRedactions(ctx)
	if err != nil {
		return err
	}
	needed, err := w.neededParts(ctx, l)
	if err == nil {
		err = w.addUnfinished(needed)
	}
	if err != nil {
		return err
	}
	err = w.skipErasedDeliveries(ctx, l)
	if err != nil {
		return err
	}
	for g := range w.redelivered {
		f, err := l.fateOf(g)
		if err != nil {
			return err
		}
		if f == erased && w.requested(g) { // the delivery to a surviving grain may have expired
			w.deletions.of(erase.Marker(g)).grain = g
		}
	}
	for _, x := range w.shards {
		err := eachGrain(ctx, x, func(string) bool { return true }, func(page []grains.Ref) error {
			return w.deleteErased(x, l, slices.DeleteFunc(page, func(g grains.Ref) bool { return needed[g] }))
		})
		if err != nil {
			return err
		}
	}
	return w.refillOutboxes(ctx)
}

// checkHoles fails if more than single grains is missing from the replay.
func (w *restoration) checkHoles(l *laterState) error {
	for _, shard := range slices.Sorted(maps.Keys(w.firstHole)) {
		marks := l.shards[shard-1].Archive.Manifest().Marks
		for _, name := range slices.Sorted(maps.Keys(marks)) {
			expiry := strings.HasPrefix(name, "kind/") || strings.HasPrefix(name, "stream/")
			if expiry && marks[name] >= w.firstHole[shard] {
				return fmt.Errorf("shard %d: %w: %s has expired up to index %d", shard, errHistoryGone, name, marks[name])
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(l.removedApps)) {
		if l.removedApps[name] <= l.lastHole {
			return fmt.Errorf("%w: app %s was deleted and erased", errHistoryGone, name)
		}
	}
	if l.removedMessaging {
		return fmt.Errorf("%w: a topic, subscription or view was removed", errHistoryGone)
	}
	return l.gap
}

// neededParts returns the parts of lists and backfills that the restored apps use. It fails if one is incomplete.
// The part of a list never changes, so the copy in the earlier backup is as good as an erased one.
func (w *restoration) neededParts(ctx context.Context, l *laterState) (map[grains.Ref]bool, error) {
	needed := map[grains.Ref]bool{}
	hasParts := func(kind string) bool { return kind == app.RegistryKind || kind == app.ListsKind }
	for _, x := range w.shards {
		err := eachGrain(ctx, x, hasParts, func(page []grains.Ref) error {
			for _, g := range page {
				err := w.addParts(needed, l, g)
				if err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	for part := range needed {
		head, err := headOf(w.shardOf(part), part)
		if err != nil {
			return nil, err
		}
		f, err := l.fateOf(part)
		if err != nil {
			return nil, err
		}
		if f == erased && (head.Seq == 0 || part.Kind == app.BackfillKind) {
			return nil, fmt.Errorf("%w: a list or backfill of that moment needs the erased grain %s", errHistoryGone, part)
		}
	}
	return needed, nil
}

func (w *restoration) addParts(parts map[grains.Ref]bool, l *laterState, owner grains.Ref) error {
	f, err := l.fateOf(owner)
	if err != nil || f == erased {
		return err
	}
	kind := appKind(owner.Kind)
	if owner.Kind == app.ListsKind {
		state := &pb.Lists{}
		err = w.readState(kind, owner.Key, state)
		for _, list := range state.Named {
			for _, key := range list.Parts {
				parts[grains.Ref{Kind: app.ListPartKind, Key: key}] = true
			}
		}
		return err
	}
	state := &pb.App{}
	err = w.readState(kind, owner.Key, state)
	for i := range state.Backfill.GetBounds() {
		_, key, _ := strings.Cut(app.PartGrain(owner.Key, state.Backfill.Since, i), "/")
		parts[grains.Ref{Kind: app.BackfillKind, Key: key}] = true
	}
	return err
}

// skipErasedDeliveries moves each inbox past the sends whose deliveries were erased. The new cluster would otherwise
// deliver them again, and so create the erased grains. An inbox is one position, so it cannot skip a send that follows
// one in flight.
func (w *restoration) skipErasedDeliveries(ctx context.Context, l *laterState) error {
	for _, source := range w.shards {
		last := map[uint64]*entry.Record{} // by target shard
		blocked := map[uint64]bool{}       // an earlier send is still to be delivered
		err := w.eachSend(ctx, source, func(s send, from *entry.Record, to grains.Ref) {
			target := w.shardOf(to)
			switch {
			case !target.Inbox.Mark(s.shard).Less(s.Mark):
			case l.inFlight[s] || l.shardOf(to).Inbox.Mark(s.shard).Less(s.Mark):
				blocked[target.Lineage()] = true
			case blocked[target.Lineage()]:
				w.redelivered[to] = true
			default:
				last[target.Lineage()] = erasedDelivery(s, from)
			}
		})
		if err != nil {
			return err
		}
		for shard, rec := range last {
			x := w.shards[shard-1]
			rec.Time = x.LastTime()
			err := appendEntry(x, func(b *entry.Builder, _ uint64) error {
				b.Append(&entry.Record{Type: entry.CompactionMark, Time: rec.Time, Reason: erasedReason})
				b.Append(rec)
				return nil
			})
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// eachSend calls fn with a shard's own sends above its log floor.
func (w *restoration) eachSend(ctx context.Context, x persistence.Rebuild,
	fn func(s send, from *entry.Record, to grains.Ref),
) error {
	return w.eachLogged(ctx, x, func(index uint64, rec *entry.Record) error {
		for i, f := range rec.Effects {
			if f.Type == entry.Send {
				mark := persistence.Mark{Index: index, Ordinal: rec.Ordinal, Effect: uint32(i)}
				fn(send{x.Lineage(), mark}, rec, grains.Ref{Kind: f.Kind, Key: string(f.Key)})
			}
		}
		return nil
	})
}

// eachLogged calls fn with a shard's own records above its log floor.
func (w *restoration) eachLogged(ctx context.Context, x persistence.Rebuild,
	fn func(index uint64, rec *entry.Record) error,
) error {
	chain := journal.Chain{Data: x.Floor().Data, LineageOf: x.Splits.LineageOf}
	for e, err := range w.store.LogEntries(x.Lineage(), x.Floor().Index) {
		if err != nil {
			return err
		}
		for rec, err := range chain.Records(e) {
			if err == nil && x.Splits.LineageOf(e.GetIndex()) == x.Lineage() {
				err = fn(e.GetIndex(), rec)
			}
			if err != nil {
				return err
			}
		}
	}
	return ctx.Err()
}

// deleteErased deletes those of a shard's grains that the later backup has no records of.
func (w *restoration) deleteErased(x persistence.Rebuild, l *laterState, candidates []grains.Ref) error {
	var gone []grains.Ref
	for _, g := range candidates {
		f, err := l.fateOf(g)
		if err != nil {
			return err
		}
		if f != erased || w.spares(g) {
			continue
		}
		gone = append(gone, g)
		if w.requested(g) && !w.redelivered[g] {
			w.result.StillErased = append(w.result.StillErased, Erasure{Grain: g.String()})
		}
	}
	if len(gone) == 0 {
		return nil
	}
	return appendEntry(x, func(b *entry.Builder, index uint64) error {
		return appendTombstones(b, x, index, x.LastTime(), gone)
	})
}

// appendEntry extends a journal by the records that fill adds to the entry with an index.
func appendEntry(x persistence.Rebuild, fill func(b *entry.Builder, index uint64) error) error {
	applied, term := x.Applied()
	h := entry.Header{Lineage: x.Lineage(), Term: max(term, 1), Index: applied + 1, Previous: x.LastData()}
	var b entry.Builder
	b.Reset(x.LastTime())
	err := fill(&b, h.Index)
	if err != nil {
		return err
	}
	err = x.Append(&raftpb.Entry{Index: &h.Index, Term: &h.Term, Data: b.Close(h)})
	if err != nil {
		return err
	}
	return x.Checkpoint(x.Outbox.Delivered(), 0)
}
