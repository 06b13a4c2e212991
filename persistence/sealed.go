package persistence

import (
	"errors"
	"fmt"

	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence/archive"
)

// Sealed is a listed segment, for a reader of data that is derived from it.
type Sealed struct {
	Segment entry.Segment
	// Last is its last index below the floor. A place there may have [AnyData].
	Last    uint64
	Objects archive.Store
	// Redacted says that pending redactions replace some of its records, so that derived data must not be read.
	Redacted bool
	// ErasedThrough returns the index up to which the records of a key are deleted, although the segment may have them.
	// It is nil if no grain of the kind awaits its erasure.
	ErasedThrough func(key []byte) (uint64, error)
}

// ReadSealed calls read with the segment that has an index, unless that is above the floor or was abandoned. It may be
// called from any goroutine.
func (s *Store) ReadSealed(shard, index uint64, kind string, read func(*Sealed) error) error {
	db := s.db.NewSnapshot() // the manifest and the pending erasures must be of one moment
	defer db.Close()
	floor, err := loadFloor(db, shard)
	tier := s.archive.Load()
	if err != nil || index > floor.Index || tier == nil {
		return err
	}
	info, err := findSegment(db, shard, index)
	if errors.Is(err, errNoSegment) {
		return nil
	} else if err != nil {
		return err
	}
	stale, err := hasReplacements(db, shard, info.First, info.Last)
	if err != nil {
		return err
	}
	sealed := &Sealed{Segment: info, Last: min(info.Last, floor.Index), Objects: tier.objects, Redacted: stale}
	pending, err := hasErasures(db, shard, kind)
	if pending {
		sealed.ErasedThrough = func(key []byte) (uint64, error) {
			return erasedThrough(db, shard, AppendGrain(nil, "", kind, key))
		}
	}
	if err == nil {
		err = read(sealed)
	}
	// Replacing or deleting the replica removes its keys from open snapshots too.
	if again, _ := loadFloor(db, shard); again != floor {
		return fmt.Errorf("%w: the replica was replaced during the read", ErrArchiveUnavailable)
	}
	return err
}
