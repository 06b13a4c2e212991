package persistence

import (
	"github.com/granary-dev/granary/internal/archive"
	"github.com/granary-dev/granary/internal/segment"
)

// archiveTier is where a store reads the segments that its manifests name.
type archiveTier struct {
	objects archive.Store
	cache   *segment.Cache
}

// SetArchive sets the source of sealed history. cache may be nil.
func (s *Store) SetArchive(objects archive.Store, cache *segment.Cache) {
	s.archive.Store(&archiveTier{objects, cache})
}
