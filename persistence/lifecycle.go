package persistence

import (
	"errors"
	"fmt"

	"github.com/granary-dev/granary/internal/entry"
)

// openLifecycle loads the keys of format 3, and checks that start <= floor <= sealed.
func (x *Index) openLifecycle() error {
	db := x.store.db
	var manifestErr, floorErr, localErr error
	x.Archive.manifest, manifestErr = loadManifest(db, x.shard)
	x.floor, x.upgraded, floorErr = loadFloorState(db, x.shard)
	x.Local.state, localErr = loadLocal(db, x.shard)
	if err := errors.Join(manifestErr, floorErr, localErr, x.Erasures.open()); err != nil {
		return err
	}
	truncated, sealed := x.Local.state.truncated.Index, x.Archive.manifest.Sealed
	if truncated != x.at.floor || x.at.floor > x.floor.Index || x.floor.Index > sealed {
		return fmt.Errorf("%w: the log starts after index %d, but is recorded as truncated to %d, with floor %d and "+
			"sealed to %d", entry.ErrCorrupt, x.at.floor, truncated, x.floor.Index, sealed)
	}
	if !x.upgraded && x.at.lastData > 0 {
		x.Local.state.lastEvent, x.Local.state.unsealed = x.at.lastData, x.Local.estimateLogBytes()
	}
	x.Local.state.noteReplicas(x.at.conf)
	return nil
}

// applyMaintenance applies a record that is alone in its entry. It checkpoints first, so that the record works on
// stored keys only.
func (x *Index) applyMaintenance(r *entry.Record) error {
	if x.reader.Count != 1 {
		return fmt.Errorf("%w: a %v record is not alone in its entry", entry.ErrCorrupt, r.Type)
	}
	if err := x.writeThrough(); err != nil {
		return err
	}
	x.dirty, x.at.lastTime = true, max(x.at.lastTime, r.Time)
	switch r.Type {
	case entry.Manifest:
		x.needSync = true // a crash must not bring back a manifest whose objects were collected
		return x.Archive.apply(r)
	case entry.Floor:
		return x.raiseFloor(r.Seq)
	}
	return x.Splits.prune(x.deleted)
}

// erase deletes the grain of a record at the end of the entry, and hides its records up to the index through.
func (x *Index) erase(r *entry.Record, through, at uint64) {
	grain := string(x.grain(r))
	x.dirty, x.deleted[grain] = true, true
	x.Erasures.note(grain, Erasure{Through: through, At: at, Time: r.Time})
}

// finishEntry stores the effects of an entry's storage records, which have no copy in memory.
func (x *Index) finishEntry() error {
	if !x.dirty {
		return nil
	}
	if !x.upgraded {
		if err := x.store.raiseFormat(floorFormat); err != nil {
			return err
		}
	}
	sync := x.needSync
	x.upgraded, x.dirty, x.needSync = true, false, false
	if err := errors.Join(x.dropDeleted(), x.Erasures.write()); err != nil {
		return fmt.Errorf("shard %d index %d: %w", x.shard, x.at.index, err)
	}
	if err := x.writeThrough(); err != nil || !sync {
		return err
	}
	return x.store.Sync()
}

// writeThrough is a checkpoint that does not postpone the owner's next one.
func (x *Index) writeThrough() error {
	defer func(records, bytes int) { x.records, x.bytes, x.written = records, bytes, 0 }(x.records, x.bytes)
	return x.Checkpoint(x.Outbox.delivered, 0)
}

// raiseFormat makes earlier releases refuse the store. It must precede the first use of the format.
func (s *Store) raiseFormat(format int) error {
	return s.change(func(id *Identity) (bool, error) {
		changed := id.Format < format
		id.Format = max(id.Format, format)
		return changed, nil
	})
}
