package persistence

import (
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence/pebbledb"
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

// IDs is the family of id keys: the event ids within the deduplication window, in buckets of journal time that expire
// as a whole.
//
// A Bloom filter for each bucket spares most new ids a read. The filters are empty when the shard is opened, so the
// owner calls [IDs.Learn] until it returns false; lookups are correct before that, only slower.
type IDs struct {
	*core

	added     map[uint64]Known   // by hash
	forgotten map[uint64]bool    // ids whose keys the next checkpoint deletes
	filters   map[uint64]*filter // by bucket; a bucket without one is empty
	learn     uint64             // the bucket whose ids are to be learned next
}

func idKey(dst []byte, shard, bucket, hash uint64) []byte {
	dst = binary.BigEndian.AppendUint64(appendPrefix(dst, shard, keyID), bucket)
	return binary.BigEndian.AppendUint64(dst, hash)
}

// Find returns a remembered event id whose record has no fingerprint, and is not older than a journal time.
func (x *IDs) Find(hash uint64, notBefore, now int64) (Known, bool, error) {
	return x.find(hash, notBefore, now, false)
}

// FindLong returns a remembered event id whose record has a fingerprint.
func (x *IDs) FindLong(hash uint64, now int64) (Known, bool, error) {
	return x.find(hash, now-longWindowMicros, now, true)
}

func (x *IDs) find(hash uint64, notBefore, now int64, long bool) (Known, bool, error) {
	if k, ok := x.added[hash]; ok {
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

// forget applies a record's [entry.ExtensionForget]. The deletions precede the ids in the next checkpoint, so an id
// that is used again stays.
func (x *IDs) forget(r *entry.Record) {
	hashes, _ := r.Extension(entry.ExtensionForget)
	for ; len(hashes) >= 8; hashes = hashes[8:] {
		hash := binary.LittleEndian.Uint64(hashes)
		delete(x.added, hash)
		x.forgotten[hash] = true
		for _, bucket := range slices.Sorted(maps.Keys(x.filters)) {
			if !x.surelyNew(bucket, hash) {
				x.remove(idKey(nil, x.shard, bucket, hash))
			}
		}
	}
}

func (x *core) oldestLongBucket() uint64 { return bucketOf(x.at.lastTime-longWindowMicros, true) }

// write adds the new ids to the next checkpoint.
func (x *IDs) write() {
	var k, v []byte
	for hash, id := range x.added {
		k = idKey(k[:0], x.shard, bucketOf(id.Time, id.Long), hash)
		v = appendUvs(v[:0], id.Index, uint64(id.Ordinal), uint64(id.Time))
		v = binary.LittleEndian.AppendUint64(v, id.Body)
		x.set(k, v)
	}
}

// expire drops the buckets below oldest.
func (x *IDs) expire(b pebbledb.Batch, oldest uint64) {
	mustWrite(b.DeleteRange(idKey(nil, x.shard, 0, 0), idKey(nil, x.shard, oldest, 0), nil))
	maps.DeleteFunc(x.filters, func(bucket uint64, _ *filter) bool { return bucket < oldest })
}

// expireLong drops the long buckets below oldest.
func (x *IDs) expireLong(oldest uint64) {
	maps.DeleteFunc(x.filters, func(b uint64, _ *filter) bool { return b >= firstLongBucket && b < oldest })
	x.removeRange(appendBucket(key(x.shard, keyID), firstLongBucket), appendBucket(key(x.shard, keyID), oldest))
}

func (x *IDs) reset() {
	clear(x.added)
	clear(x.forgotten)
}

// note remembers an id that was applied.
func (x *IDs) note(hash uint64, k Known) {
	x.added[hash] = k
	b := bucketOf(k.Time, k.Long)
	f := x.filters[b]
	if f == nil {
		f = &filter{long: k.Long}
		x.filters[b] = f
	}
	f.add(hash)
}

// surelyNew tells that a bucket does not hold an id. Where that is not known the ids of the bucket are learned next.
func (x *IDs) surelyNew(bucket, hash uint64) bool {
	f := x.filters[bucket]
	if f != nil && f.unread {
		x.learn = bucket
		return false
	}
	return f == nil || !f.has(hash)
}

// open finds the buckets that have keys on disk. Nothing is read of them until an id is looked for there.
func (x *IDs) open() error {
	it, err := x.store.db.NewIter(&pebble.IterOptions{LowerBound: key(x.shard, keyID), UpperBound: successor(key(x.shard, keyID))})
	if err != nil {
		return err
	}
	defer it.Close()
	for it.First(); it.Valid(); {
		rest := it.Key()[len(key(x.shard, keyID)):]
		if len(rest) != 16 {
			return fmt.Errorf("id: %w", entry.ErrCorrupt)
		}
		b := binary.BigEndian.Uint64(rest)
		x.filters[b] = &filter{unread: true, long: b >= firstLongBucket}
		it.SeekGE(idKey(nil, x.shard, b+1, 0))
	}
	return damage(it.Error())
}

// Learn reads some of the ids on disk that were looked for in vain, and tells whether there is more to read. Until then
// each new id costs a read. What cannot be read stays unknown, and is told of where it matters.
func (x *IDs) Learn() (more bool) {
	b := x.learn
	f := x.filters[b]
	if f == nil || !f.unread {
		return false
	}
	it, err := x.store.db.NewIter(&pebble.IterOptions{LowerBound: idKey(nil, x.shard, b, f.next), UpperBound: idKey(nil, x.shard, b+1, 0)})
	if err != nil {
		return false
	}
	defer it.Close()
	n := 0
	for it.First(); it.Valid() && !f.full; it.Next() {
		hash := binary.BigEndian.Uint64(it.Key()[len(it.Key())-8:])
		if n == learnIDs {
			f.next = hash
			return true
		}
		f.add(hash)
		n++
	}
	x.learn = 0
	f.unread = it.Error() != nil
	return false
}

// learnIDs is how many ids are read at a time.
const learnIDs = 4 << 10
