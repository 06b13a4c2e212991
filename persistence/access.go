package persistence

import (
	"bytes"
	"encoding/binary"
	"errors"

	"github.com/cockroachdb/pebble/v2"

	"github.com/granary-dev/granary/persistence/pebbledb"
)

// errStop ends a scan early and without an error.
var errStop = errors.New("stop")

// read returns a copy of a value, or nil if the key is missing.
func read(r pebbledb.Reader, k []byte) ([]byte, error) {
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
func scan(r pebbledb.Reader, prefix []byte, fn func(rest, value []byte) error) error {
	return scanFrom(r, prefix, nil, fn)
}

// scanFrom is scan for the keys whose rest is at least from.
func scanFrom(r pebbledb.Reader, prefix, from []byte, fn func(rest, value []byte) error) error {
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

func appendBucket(dst []byte, bucket uint64) []byte {
	return binary.BigEndian.AppendUint64(dst, bucket)
}

func bigEndian(n uint64) []byte { return binary.BigEndian.AppendUint64(nil, n) }
