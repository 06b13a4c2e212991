package verify

import (
	"encoding/binary"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/granary-dev/granary/grains"
)

const (
	fingerprintExtension, forgetExtension = 18, 20

	firstLongBucket  = 1 << 32
	longBucketMicros = 64 * bucketMicros
)

// window is how long the ids of a kind's events without a fingerprint are remembered, in microseconds.
func (s *shard) window(kind string) int64 {
	if d, ok := s.v.o.Catalog.Kind(kind); ok {
		return d.IDWindow.Microseconds()
	}
	return grains.DefaultIDWindow.Microseconds()
}

func idHash(grain, source string, id []byte) uint64 {
	return xxhash.Sum64String(grain + "\x00" + source + "\x00" + string(id))
}

func bodyHash(event string, payload []byte) uint64 {
	return xxhash.Sum64String(event + "\x00" + string(payload))
}

// extension returns nil if the record lacks it.
func (r *record) extension(id uint64) []byte {
	if i := slices.Index(r.extensions, id); i >= 0 {
		return r.extensionPayload[i]
	}
	return nil
}

// idOf returns what must be remembered of a record with an id.
func (s *shard) idOf(index uint64, r *record) knownID {
	k := knownID{index: index, ordinal: r.ordinal, time: r.time, window: s.window(r.kind)}
	if fingerprint := r.extension(fingerprintExtension); len(fingerprint) == 8 {
		k.window = grains.LongIDWindow.Microseconds()
		k.body, k.bucket = binary.LittleEndian.Uint64(fingerprint), firstLongBucket+uint64(r.time)/longBucketMicros
	} else {
		k.body, k.bucket = bodyHash(r.event, r.payload), uint64(r.time)/bucketMicros
	}
	return k
}

func (s *shard) eventID(r *record, grain string) {
	if r.marked() {
		s.redactedIDs[s.placeOf(r)] = true
		return
	}
	hash, k := idHash(grain, r.source, r.id), s.idOf(s.index, r)
	if old, ok := s.ids[hash]; ok && r.time-old.time < old.window {
		s.at(r, "id %s of source %s duplicates index %d record %d within the deduplication window", printable(r.id),
			printable([]byte(r.source)), old.index, old.ordinal)
	}
	s.ids[hash] = k
	if k.bucket >= firstLongBucket {
		s.longIDOrder = s.expireIDs(append(s.longIDOrder, hash))
	} else {
		s.idOrder = s.expireIDs(append(s.idOrder, hash))
	}
}

// expireIDs drops the oldest ids once their window has passed. A key that remains is looked up in the log.
func (s *shard) expireIDs(order []uint64) []uint64 {
	for ; len(order) > 0; order = order[1:] {
		oldest, ok := s.ids[order[0]]
		if ok && oldest.time+oldest.window+bucketMicros >= s.lastTime {
			break
		}
		delete(s.ids, order[0])
	}
	return order
}

func (s *shard) forgetIDs(r *record) {
	for hashes := r.extension(forgetExtension); len(hashes) >= 8; hashes = hashes[8:] {
		delete(s.ids, binary.LittleEndian.Uint64(hashes))
	}
}
