package persistence

import (
	"errors"
	"fmt"

	"github.com/granary-dev/granary/internal/entry"
)

// lifecycle is the part of an [Index] that storage records change.
type lifecycle struct {
	upgraded bool // the shard has applied a storage record, and has the keys of format 3
	manifest Manifest
	floor    floorState
	local    localState
	expired  int64      // ids and results in buckets below this one are gone
	steps    []Boundary // earlier floors above the start of the log
	// covered caches the next snapshot of grains that have nothing left below the floor. Consecutive steps mostly meet
	// the same grains.
	covered map[string]SnapshotPointer

	// What the current entry has left to do.
	deleted         map[string]bool
	erasures        map[string]Erasure
	dirty, needSync bool
}

func (x *Index) openLifecycle() error {
	db := x.store.db
	var manifestErr, floorErr, localErr error
	x.manifest, manifestErr = loadManifest(db, x.shard)
	x.floor, x.upgraded, floorErr = loadFloorState(db, x.shard)
	x.local, localErr = loadLocal(db, x.shard)
	if err := errors.Join(manifestErr, floorErr, localErr); err != nil {
		return err
	}
	if x.local.truncated.Index != x.at.floor || x.at.floor > x.floor.Index || x.floor.Index > x.manifest.Sealed {
		return fmt.Errorf("%w: the log starts after index %d, but is recorded as truncated to %d, with floor %d and "+
			"sealed to %d", entry.ErrCorrupt, x.at.floor, x.local.truncated.Index, x.floor.Index, x.manifest.Sealed)
	}
	if !x.upgraded && x.at.lastData > 0 {
		x.local.lastEvent, x.local.unsealed = x.at.lastData, x.estimateLogBytes()
	}
	x.deleted, x.erasures = map[string]bool{}, map[string]Erasure{}
	x.local.noteReplicas(x.at.conf)
	return nil
}

// logSamples is the number of entries from which the size of a log is estimated.
const logSamples = 16

// estimateLogBytes extrapolates from evenly spaced entries of an untruncated log. It can be rough, because it only
// times the first seals. Pebble's own estimate would vary with the timing of flushes and compactions.
func (x *Index) estimateLogBytes() uint64 {
	samples, sum := min(logSamples, x.at.index), uint64(0)
	for i := range samples {
		index := 1 + (2*i+1)*x.at.index/(2*samples)
		value, err := x.store.get(logKey(nil, x.shard, index))
		if err != nil {
			break // readers of the entry report corruption
		}
		sum += uint64(len(value))
	}
	return sum * x.at.index / samples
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
		return x.changeManifest(r)
	case entry.Floor:
		return x.raiseFloor(r.Seq)
	}
	return x.prune()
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
	if err := errors.Join(x.dropDeleted(), x.storeErasures()); err != nil {
		return fmt.Errorf("shard %d index %d: %w", x.shard, x.at.index, err)
	}
	if err := x.writeThrough(); err != nil || !sync {
		return err
	}
	return x.store.Sync()
}

// writeThrough is a checkpoint that does not postpone the owner's next one.
func (x *Index) writeThrough() error {
	defer func(records, bytes int) { x.records, x.bytes, x.stated = records, bytes, 0 }(x.records, x.bytes)
	return x.Checkpoint(x.outbox, 0)
}

// checkpointLifecycle adds the keys of format 3 to the next checkpoint.
func (x *Index) checkpointLifecycle(idsBefore int64) {
	if !x.upgraded {
		return
	}
	x.set(key(x.shard, keyFloor), x.floor.append(nil))
	x.set(key(x.shard, keyLocal), x.local.append(nil))
	if oldest := idsBefore / bucketMicros; oldest > x.expired {
		x.expired = oldest
		for _, typ := range [...]byte{keyOutcome, keyIDReceipt} {
			x.removeRange(key(x.shard, typ), appendBucket(key(x.shard, typ), uint64(oldest)))
		}
	}
}

// raiseFormat makes earlier releases refuse the store. It must precede the first use of the format.
func (s *Store) raiseFormat(format int) error {
	return s.change(func(id *Identity) (bool, error) {
		changed := id.Format < format
		id.Format = max(id.Format, format)
		return changed, nil
	})
}
