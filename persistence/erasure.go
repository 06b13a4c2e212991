package persistence

import (
	"encoding/binary"
	"fmt"

	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence/pebbledb"
)

// Erasure is the deletion or redaction of a grain whose records may still be in the log or in segments.
type Erasure struct {
	Kind, Key string
	// Through is the last index with records to hide and erase. Later ones belong to a new grain of the same name.
	// It is 0 for a redaction.
	Through uint64
	// Redacted is the first index with a replaced record, or 0.
	Redacted uint64 `json:",omitempty"`
	// At and Time are the index and journal time of the record that ordered the erasure.
	At   uint64
	Time int64
}

// ErasedTombstoneMark names the mark of the last entry from which an erasure has removed a tombstone. Unlike
// [Manifest.ErasedThrough], it rises in the same change that replaces the segment.
const ErasedTombstoneMark = "tombstone"

// The families of erasure keys.
const (
	erasureByGrain = 0x00
	erasureByIndex = 0x01
	replacements   = 0x02
)

func erasureGrainKey(shard uint64, grain []byte) []byte {
	return append(append(key(shard, keyErasure), erasureByGrain), grain...)
}

func erasureIndexKey(shard, at uint64, grain []byte) []byte {
	return append(binary.BigEndian.AppendUint64(append(key(shard, keyErasure), erasureByIndex), at), grain...)
}

// Erasures is the family of erasure keys: the deleted grains whose records must be hidden until they have left the
// segments. An entry with an erasure is checkpointed at once, so reads need only the store.
type Erasures struct {
	*core
	added map[string]Erasure // by the current entry, by grain
	// redacted has the pending redactions of each grain, merged, so that a load needs no further lookup.
	redacted map[string]Erasure
}

// Merge returns the erasure that stands for e and another one of the same grain.
func (e Erasure) Merge(other Erasure) Erasure {
	e.Through, e.At, e.Time = max(e.Through, other.Through), max(e.At, other.At), max(e.Time, other.Time)
	if e.Redacted == 0 || other.Redacted != 0 && other.Redacted < e.Redacted {
		e.Redacted = other.Redacted
	}
	return e
}

func (x *Erasures) open() error {
	return scanErasures(x.store.db, x.shard, func(grain []byte, e Erasure) error {
		if e.Redacted != 0 {
			x.redacted[string(grain)] = x.redacted[string(grain)].Merge(e)
		}
		return nil
	})
}

func (x *Erasures) note(grain string, e Erasure) {
	x.added[grain] = x.added[grain].Merge(e)
	if e.Redacted != 0 {
		x.redacted[grain] = x.redacted[grain].Merge(e)
	}
}

func (x *Erasures) write() error {
	defer clear(x.added)
	for name, e := range x.added {
		grain := []byte(name)
		earlier, err := x.Through(grain)
		if err != nil {
			return err
		}
		x.set(erasureGrainKey(x.shard, grain), appendUvs(nil, max(earlier, e.Through), e.At))
		v := appendUvs(nil, e.Through, uint64(e.Time))
		if e.Redacted != 0 {
			v = appendUvs(v, e.Redacted)
		}
		x.set(erasureIndexKey(x.shard, e.At, grain), v)
	}
	return nil
}

func (x *Erasures) complete(upto uint64) error {
	if err := x.completeRedactions(upto); err != nil {
		return err
	}
	return scanErasures(x.store.db, x.shard, func(grain []byte, e Erasure) error {
		if e.At > upto {
			return errStop
		}
		x.remove(erasureIndexKey(x.shard, e.At, grain))
		_, newest, err := newestErasure(x.store.db, x.shard, grain)
		if newest == e.At {
			x.remove(erasureGrainKey(x.shard, grain))
		}
		return err
	})
}

func scanErasures(r pebbledb.Reader, shard uint64, fn func(grain []byte, e Erasure) error) error {
	return scan(r, append(key(shard, keyErasure), erasureByIndex), func(rest, v []byte) error {
		f := values{buf: v}
		e := Erasure{Through: f.uv(), Time: int64(f.uv())}
		if len(f.buf) > 0 {
			e.Redacted = f.uv()
		}
		if f.bad || len(rest) < 8 {
			return fmt.Errorf("erasure: %w", entry.ErrCorrupt)
		}
		e.At = binary.BigEndian.Uint64(rest)
		e.Kind, e.Key = CutGrain(string(rest[8:]))
		return fn(rest[8:], e)
	})
}

// pendingErasures are the erasures of a shard that were journaled after the index completed.
type pendingErasures struct {
	db               pebbledb.Reader
	shard, completed uint64
}

// between reports whether any was journaled from index first to last.
func (p pendingErasures) between(first, last uint64) (found bool, err error) {
	// The scan starts after the completed erasures, whose deleted keys Pebble would otherwise step over.
	from := binary.BigEndian.AppendUint64(nil, max(first, p.completed+1))
	err = scanFrom(p.db, append(key(p.shard, keyErasure), erasureByIndex), from, func(rest, _ []byte) error {
		if len(rest) < 8 {
			return fmt.Errorf("erasure: %w", entry.ErrCorrupt)
		}
		found = binary.BigEndian.Uint64(rest) <= last
		return errStop
	})
	return found, err
}

func newestErasure(r pebbledb.Reader, shard uint64, grain []byte) (through, at uint64, err error) {
	v, err := read(r, erasureGrainKey(shard, grain))
	if err != nil || v == nil {
		return 0, 0, err
	}
	return decodeErasure(v)
}

func decodeErasure(v []byte) (through, at uint64, _ error) {
	f := values{buf: v}
	if through, at = f.uv(), f.uv(); f.bad {
		return 0, 0, fmt.Errorf("erasure: %w", entry.ErrCorrupt)
	}
	return through, at, nil
}

func erasedThrough(r pebbledb.Reader, shard uint64, grain []byte) (uint64, error) {
	through, _, err := newestErasure(r, shard, grain)
	return through, err
}

// Erasures returns up to limit pending erasures of a shard, oldest first. It is safe for concurrent use.
func (s *Store) Erasures(shard uint64, limit int) (found []Erasure, err error) {
	err = scanErasures(s.db, shard, func(_ []byte, e Erasure) error {
		if len(found) >= limit {
			return errStop
		}
		found = append(found, e)
		return nil
	})
	return found, err
}

// ErasedThrough returns the index up to which a grain's records must be hidden, or 0. It is safe for concurrent use.
func (s *Store) ErasedThrough(shard uint64, grain []byte) (uint64, error) {
	return erasedThrough(s.db, shard, grain)
}

// List is [Store.Erasures] for this shard.
func (x *Erasures) List(limit int) ([]Erasure, error) { return x.store.Erasures(x.shard, limit) }

// Through is [Store.ErasedThrough] for this shard.
func (x *Erasures) Through(grain []byte) (uint64, error) {
	return x.store.ErasedThrough(x.shard, grain)
}
