package persistence

import (
	"errors"
	"fmt"

	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence/archive"
)

// preloadedErasures cost a reader of one row little, and save a reader of many rows a lookup for each.
const preloadedErasures = 256

// Sealed is a listed segment, for a reader of data that is derived from it.
type Sealed struct {
	Segment entry.Segment
	// Last is its last index below the floor. A place there may have [AnyData].
	Last    uint64
	Objects archive.Store
	// HasReplacement reports whether a pending redaction has a matching replacement for one of its records. Data that is
	// derived from the original must not be read.
	HasReplacement func(matches func(*entry.Record) bool) (bool, error)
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
	sealed := &Sealed{Segment: info, Last: min(info.Last, floor.Index), Objects: tier.objects}
	sealed.HasReplacement = func(matches func(*entry.Record) bool) (bool, error) {
		return hasReplacement(db, shard, info.First, info.Last, matches)
	}
	deleted := newDeletedGrains(db, shard)
	err = deleted.preload(kind, preloadedErasures)
	if len(deleted.known) > 0 {
		sealed.ErasedThrough = func(key []byte) (uint64, error) { return deleted.through("", kind, key) }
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
