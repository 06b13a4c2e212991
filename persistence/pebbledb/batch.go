package pebbledb

import "github.com/cockroachdb/pebble/v2"

// Batch has writes that are committed together.
type Batch struct{ batch any }

func batch(b Batch) *pebble.Batch { return b.batch.(*pebble.Batch) }

// NewBatch returns an empty batch.
func (d DB) NewBatch() Batch { return Batch{Unwrap(d).NewBatch()} }

// NewBatchWithSize returns an empty batch with room for some bytes.
func (d DB) NewBatchWithSize(bytes int) Batch { return Batch{Unwrap(d).NewBatchWithSize(bytes)} }

// IsZero reports whether this is no batch.
func (b Batch) IsZero() bool { return b.batch == nil }

// Set adds a write. It copies the key and the value.
func (b Batch) Set(key, value []byte, o *pebble.WriteOptions) error {
	return batch(b).Set(key, value, o)
}

// SetDeferred adds a write whose key and value the caller fills in.
func (b Batch) SetDeferred(keyLen, valueLen int) *pebble.DeferredBatchOp {
	return batch(b).SetDeferred(keyLen, valueLen)
}

// Delete adds the removal of a key.
func (b Batch) Delete(key []byte, o *pebble.WriteOptions) error { return batch(b).Delete(key, o) }

// DeleteRange adds the removal of the keys from start up to but excluding end.
func (b Batch) DeleteRange(start, end []byte, o *pebble.WriteOptions) error {
	return batch(b).DeleteRange(start, end, o)
}

// Empty reports whether the batch has no writes.
func (b Batch) Empty() bool { return batch(b).Empty() }

// Len returns the batch's size in bytes.
func (b Batch) Len() int { return batch(b).Len() }

// Commit applies the writes.
func (b Batch) Commit(o *pebble.WriteOptions) error { return batch(b).Commit(o) }

// Reset empties the batch for another use.
func (b Batch) Reset() { batch(b).Reset() }

// Close releases the batch without committing it.
func (b Batch) Close() error { return batch(b).Close() }
