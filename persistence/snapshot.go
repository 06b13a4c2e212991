package persistence

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/cespare/xxhash/v2"
	"github.com/cockroachdb/pebble/v2"

	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence/pebbledb"
)

// SnapshotPointer is where a snapshot is.
type SnapshotPointer struct {
	// Seq of the record that the snapshot follows.
	Seq uint64
	// Index and Ordinal of its first chunk, Time its journal time in Unix microseconds.
	Index   uint64
	Ordinal uint32
	Time    int64
}

// Snapshots is the family of snap keys: where in the log each grain's snapshots are. Its reads include the snapshot
// in a grain's head, which gets a key only when the grain's next record spills it.
type Snapshots struct {
	*core
	heads *Heads

	added   map[string][]SnapshotPointer // by grain, oldest first
	spilled map[string][]Pair            // pins of snapshots that have left their heads
}

func snapKey(shard uint64, grain []byte, seq uint64) []byte {
	k := append(key(shard, keySnap), grain...)
	return binary.BigEndian.AppendUint64(append(k, 0), seq)
}

func (x *Snapshots) note(r *entry.Record, index uint64) {
	grain := x.grain(r)
	p := SnapshotPointer{Seq: r.Seq, Index: index, Ordinal: r.Ordinal, Time: r.Time}
	x.added[string(grain)] = append(x.added[string(grain)], p)
}

// spill moves the snapshot out of a head that is about to be overwritten.
func (x *Snapshots) spill(grain []byte) error {
	s, err := x.heads.snapshot(grain)
	if err != nil || !s.present() {
		return err
	}
	name := string(grain)
	x.added[name] = append(x.added[name], s.at)
	if s.last.Exclusive || x.belowFloor(s.at.Index) { // no later floor step would pin it
		x.spilled[name] = append(x.spilled[name], Pair{pinKey(x.shard, grain, pinState, s.at.Index), s.excerpt(grain)})
	}
	return nil
}

// drop removes the snap keys of a grain.
func (x *Snapshots) drop(grain string) error {
	delete(x.added, grain)
	delete(x.spilled, grain)
	return x.removePrefix(append(append(key(x.shard, keySnap), grain...), 0), nil)
}

func (x *Snapshots) write(b pebbledb.Batch) {
	v := x.valueBuf
	for grain, ps := range x.added {
		for _, p := range ps {
			v = appendUvs(v[:0], p.Index, uint64(p.Ordinal), uint64(p.Time))
			mustWrite(b.Set(snapKey(x.shard, []byte(grain), p.Seq), v, nil))
		}
	}
	for _, pins := range x.spilled {
		for _, pin := range pins {
			mustWrite(b.Set(pin.Key, pin.Value, nil))
		}
	}
}

func (x *Snapshots) reset() {
	clear(x.added)
	clear(x.spilled)
}

// BySeq finds the newest snapshot of a grain at or below seq, and the oldest above it. A pointer whose Index is 0
// means that there is none.
func (x *Snapshots) BySeq(grain []byte, seq uint64) (below, above SnapshotPointer, err error) {
	prefix := append(append(key(x.shard, keySnap), grain...), 0)
	it, err := x.store.db.NewIter(&pebble.IterOptions{LowerBound: prefix, UpperBound: successor(prefix)})
	if err != nil {
		return below, above, err
	}
	defer it.Close()
	read := func() (p SnapshotPointer, err error) {
		rest := it.Key()[len(prefix):]
		v, err := it.ValueAndErr()
		if err != nil {
			return p, damage(err)
		}
		f := values{buf: v}
		p = SnapshotPointer{Index: f.uv(), Ordinal: uint32(f.uv()), Time: int64(f.uv())}
		if f.bad || len(rest) != 8 {
			return p, fmt.Errorf("shard %d: snapshot index: %w", x.shard, entry.ErrCorrupt)
		}
		p.Seq = binary.BigEndian.Uint64(rest)
		return p, nil
	}
	if it.SeekLT(snapKey(x.shard, grain, seq+1)) {
		if below, err = read(); err != nil {
			return below, above, err
		}
	}
	if it.SeekGE(snapKey(x.shard, grain, seq+1)) {
		if above, err = read(); err != nil {
			return below, above, err
		}
	}
	if err := damage(it.Error()); err != nil {
		return below, above, err
	}
	inHead, err := x.heads.snapshot(grain)
	if err != nil {
		return below, above, err
	}
	unlisted := x.added[string(grain)]
	if inHead.present() {
		unlisted = append(slices.Clip(unlisted), inHead.at)
	}
	for _, p := range unlisted {
		if p.Seq <= seq && p.Seq >= below.Seq {
			below = p
		}
		if p.Seq > seq && (above.Index == 0 || p.Seq <= above.Seq) {
			above = p
		}
	}
	return below, above, nil
}

// ByTime finds the newest snapshot of a grain whose journal time is not after t, and the oldest behind it.
func (x *Snapshots) ByTime(grain []byte, t int64) (below, above SnapshotPointer, err error) {
	seq := uint64(1<<64 - 2)
	for {
		p, _, err := x.BySeq(grain, seq)
		if err != nil || p.Index == 0 || p.Time <= t {
			return p, above, err
		}
		above, seq = p, p.Seq-1
	}
}

// ReadSnapshot returns the first record of a snapshot and the whole state, checked against its digest. A seek point
// has the empty state.
func ReadSnapshot(fetch Fetch, p SnapshotPointer) (first entry.Record, state []byte, err error) {
	d, err := fetch(p.Index)
	if err != nil {
		return first, nil, err
	}
	r, err := d.Reader(int(p.Ordinal))
	if err != nil {
		return first, nil, fmt.Errorf("index %d: %w", p.Index, err)
	}
	var rec entry.Record
	var chunks [][]byte
	for chunk := uint32(1); ; chunk++ {
		rec = entry.Record{}
		more, err := r.Next(&rec)
		if err != nil {
			return first, nil, fmt.Errorf("index %d: %w", p.Index, err)
		}
		if more && chunk == 1 && rec.SeekPoint() {
			return rec, nil, nil
		}
		if !more || rec.Type != entry.Snapshot || rec.Snapshot.Chunk != chunk {
			return first, nil, fmt.Errorf("index %d: %w: chunk %d of the snapshot at ordinal %d is missing", p.Index,
				entry.ErrCorrupt, chunk, p.Ordinal)
		}
		if rec.Snapshot.Codec != 0 || rec.Snapshot.Key != 0 {
			return first, nil, fmt.Errorf("index %d: snapshot codec %d, key %d: %w", p.Index, rec.Snapshot.Codec, rec.Snapshot.Key, entry.ErrTooNew)
		}
		if chunk == 1 {
			first, state = rec, rec.Payload
		}
		chunks = append(chunks, rec.Payload)
		if chunk >= rec.Snapshot.Chunks {
			break
		}
	}
	if len(chunks) > 1 {
		state = bytes.Join(chunks, nil)
	}
	if got := xxhash.Sum64(state); got != first.Snapshot.Digest {
		return first, nil, fmt.Errorf("index %d: %w: digest of the snapshot at ordinal %d is %016x, expected %016x",
			p.Index, entry.ErrCorrupt, p.Ordinal, got, first.Snapshot.Digest)
	}
	return first, state, nil
}
