package persistence

import "github.com/granary-dev/granary/persistence/pebbledb"

// deletedGrains caches the pending erasures of a shard for one read.
type deletedGrains struct {
	db    pebbledb.Reader
	shard uint64

	known map[string]uint64 // by grain
	// complete says that no other grain of the preloaded kind awaits its erasure.
	complete bool
	grain    []byte
}

func newDeletedGrains(db pebbledb.Reader, shard uint64) deletedGrains {
	return deletedGrains{db: db, shard: shard, known: map[string]uint64{}}
}

// preload reads those of a kind, unless they are more than a limit. Later lookups must be of that kind.
func (d *deletedGrains) preload(kind string, limit int) error {
	prefix, complete := AppendGrain(nil, "", kind, ""), true
	err := scan(d.db, erasureGrainKey(d.shard, prefix), func(key, v []byte) (err error) {
		if len(d.known) > limit {
			complete = false
			return errStop
		}
		d.known[string(prefix)+string(key)], _, err = decodeErasure(v)
		return err
	})
	d.complete = complete && err == nil
	return err
}

// through returns the index up to which a grain's records must be hidden, or 0.
func (d *deletedGrains) through(tenant, kind string, key []byte) (uint64, error) {
	d.grain = AppendGrain(d.grain[:0], tenant, kind, key)
	through, known := d.known[string(d.grain)]
	if known || d.complete {
		return through, nil
	}
	through, err := erasedThrough(d.db, d.shard, d.grain)
	if err == nil {
		d.known[string(d.grain)] = through
	}
	return through, err
}
