package scan

import (
	"context"
	"fmt"
	"weak"

	"github.com/granary-dev/granary/cluster/history/columns"
	"github.com/granary-dev/granary/internal/lru"
	"github.com/granary-dev/granary/persistence"
	"github.com/granary-dev/granary/persistence/segment"
	scanv1 "github.com/granary-dev/granary/proto/granary/scan/v1"
)

// lookupCacheBytes holds the filters of one field for about 25 million events.
const lookupCacheBytes = 32 << 20

// lookupKey has the store, so that nodes in one process stay independent. A segment never changes under its name.
type lookupKey struct {
	store          weak.Pointer[persistence.Store]
	segment, paths string
	checksum       uint64
}

var lookupCache = lru.New[lookupKey, *columns.Lookup](lookupCacheBytes)

// lookupsOf returns the lookup of each equality's field in a segment.
func lookupsOf(ctx context.Context, store *persistence.Store, sealed *persistence.Sealed, all []*scanv1.Equality,
) (lookups []*columns.Lookup, err error) {
	for _, e := range all {
		key := lookupKey{store: weak.Make(store), segment: sealed.Segment.Name, checksum: sealed.Segment.Checksum}
		for _, path := range e.Paths {
			key.paths += fmt.Sprintf("%q", path.Steps)
		}
		l := lookupCache.Get(key)
		if l == nil {
			l, err = readLookup(ctx, sealed, e.Paths)
			if err != nil {
				return nil, err
			}
			lookupCache.Put(key, l, int64(l.Size+len(key.segment)+len(key.paths)))
		}
		lookups = append(lookups, l)
	}
	return lookups, nil
}

func readLookup(ctx context.Context, sealed *persistence.Sealed, paths []*scanv1.Path) (*columns.Lookup, error) {
	r, err := columns.Open(ctx, sealed.Objects, segment.Info(sealed.Segment))
	if err != nil {
		r.Close() // Open always returns a reader
		return nil, err
	}
	defer r.Close()
	return r.Lookup(ctx, paths)
}
