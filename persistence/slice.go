package persistence

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/cespare/xxhash/v2"
	"github.com/cockroachdb/pebble/v2"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence/pebbledb"
)

// Limits of what is read of a shard to be compared with its other replicas. They are the same on all nodes of a cluster:
// two replicas that read different amounts would never agree.
const (
	sliceLogBytes = 128 << 10
	sliceKeys     = 512
)

// sliced are the types of keys that all replicas of a shard have alike as of one index, in the order of keys. The others may
// differ: states are stored by who has them in memory, ids and answers go when a checkpoint drops them, the outbox cursor is a
// hint.
var sliced = []byte{keyDescent, keyHead, keySnap, keyInbox, keyProducer, keyTimer, keyLogic, keyDead,
	keyPin, keyProducerReceipt, keyErasure, keySegment, keyManifest, keyFloor}

// Slice is a part of what a shard has stored.
type Slice struct {
	// Digest of it.
	Digest uint64
	// Next is where the part behind it begins: an index of the log, or a place among the derived keys. There is none if it is
	// 0 or empty.
	NextIndex uint64
	NextKey   []byte
}

// Sight is a shard as of its last checkpoint, to be compared with other replicas of it. It may be used from any goroutine, by
// one at a time, and is closed by its owner before the store is.
type Sight struct {
	shard uint64
	floor uint64
	it    pebbledb.Iterator // not a snapshot: an image that is installed meanwhile would take its keys away
}

// Sight returns the shard as it is now. Whoever wants to compare it calls this right behind a checkpoint.
func (s *Store) Sight(shard uint64) (*Sight, error) {
	floor, err := s.Floor(shard)
	if err != nil {
		return nil, fmt.Errorf("shard %d: %w", shard, err)
	}
	lower, upper := span(shard)
	it, err := s.db.NewIter(&pebble.IterOptions{LowerBound: lower, UpperBound: upper})
	if err != nil {
		return nil, fmt.Errorf("shard %d: %w", shard, damage(err))
	}
	return &Sight{shard, floor.Index, it}, nil
}

// Close gives the sight up.
func (s *Sight) Close() error {
	if err := s.it.Close(); err != nil {
		return damage(err)
	}
	return nil
}

// Log reads entries of the log again, from an index up to one at most, checks them, and returns their digest. An entry that
// is missing or damaged is an error that names it.
func (s *Sight) Log(from, upto uint64) (Slice, error) {
	var out Slice
	var digest xxhash.Digest
	digest.Reset()
	it := s.it
	from = max(from, s.floor+1) // replicas truncate at different times
	it.SetBounds(logKey(nil, s.shard, from), logKey(nil, s.shard, upto+1))
	size, next := 0, from
	for it.First(); it.Valid() && size < sliceLogBytes; it.Next() {
		v, err := it.ValueAndErr()
		if err == nil {
			err = checkEntry(s.shard, next, it.Key(), v)
		}
		if err != nil {
			return out, s.named(next, err)
		}
		_, _ = digest.Write(it.Key()[9:])
		_, _ = digest.Write(v)
		size += len(v)
		next++
	}
	if next <= upto {
		out.NextIndex = next
	}
	if err := it.Error(); err != nil {
		return out, s.named(next, err)
	}
	if size < sliceLogBytes && next <= upto {
		return out, fmt.Errorf("shard %d index %d: %w: missing from the log", s.shard, next, entry.ErrCorrupt)
	}
	out.Digest = digest.Sum64()
	return out, nil
}

// named says at which index the log cannot be read: damage in a table names its file only.
func (s *Sight) named(index uint64, err error) error {
	if info := pebble.ExtractDataCorruptionInfo(err); info != nil {
		return fmt.Errorf("shard %d index %d: %w", s.shard, index, damage(err))
	}
	return damage(err)
}

func checkEntry(shard, index uint64, key, value []byte) error {
	if got := binary.BigEndian.Uint64(key[9:]); got != index {
		return fmt.Errorf("shard %d index %d: %w: missing from the log", shard, index, entry.ErrCorrupt)
	}
	_, _, _, err := entry.Frame(shard, index, value)
	return err
}

// Keys reads some of the derived keys, from a place on that another slice ended at, or from the first, and returns their digest.
func (s *Sight) Keys(from []byte) (Slice, error) {
	var out Slice
	var digest xxhash.Digest
	digest.Reset()
	left := sliceKeys
	for _, typ := range sliced {
		lower, upper := key(s.shard, typ), successor(key(s.shard, typ))
		if len(from) > 0 {
			switch {
			case from[0] > typ:
				continue
			case from[0] == typ:
				lower = append(lower[:8:8], from...)
			}
		}
		if err := s.keys(lower, upper, &digest, &left, &out); err != nil {
			return out, err
		}
		if out.NextKey != nil {
			break
		}
	}
	out.Digest = digest.Sum64()
	return out, nil
}

func (s *Sight) keys(lower, upper []byte, digest *xxhash.Digest, left *int, out *Slice) error {
	it := s.it
	it.SetBounds(lower, upper)
	for it.First(); it.Valid(); it.Next() {
		if *left == 0 {
			out.NextKey = bytes.Clone(it.Key()[8:])
			return nil
		}
		v, err := it.ValueAndErr()
		if err != nil {
			return damage(err)
		}
		k := it.Key()[8:]
		switch {
		case k[0] == keyDead && len(k) == 1: // where the letters stand: of each checkpoint
			continue
		case k[0] == keyHead:
			_, state, err := decodeHead(v)
			if err != nil {
				return fmt.Errorf("shard %d: %w", s.shard, err)
			}
			if !holdsSnapshot(state) {
				v = v[:len(v)-len(state)]
			}
		}
		var n [8]byte
		binary.LittleEndian.PutUint32(n[:], uint32(len(k)))
		binary.LittleEndian.PutUint32(n[4:], uint32(len(v)))
		_, _ = digest.Write(n[:])
		_, _ = digest.Write(k)
		_, _ = digest.Write(v)
		*left--
	}
	return damage(it.Error())
}

// KeyPlace says in words where a place among the derived keys is.
func KeyPlace(place []byte) string {
	if len(place) == 0 {
		return "the first derived key"
	}
	return fmt.Sprintf("derived key %q", place)
}

// LastReplica is the replica among some that the last change of a shard's configuration in its log names; 0 if none is. It is
// for a node that finds at its start that its replica was removed.
func (s *Store) LastReplica(shard uint64, among func(replica uint64) bool) (uint64, error) {
	it, err := s.db.NewIter(&pebble.IterOptions{LowerBound: key(shard, keyLog), UpperBound: key(shard, keyLog+1)})
	if err != nil {
		return 0, damage(err)
	}
	defer it.Close()
	for it.Last(); it.Valid(); it.Prev() {
		v, err := it.ValueAndErr()
		if err != nil {
			return 0, damage(err)
		}
		_, typ, data, err := entry.Frame(shard, binary.BigEndian.Uint64(it.Key()[9:]), v)
		if err != nil {
			return 0, err
		}
		if typ := raftpb.EntryType(typ); typ != raftpb.EntryNormal {
			change, err := DecodeChange(typ, data)
			if err != nil {
				return 0, err
			}
			for _, c := range change.GetChanges() {
				if among(c.GetNodeId()) {
					return c.GetNodeId(), nil
				}
			}
		}
	}
	if err := it.Error(); err != nil {
		return 0, damage(err)
	}
	local, err := loadLocal(s.db, shard) // the change may have been truncated
	if i := slices.IndexFunc(local.replicas, among); i >= 0 {
		return local.replicas[i], nil
	}
	return 0, err
}
