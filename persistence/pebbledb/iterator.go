package pebbledb

import "github.com/cockroachdb/pebble/v2"

// Iterator visits keys in order. A method that moves it reports whether it is then at a key.
type Iterator struct{ it any }

func iterator(i Iterator) *pebble.Iterator { return i.it.(*pebble.Iterator) }

// IsZero reports whether this is no iterator.
func (i Iterator) IsZero() bool { return i.it == nil }

// First moves to the first key.
func (i Iterator) First() bool { return iterator(i).First() }

// Last moves to the last key.
func (i Iterator) Last() bool { return iterator(i).Last() }

// Next moves to the next key.
func (i Iterator) Next() bool { return iterator(i).Next() }

// Prev moves to the previous key.
func (i Iterator) Prev() bool { return iterator(i).Prev() }

// SeekGE moves to the first key that is not less than this one.
func (i Iterator) SeekGE(key []byte) bool { return iterator(i).SeekGE(key) }

// SeekLT moves to the last key that is less than this one.
func (i Iterator) SeekLT(key []byte) bool { return iterator(i).SeekLT(key) }

// SetBounds limits the keys, and clears the position.
func (i Iterator) SetBounds(lower, upper []byte) { iterator(i).SetBounds(lower, upper) }

// Valid reports whether the iterator is at a key.
func (i Iterator) Valid() bool { return iterator(i).Valid() }

// Key is valid until the next move.
func (i Iterator) Key() []byte { return iterator(i).Key() }

// Value is valid until the next move. If it cannot be read, [Iterator.Error] says why.
func (i Iterator) Value() []byte { return iterator(i).Value() }

// ValueAndErr is [Iterator.Value] with its error.
func (i Iterator) ValueAndErr() ([]byte, error) { return iterator(i).ValueAndErr() }

// Error returns the failure that has ended the iteration, if any.
func (i Iterator) Error() error { return iterator(i).Error() }

// Close releases the iterator, and returns its error.
func (i Iterator) Close() error { return iterator(i).Close() }
