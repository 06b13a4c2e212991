// Package pebbledb is the part of Pebble that the store uses, in types that do not expose Pebble's own.
//
// It exists to keep builds quick. For each package, the compiler follows the fields and method signatures of the types
// that the package uses, also the unexported ones, and compiles every generic type that it meets again. A *pebble.DB,
// batch or iterator leads to about 280 generic methods, and most packages use a type that leads to the store. The types
// here hold Pebble's in a field of type any, where the compiler stops. They are not interfaces, because a key that is
// passed to an interface's method escapes to the heap.
//
// Each method is that of Pebble.
package pebbledb

import (
	"context"
	"io"

	"github.com/cockroachdb/pebble/v2"
)

// Reader is a [DB] or a [Snapshot].
type Reader interface {
	Get(key []byte) ([]byte, io.Closer, error)
	NewIter(*pebble.IterOptions) (Iterator, error)
}

// DB is an open database.
type DB struct{ db any }

// Wrap hides a database's type.
func Wrap(db *pebble.DB) DB { return DB{db} }

// Unwrap returns the database, for the methods that [DB] lacks. As a method, it would expose the type.
func Unwrap(d DB) *pebble.DB { return d.db.(*pebble.DB) }

// Get returns the value of a key, which is valid until the closer is called.
func (d DB) Get(key []byte) ([]byte, io.Closer, error) { return Unwrap(d).Get(key) }

// NewIter returns an iterator without a position.
func (d DB) NewIter(o *pebble.IterOptions) (Iterator, error) {
	return d.NewIterWithContext(context.Background(), o)
}

// NewIterWithContext is [DB.NewIter] with a context for its reads.
func (d DB) NewIterWithContext(ctx context.Context, o *pebble.IterOptions) (Iterator, error) {
	it, err := Unwrap(d).NewIterWithContext(ctx, o)
	return Iterator{it}, err
}

// Set writes one key.
func (d DB) Set(key, value []byte, o *pebble.WriteOptions) error { return Unwrap(d).Set(key, value, o) }

// Delete removes one key.
func (d DB) Delete(key []byte, o *pebble.WriteOptions) error { return Unwrap(d).Delete(key, o) }

// DeleteRange removes the keys from start up to but excluding end.
func (d DB) DeleteRange(start, end []byte, o *pebble.WriteOptions) error {
	return Unwrap(d).DeleteRange(start, end, o)
}

// Flush writes the memtables to tables.
func (d DB) Flush() error { return Unwrap(d).Flush() }

// Metrics waits while Pebble syncs its MANIFEST.
func (d DB) Metrics() *pebble.Metrics { return Unwrap(d).Metrics() }

// Close closes the database.
func (d DB) Close() error { return Unwrap(d).Close() }

// Snapshot is the database at one moment.
type Snapshot struct{ reader any }

// NewSnapshot returns a snapshot of all keys.
func (d DB) NewSnapshot() Snapshot { return Snapshot{Unwrap(d).NewSnapshot()} }

// NewEventuallyFileOnlySnapshot returns a snapshot of some ranges, which does not hold compactions back.
func (d DB) NewEventuallyFileOnlySnapshot(ranges []pebble.KeyRange) Snapshot {
	return Snapshot{Unwrap(d).NewEventuallyFileOnlySnapshot(ranges)}
}

// IsZero reports whether this is no snapshot.
func (s Snapshot) IsZero() bool { return s.reader == nil }

// Get is as [DB.Get].
func (s Snapshot) Get(key []byte) ([]byte, io.Closer, error) {
	return s.reader.(pebble.Reader).Get(key)
}

// NewIter is as [DB.NewIter].
func (s Snapshot) NewIter(o *pebble.IterOptions) (Iterator, error) {
	it, err := s.reader.(pebble.Reader).NewIter(o)
	return Iterator{it}, err
}

// Close releases the snapshot.
func (s Snapshot) Close() error { return s.reader.(pebble.Reader).Close() }
