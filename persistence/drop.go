package persistence

import (
	"errors"
	"slices"
)

// pruneHeads is how many grains a prune record examines. It is part of the format.
const pruneHeads = 256

// NeedsPruning reports whether the shard may have keys of grains that a split gave away.
func (x *Splits) NeedsPruning() bool { return x.descent.divided && !x.floor.pruned }

// prune examines the next heads, and adds the grains that the shard does not own to deleted.
func (x *Splits) prune(deleted map[string]bool) error {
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
			deleted[string(grain)] = true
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
	buckets := slices.Concat(replies, outcomes)
	for grain := range x.deleted {
		if err := x.dropGrain(grain, buckets); err != nil {
			return err
		}
	}
	deleted := func(name string) bool { return x.deleted[name[:len(name)-9]] } // grain, 0x00, number
	x.Replies.dropAdded(deleted)
	x.Timers.dropChanged(deleted)
	x.DeadLetters.dropChanged(deleted)
	return nil
}

// dropGrain removes the stored keys of a grain. buckets are the prefixes of the reply and outcome keys.
func (x *Index) dropGrain(grain string, buckets [][]byte) error {
	x.Heads.drop(grain)
	prefix := append([]byte(grain), 0)
	for _, bucket := range buckets {
		if err := x.removePrefix(slices.Concat(bucket, prefix), nil); err != nil {
			return err
		}
	}
	if err := x.Snapshots.drop(grain); err != nil {
		return err
	}
	if err := x.Pins.drop(grain); err != nil {
		return err
	}
	return errors.Join(x.Timers.dropStored(prefix), x.DeadLetters.dropStored(prefix))
}
