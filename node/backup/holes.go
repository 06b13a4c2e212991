package backup

import (
	"bytes"
	"context"
	"fmt"
	"math"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence"
	"github.com/granary-dev/granary/persistence/journal"
)

// An erasure leaves holes in the journal: placeholders instead of all records of a grain, including its tombstone.
// The grain's state at the restored moment is then unknown, so the restore deletes it again. This file handles the
// holes during the replay, and erased.go completes the work afterwards.

// erasedReason marks the records that a restore writes for erased ones.
var erasedReason = []byte("erased before the backup was taken")

// bridgeHoles returns the data to store for an entry at or after a hole. It fails if a surviving grain lacks records.
func (w *restoration) bridgeHoles(ctx context.Context, x persistence.Rebuild, data []byte, rewritten bool,
) ([]byte, error) {
	r, err := entry.Open(data)
	if err == nil {
		err = checkSeqs(x, r)
	}
	if err != nil || !rewritten {
		return data, err
	}
	var b entry.Builder
	b.Reset(r.Header.TimeBase)
	last := x.LastTime()
	for rec, err := range journal.Records(r) {
		if err != nil {
			return nil, err
		}
		switch rec.Type {
		case entry.CompactionMark:
			rec.Reason = erasedReason
		case entry.Replacement:
			w.replaced[grainOf(rec)] = true
		}
		last = max(last, rec.Time)
		b.Append(rec)
	}
	if shard := x.Lineage(); w.firstHole[shard] == 0 {
		w.firstHole[shard] = r.Header.Index
		// The lost tombstone of a grain that is created again was in this entry or a later one.
		recreated, err := w.recreated(ctx, x, r.Header.Index)
		if err == nil {
			err = appendTombstones(&b, x, r.Header.Index, last, recreated)
		}
		if err != nil {
			return nil, err
		}
	}
	return b.Close(r.Header), nil
}

// checkSeqs fails if a record does not follow the last one of its grain.
func checkSeqs(x persistence.Rebuild, r *entry.Reader) error {
	checked := map[grains.Ref]bool{}
	for rec, err := range journal.Records(r) {
		if err != nil {
			return err
		}
		g := grainOf(rec)
		if !rec.Type.Numbered() || checked[g] {
			continue
		}
		checked[g] = true
		head, err := headOf(x, g)
		if err != nil {
			return err
		}
		if rec.Seq != head.Seq+1 {
			return fmt.Errorf("%w of the kind %s before index %d", errHistoryGone, g.Kind, r.Header.Index)
		}
	}
	return nil
}

// recreated returns the grains of a shard that start again from an index on without a tombstone in between.
func (w *restoration) recreated(ctx context.Context, x persistence.Rebuild, from uint64) ([]grains.Ref, error) {
	var found []grains.Ref
	ended := map[grains.Ref]bool{}
	visit := func(rec *entry.Record) error {
		g := grainOf(rec)
		if ended[g] || rec.Type != entry.Tombstone && (rec.Seq != 1 || !rec.Type.Numbered()) {
			return nil
		}
		head, err := headOf(x, g)
		if head.Seq > 0 {
			ended[g] = true
		}
		if head.Seq > 0 && rec.Seq == 1 {
			found = append(found, g)
		}
		return err
	}
	owners := map[uint64]bool{x.Lineage(): true} // the shards that will have its grains
	for _, s := range w.target.Shards[:len(w.ends)] {
		owners[s.ID] = owners[s.ID] || owners[s.Parent] && s.SplitIndex > from
		if !owners[s.ID] {
			continue
		}
		err := w.eachRecord(ctx, s.ID, from, visit)
		if err != nil {
			return nil, err
		}
	}
	return found, nil
}

// eachRecord calls fn with the records that a shard replays from an index on.
func (w *restoration) eachRecord(ctx context.Context, shard, from uint64, fn func(*entry.Record) error) error {
	return w.entries(ctx, shard, func(r *entry.Reader) error {
		if r.Header.Index < from {
			return nil
		}
		for rec, err := range journal.Records(r) {
			if err != nil {
				return err
			}
			if !w.ends.has(entry.Position{Lineage: shard, Index: r.Header.Index, Ordinal: rec.Ordinal}) {
				return errStop
			}
			err = fn(rec)
			if err != nil {
				return err
			}
		}
		return nil
	})
}

func appendTombstones(b *entry.Builder, x persistence.Rebuild, index uint64, time int64, refs []grains.Ref) error {
	for _, g := range refs {
		head, err := headOf(x, g)
		if err != nil {
			return err
		}
		b.Append(&entry.Record{Type: entry.Tombstone, Kind: g.Kind, Key: []byte(g.Key), Seq: head.Seq + 1,
			Back: index - head.Last, Time: time, Reason: erasedReason})
	}
	return nil
}

// erasedDelivery returns a record that receives a send without any effect: an answer to an event that does not exist.
func erasedDelivery(s send, from *entry.Record) *entry.Record {
	f := from.Effects[s.Effect]
	return &entry.Record{Type: entry.Answer, Kind: f.Kind, Key: bytes.Clone(f.Key), Seq: math.MaxInt64, Event: f.Event,
		Cause:  entry.Position{Lineage: s.shard, Index: s.Index, Ordinal: s.Ordinal},
		Sender: entry.Sender{Shard: s.shard, Effect: s.Effect, Kind: from.Kind, Key: bytes.Clone(from.Key)},
		Hops:   from.Hops + 1, Reason: erasedReason}
}
