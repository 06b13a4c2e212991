package persistence

import (
	"encoding/binary"
	"fmt"
	"maps"

	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence/pebbledb"
)

// Replies is the family of reply keys: where the answers to events with a deferred reply are. They expire with [IDs].
type Replies struct {
	*core
	added map[string]replyAt // by the end of their keys
}

// replyAt is where the answer to an event is.
type replyAt struct {
	index   uint64
	ordinal uint32
	time    int64 // journal time of the answer, Unix microseconds
}

// replyKey is how the keys of the replies in a bucket begin.
func replyKey(dst []byte, shard, bucket uint64) []byte {
	return binary.BigEndian.AppendUint64(appendPrefix(dst, shard, keyReply), bucket)
}

// appendAsked appends how the key of a reply ends: the grain and the seq of the event that is answered.
func appendAsked(dst, grain []byte, seq uint64) []byte {
	return binary.BigEndian.AppendUint64(append(append(dst, grain...), 0), seq)
}

// note takes an answer in. One with a reason has no effect.
func (x *Replies) note(r *entry.Record, index uint64) {
	if len(r.Reason) == 0 {
		x.added[string(appendAsked(nil, x.grain(r), r.Seq))] = replyAt{index, r.Ordinal, r.Time}
	}
}

// Find returns the position of the Answer record for an event that deferred its reply. grain is in the form of
// [AppendGrain]; from is the journal time of the event, now that of the shard.
func (x *Replies) Find(grain []byte, seq uint64, from, now int64) (index uint64, ordinal uint32, ok bool, err error) {
	rest := appendAsked(nil, grain, seq)
	if at, ok := x.added[string(rest)]; ok {
		return at.index, at.ordinal, true, nil
	}
	for bucket := max(from, 0) / bucketMicros; bucket <= now/bucketMicros; bucket++ {
		v, err := x.store.get(append(replyKey(nil, x.shard, uint64(bucket)), rest...))
		if err != nil {
			return 0, 0, false, err
		}
		if v == nil {
			continue
		}
		f := values{buf: v}
		if index, ordinal = f.uv(), uint32(f.uv()); f.bad {
			return 0, 0, false, fmt.Errorf("reply: %w", entry.ErrCorrupt)
		}
		return index, ordinal, true, nil
	}
	return 0, 0, false, nil
}

// dropAdded forgets the replies since the last checkpoint whose names, as of appendAsked, match.
func (x *Replies) dropAdded(match func(name string) bool) {
	maps.DeleteFunc(x.added, func(name string, _ replyAt) bool { return match(name) })
}

func (x *Replies) write(b pebbledb.Batch) {
	k, v := x.keyBuf, x.valueBuf
	for rest, at := range x.added {
		k = append(replyKey(k[:0], x.shard, uint64(at.time/bucketMicros)), rest...)
		v = appendUvs(v[:0], at.index, uint64(at.ordinal))
		mustWrite(b.Set(k, v, nil))
	}
}

// expire drops the buckets below oldest.
func (x *Replies) expire(b pebbledb.Batch, oldest uint64) {
	mustWrite(b.DeleteRange(replyKey(nil, x.shard, 0), replyKey(nil, x.shard, oldest), nil))
}

func (x *Replies) reset() { clear(x.added) }
