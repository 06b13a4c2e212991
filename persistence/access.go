package persistence

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"github.com/granary-dev/granary/internal/entry"
)

// errStop ends a scan early and without an error.
var errStop = errors.New("stop")

// read returns a copy of a value, or nil if the key is missing.
func read(r pebble.Reader, k []byte) ([]byte, error) {
	v, closer, err := r.Get(k)
	if errors.Is(err, pebble.ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, damage(err)
	}
	defer closer.Close()
	return append([]byte{}, v...), nil
}

// scan calls fn for each key with a prefix, with the rest of the key. The slices are valid only during the call.
func scan(r pebble.Reader, prefix []byte, fn func(rest, value []byte) error) error {
	return scanFrom(r, prefix, nil, fn)
}

// scanFrom is scan for the keys whose rest is at least from.
func scanFrom(r pebble.Reader, prefix, from []byte, fn func(rest, value []byte) error) error {
	lower := append(bytes.Clone(prefix), from...)
	it, err := r.NewIter(&pebble.IterOptions{LowerBound: lower, UpperBound: successor(prefix)})
	if err != nil {
		return damage(err)
	}
	defer it.Close()
	for it.First(); it.Valid(); it.Next() {
		v, err := it.ValueAndErr()
		if err != nil {
			return damage(err)
		}
		if err := fn(it.Key()[len(prefix):], v); errors.Is(err, errStop) {
			return nil
		} else if err != nil {
			return err
		}
	}
	return damage(it.Error())
}

// buckets returns the prefixes of the time buckets that have keys under a prefix.
func (x *Index) buckets(prefix []byte) (all [][]byte, err error) {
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

func appendBucket(dst []byte, bucket uint64) []byte {
	return binary.BigEndian.AppendUint64(dst, bucket)
}

// batch returns the writes of the next checkpoint.
func (x *Index) batch() *pebble.Batch {
	if x.states == nil {
		x.states = x.store.db.NewBatchWithSize(x.stated)
	}
	return x.states
}

// set, remove and removeRange take effect at the next checkpoint. A batch without an index cannot fail.
func (x *Index) set(k, v []byte)                 { _ = x.batch().Set(k, v, nil) }
func (x *Index) remove(k []byte)                 { _ = x.batch().Delete(k, nil) }
func (x *Index) removeRange(lower, upper []byte) { _ = x.batch().DeleteRange(lower, upper, nil) }

// removePrefix removes the stored keys with a prefix whose rest is below a limit, or all of them if that is nil. It
// deletes key by key, because many small range tombstones slow every read.
func (x *Index) removePrefix(prefix, limit []byte) error {
	return x.scan(prefix, func(rest, _ []byte) error {
		if limit != nil && bytes.Compare(rest, limit) >= 0 {
			return errStop
		}
		x.remove(append(bytes.Clone(prefix), rest...))
		return nil
	})
}

func bigEndian(n uint64) []byte { return binary.BigEndian.AppendUint64(nil, n) }
