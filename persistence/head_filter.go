package persistence

import (
	"bytes"

	"github.com/cespare/xxhash/v2"
	"github.com/cockroachdb/pebble/v2"

	"github.com/granary-dev/granary/persistence/pebbledb"
)

// After each missesPerStep loads that found no head, the filter reads headsPerStep keys. Filling it therefore costs
// about as much as those loads did, and a shard without new grains needs none.
const missesPerStep, headsPerStep = 64, 512

// headFilter spares the disk lookup for a new grain, such as the id of each decision.
type headFilter struct {
	filter
	misses int
	// next is the first key on disk that the filter has not read. It is nil before the first step.
	next     []byte
	complete bool
}

func (f *headFilter) lacks(grain []byte) bool { return f.complete && !f.has(xxhash.Sum64(grain)) }

// note must be called for each head that will be written.
func (f *headFilter) note(grain []byte) {
	if f.next == nil {
		return
	}
	if hash := xxhash.Sum64(grain); !f.has(hash) {
		f.add(hash)
	}
}

// miss follows a load that found no head on disk.
func (x *Heads) miss() {
	f := &x.filter
	f.misses++
	if f.complete || f.full || f.misses%missesPerStep != 0 {
		return
	}
	prefix := key(x.shard, keyHead)
	if f.next == nil {
		f.next, f.long = prefix, true
		for grain := range x.changed {
			f.note([]byte(grain))
		}
	}
	if f.read(x.store.db, prefix) != nil { // a load reports the fault if it needs those keys
		f.filter = filter{full: true}
	}
}

func (f *headFilter) read(db pebbledb.Reader, prefix []byte) error {
	it, err := db.NewIter(&pebble.IterOptions{LowerBound: f.next, UpperBound: successor(prefix)})
	if err != nil {
		return err
	}
	valid := it.First()
	for n := 0; valid && n < headsPerStep; n++ {
		f.note(it.Key()[len(prefix):])
		valid = it.Next()
	}
	if valid {
		f.next = bytes.Clone(it.Key())
	}
	f.complete = !valid
	return it.Close()
}
