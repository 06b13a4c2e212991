package persistence

import (
	"bytes"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence/pebbledb"
)

// core is what the families of an [Index] share: the store, the position in the log, and the batch of the next
// checkpoint. Each family embeds a pointer to it, and names any other family that it reads in a field.
//
// A family reads the store, which is as of the last checkpoint, and keeps later changes in memory. Reads do not see
// the batch: a family that adds to it must also remember the change, unless a checkpoint follows at once.
type core struct {
	store *Store
	shard uint64
	at    applied
	floor floorState

	records, bytes int            // applied since the last checkpoint
	writes         pebbledb.Batch // states and other writes for the next checkpoint
	written        int            // bytes of them at the last checkpoint; there will be about as many for the next

	keyBuf, valueBuf []byte // scratch space, valid until the next call to any family
}

func (x *core) belowFloor(index uint64) bool { return index != 0 && index <= x.floor.Index }

// grain returns the grain of a record in the form of [AppendGrain], in keyBuf.
func (x *core) grain(r *entry.Record) []byte {
	x.keyBuf = AppendGrain(x.keyBuf[:0], r.Tenant, r.Kind, r.Key)
	return x.keyBuf
}

// scan calls fn for each key that begins with prefix, with what follows the prefix. Both slices are valid in fn only.
func (x *core) scan(prefix []byte, fn func(rest, value []byte) error) error {
	return scan(x.store.db, prefix, fn)
}

// buckets returns the prefixes of the time buckets that have keys under a prefix.
func (x *core) buckets(prefix []byte) (all [][]byte, err error) {
	it, err := x.store.db.NewIter(&pebble.IterOptions{LowerBound: prefix, UpperBound: successor(prefix)})
	if err != nil {
		return nil, damage(err)
	}
	defer it.Close()
	for ok := it.First(); ok; ok = it.SeekGE(successor(all[len(all)-1])) {
		if len(it.Key()) < len(prefix)+8 {
			return nil, fmt.Errorf("key %x: %w", it.Key(), entry.ErrCorrupt)
		}
		all = append(all, bytes.Clone(it.Key()[:len(prefix)+8]))
	}
	return all, damage(it.Error())
}

// batch returns the writes of the next checkpoint.
func (x *core) batch() pebbledb.Batch {
	if x.writes.IsZero() {
		x.writes = x.store.db.NewBatchWithSize(x.written)
	}
	return x.writes
}

// set, remove and removeRange take effect at the next checkpoint. A batch without an index cannot fail.
func (x *core) set(k, v []byte)                 { _ = x.batch().Set(k, v, nil) }
func (x *core) remove(k []byte)                 { _ = x.batch().Delete(k, nil) }
func (x *core) removeRange(lower, upper []byte) { _ = x.batch().DeleteRange(lower, upper, nil) }

// removePrefix removes the stored keys with a prefix whose rest is below a limit, or all of them if that is nil. It
// deletes key by key, because many small range tombstones slow every read.
func (x *core) removePrefix(prefix, limit []byte) error {
	return x.scan(prefix, func(rest, _ []byte) error {
		if limit != nil && bytes.Compare(rest, limit) >= 0 {
			return errStop
		}
		x.remove(append(bytes.Clone(prefix), rest...))
		return nil
	})
}

// takeBatch returns the writes so far for a checkpoint to complete, commit and close.
func (x *core) takeBatch() pebbledb.Batch {
	b := x.writes
	x.writes, x.written = pebbledb.Batch{}, 0
	if b.IsZero() {
		return x.store.NewBatch()
	}
	x.written = b.Len()
	return b
}

// mustWrite takes the result of a write to a batch in memory, which cannot fail.
func mustWrite(err error) {
	if err != nil {
		panic(err)
	}
}
