package persistence

import (
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/entry"
)

const (
	longWindowMicros = int64(grains.LongIDWindow / time.Microsecond)
	// longBucketMicros makes a lookup read at most three buckets. It is part of the format.
	longBucketMicros = 16 * 24 * 3600 * 1e6
	// firstLongBucket keeps the long buckets out of the ranges in which the others expire.
	firstLongBucket = 1 << 32
)

// Known is a remembered event id.
type Known struct {
	Index   uint64
	Ordinal uint32
	// Long says that the id is remembered for [grains.LongIDWindow], and that Body is the event's fingerprint.
	Long bool
	Time int64 // journal time of the record, Unix microseconds
	Body uint64
}

// KnownOf returns what is remembered of a record with an id, except for its position.
func KnownOf(r *entry.Record) Known {
	k := Known{Time: r.Time, Body: r.Fingerprint()}
	k.Long = k.Body != 0
	if !k.Long {
		k.Body = BodyHash(r.Event, r.Payload)
	}
	return k
}

func bucketOf(at int64, long bool) uint64 {
	if long {
		return firstLongBucket + uint64(max(at, 0)/longBucketMicros)
	}
	return uint64(max(at, 0) / bucketMicros)
}

func idKey(dst []byte, shard, bucket, hash uint64) []byte {
	dst = binary.BigEndian.AppendUint64(appendPrefix(dst, shard, keyID), bucket)
	return binary.BigEndian.AppendUint64(dst, hash)
}

// ID finds a remembered event id whose record has no fingerprint, and is not older than a journal time.
func (x *Index) ID(hash uint64, notBefore, now int64) (Known, bool, error) {
	return x.findID(hash, notBefore, now, false)
}

// LongID finds a remembered event id whose record has a fingerprint.
func (x *Index) LongID(hash uint64, now int64) (Known, bool, error) {
	return x.findID(hash, now-longWindowMicros, now, true)
}

func (x *Index) findID(hash uint64, notBefore, now int64, long bool) (Known, bool, error) {
	if k, ok := x.ids[hash]; ok {
		return k, k.Long == long && k.Time >= notBefore, nil
	}
	if x.forgotten[hash] {
		return Known{}, false, nil
	}
	for end, oldest := bucketOf(now, long)+1, bucketOf(notBefore, long); end > oldest; end-- {
		if x.surelyNew(end-1, hash) {
			continue
		}
		x.keyBuf = idKey(x.keyBuf[:0], x.shard, end-1, hash)
		v, err := x.store.get(x.keyBuf)
		if err != nil {
			return Known{}, false, err
		}
		if v == nil {
			continue
		}
		f := values{buf: v}
		k := Known{Index: f.uv(), Ordinal: uint32(f.uv()), Long: long, Time: int64(f.uv()), Body: f.fixed64()}
		if f.bad {
			return Known{}, false, fmt.Errorf("id: %w", entry.ErrCorrupt)
		}
		return k, k.Time >= notBefore, nil
	}
	return Known{}, false, nil
}

// forgetIDs applies a record's [entry.ExtensionForget]. The deletions precede the ids in the next checkpoint, so an id
// that is used again stays.
func (x *Index) forgetIDs(r *entry.Record) {
	hashes, _ := r.Extension(entry.ExtensionForget)
	for ; len(hashes) >= 8; hashes = hashes[8:] {
		hash := binary.LittleEndian.Uint64(hashes)
		delete(x.ids, hash)
		x.forgotten[hash] = true
		for _, bucket := range slices.Sorted(maps.Keys(x.filters)) {
			if !x.surelyNew(bucket, hash) {
				x.remove(idKey(nil, x.shard, bucket, hash))
			}
		}
	}
}

func (x *Index) oldestLongBucket() uint64 { return bucketOf(x.at.lastTime-longWindowMicros, true) }

// resultBucket returns the bucket of a record's receipt and outcome, and whether that is still kept.
func (x *Index) resultBucket(r *entry.Record) (bucket uint64, kept bool) {
	long := r.Fingerprint() != 0
	bucket = bucketOf(r.Time, long)
	if long {
		return bucket, bucket >= x.oldestLongBucket()
	}
	return bucket, bucket >= uint64(x.expired)
}

// checkpointIDs adds the new ids to the next checkpoint, and drops the long buckets that have left the window.
func (x *Index) checkpointIDs() {
	var k, v []byte
	for hash, id := range x.ids {
		k = idKey(k[:0], x.shard, bucketOf(id.Time, id.Long), hash)
		v = appendUvs(v[:0], id.Index, uint64(id.Ordinal), uint64(id.Time))
		v = binary.LittleEndian.AppendUint64(v, id.Body)
		x.set(k, v)
	}
	oldest := x.oldestLongBucket()
	if oldest <= x.longKept {
		return
	}
	x.longKept = oldest
	maps.DeleteFunc(x.filters, func(bucket uint64, _ *filter) bool { return bucket >= firstLongBucket && bucket < oldest })
	for _, typ := range [...]byte{keyID, keyOutcome, keyIDReceipt} {
		x.removeRange(appendBucket(key(x.shard, typ), firstLongBucket), appendBucket(key(x.shard, typ), oldest))
	}
}
