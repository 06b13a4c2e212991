package persistence

import (
	"errors"
	"maps"
	"slices"
)

// pruneHeads is how many grains a prune record examines. It is part of the format.
const pruneHeads = 256

// NeedsPruning reports whether the shard may have keys of grains that a split gave away.
func (x *Index) NeedsPruning() bool { return x.descent.divided && !x.floor.pruned }

func (x *Index) prune() error {
	if !x.NeedsPruning() {
		return nil
	}
	from, left := x.floor.pruneFrom, pruneHeads
	x.floor.pruned, x.floor.pruneFrom = true, nil
	return scanFrom(x.store.db, key(x.shard, keyHead), from, func(grain, _ []byte) error {
		if left--; left < 0 {
			x.floor.pruned, x.floor.pruneFrom = false, slices.Clone(grain)
			return errStop
		}
		if !x.Owns(grain) {
			x.deleted[string(grain)] = true
		}
		return nil
	})
}

// dropDeleted removes every key that names a grain in x.deleted. A checkpoint must follow at once.
func (x *Index) dropDeleted() error {
	if len(x.deleted) == 0 {
		return nil
	}
	defer clear(x.deleted)
	replies, replyErr := x.buckets(key(x.shard, keyReply))
	outcomes, outcomeErr := x.buckets(key(x.shard, keyOutcome))
	if err := errors.Join(replyErr, outcomeErr); err != nil {
		return err
	}
	families := slices.Concat(replies, outcomes, [][]byte{key(x.shard, keySnap), key(x.shard, keyPin)})
	for grain := range x.deleted {
		if err := x.dropStored(grain, families); err != nil {
			return err
		}
		delete(x.heads, grain)
		delete(x.covered, grain)
		delete(x.snapshots, grain)
		delete(x.spilled, grain)
	}
	deleted := func(name string) bool { return x.deleted[name[:len(name)-9]] } // grain, 0x00, number
	maps.DeleteFunc(x.replies, func(name string, _ replyAt) bool { return deleted(name) })
	for name, slot := range x.timers.changed {
		if deleted(name) {
			x.dropTimer(slot)
		}
	}
	for name, d := range x.dead {
		if !d.settled && deleted(name) {
			x.closeLetter([]byte(name))
		}
	}
	return nil
}

func (x *Index) dropStored(grain string, families [][]byte) error {
	x.remove(append(key(x.shard, keyHead), grain...))
	x.remove(append(key(x.shard, keyState), grain...))
	prefix := append([]byte(grain), 0)
	for _, family := range families {
		if err := x.removePrefix(slices.Concat(family, prefix), nil); err != nil {
			return err
		}
	}
	timerErr := x.scan(timerGrainKey(nil, x.shard, string(prefix)), func(id, v []byte) error {
		t, err := decodeTimer(slices.Concat(prefix, id), v)
		x.timers.changed[t.Name()] = &timerSlot{Timer: t, stored: t.Due, there: true, gone: true}
		return err
	})
	deadErr := x.scan(append(key(x.shard, keyDead), prefix...), func(seq, _ []byte) error {
		if name := slices.Concat(prefix, seq); !x.dead[string(name)].settled {
			x.closeLetter(name)
		}
		return nil
	})
	return errors.Join(timerErr, deadErr)
}
