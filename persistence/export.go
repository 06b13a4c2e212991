package persistence

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"iter"

	"github.com/cockroachdb/pebble/v2"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence/pebbledb"
)

// exportPageBytes are read through one iterator, so that a slow consumer pins no memtable.
const exportPageBytes = 256 << 10

// Pair is a stored key and its value.
type Pair struct{ Key, Value []byte }

// LogPair returns the stored form of a data entry.
func LogPair(shard, index, term uint64, data []byte) Pair {
	return Pair{logKey(nil, shard, index), entry.AppendFrame(nil, shard, index, term, byte(raftpb.EntryNormal), data)}
}

// LogIndex returns the index of a log entry, or 0 for any other key.
func (p Pair) LogIndex() uint64 {
	if len(p.Key) != 17 || p.Key[8] != keyLog {
		return 0
	}
	return binary.BigEndian.Uint64(p.Key[9:])
}

// Export is a shard as of its last checkpoint. It has the keys of an [Image], as pairs that a backup can deduplicate.
type Export struct {
	// Place has index 0 if there is no checkpoint.
	Place    Place
	Segments []entry.Segment

	shard uint64
	snap  pebbledb.Snapshot
}

// Export may be called from any goroutine. Close the result before the store.
func (s *Store) Export(shard uint64) (*Export, error) {
	image, err := s.Image(shard)
	if errors.Is(err, ErrNoImage) {
		return &Export{Place: Place{Lineage: shard}}, nil
	}
	if err != nil {
		return nil, err
	}
	manifest, err := image.Manifest()
	if err != nil {
		return nil, errors.Join(err, image.Close())
	}
	place := Place{Lineage: image.at.lineage, Index: image.at.index, Data: image.at.lastData}
	return &Export{Place: place, Segments: manifest.Segments, shard: shard, snap: image.snap}, nil
}

// Pages calls fn with all pairs in key order, a few at a time.
func (e *Export) Pages(fn func([]Pair) error) error {
	if e.snap.IsZero() {
		return nil
	}
	lower, upper := span(e.shard)
	if err := eachPage(e.snap, lower, logKey(nil, e.shard, e.Place.Index+1), fn); err != nil {
		return err
	}
	return eachPage(e.snap, key(e.shard, keyHard+1), upper, fn)
}

// Close releases the checkpoint.
func (e *Export) Close() error {
	if e.snap.IsZero() {
		return nil
	}
	return e.snap.Close()
}

// LogEntries yields the local log after an index, committed or not. It ends at the first missing entry.
func (s *Store) LogEntries(shard, after uint64) iter.Seq2[*raftpb.Entry, error] {
	return func(yield func(*raftpb.Entry, error) bool) {
		next, stop := after+1, errors.New("stop")
		err := eachPage(s.db, logKey(nil, shard, next), key(shard, keyLog+1), func(page []Pair) error {
			for _, p := range page {
				e, err := decodeEntry(shard, p.LogIndex(), p.Value)
				if err != nil {
					return err
				}
				if e.GetIndex() != next || !yield(e, nil) {
					return stop
				}
				next++
			}
			return nil
		})
		if err != nil && !errors.Is(err, stop) {
			yield(nil, err)
		}
	}
}

// Import stores exported pairs of a shard that is not in use. [Store.Detach] makes them durable.
func (s *Store) Import(shard uint64, pairs []Pair) error {
	b := s.NewBatch()
	defer b.Close()
	for _, p := range pairs {
		if len(p.Key) < 9 || binary.BigEndian.Uint64(p.Key) != shard {
			return fmt.Errorf("%w: key %.32x does not belong to shard %d", entry.ErrCorrupt, p.Key, shard)
		}
		if err := b.Set(p.Key, p.Value, nil); err != nil {
			return err
		}
	}
	return b.Commit(pebble.NoSync)
}

func eachPage(r pebbledb.Reader, lower, upper []byte, fn func([]Pair) error) error {
	for {
		page, err := readPage(r, lower, upper)
		if err != nil || len(page) == 0 {
			return damage(err)
		}
		if err := fn(page); err != nil {
			return err
		}
		lower = append(bytes.Clone(page[len(page)-1].Key), 0)
	}
}

func readPage(r pebbledb.Reader, lower, upper []byte) (page []Pair, err error) {
	it, err := r.NewIter(&pebble.IterOptions{LowerBound: lower, UpperBound: upper})
	if err != nil {
		return nil, err
	}
	defer it.Close()
	for size, ok := 0, it.First(); ok && size < exportPageBytes; ok = it.Next() {
		v, err := it.ValueAndErr()
		if err != nil {
			return nil, err
		}
		page = append(page, Pair{bytes.Clone(it.Key()), bytes.Clone(v)})
		size += len(it.Key()) + len(v)
	}
	return page, it.Error()
}
