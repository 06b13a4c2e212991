package persistence

import (
	"encoding/binary"
	"fmt"

	"github.com/cespare/xxhash/v2"

	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence/pebbledb"
)

// snapshotTag starts a snapshot in a head. A cached state starts with its seq, which is never 0.
const snapshotTag = 0

// headSnapshot is a snapshot that a head holds in place of a snap key and pins. The zero value means none.
type headSnapshot struct {
	last     entry.HeadSnapshot
	at       SnapshotPointer
	logic    uint32
	checksum uint32
	data     []byte
}

func (s *headSnapshot) present() bool { return s.at.Index != 0 }

func (s *headSnapshot) append(dst []byte) []byte {
	if !s.present() {
		return dst
	}
	dst = s.last.Append(append(dst, snapshotTag))
	dst = appendUvs(dst, uint64(s.at.Ordinal), uint64(s.logic))
	dst = binary.LittleEndian.AppendUint32(dst, s.checksum)
	return append(dst, s.data...)
}

// holdsSnapshot takes the bytes that follow a head.
func holdsSnapshot(rest []byte) bool { return len(rest) > 0 && rest[0] == snapshotTag }

// decodeHeadSnapshot takes the bytes that follow a head. The result aliases them.
func decodeHeadSnapshot(h Head, rest []byte) (s headSnapshot, err error) {
	if !holdsSnapshot(rest) {
		return s, nil
	}
	var f values
	s.last, f.buf, err = entry.ConsumeHeadSnapshot(rest[1:])
	s.at = SnapshotPointer{h.Seq, h.Last + s.last.Back, uint32(f.uv()), h.Time + int64(s.last.Age)}
	s.logic = uint32(f.uv())
	if err != nil || f.bad || len(f.buf) < 4 || !s.present() {
		return headSnapshot{}, fmt.Errorf("snapshot in head: %w", entry.ErrCorrupt)
	}
	s.checksum, s.data = binary.LittleEndian.Uint32(f.buf), f.buf[4:]
	if s.checksum != uint32(xxhash.Sum64(s.data)) {
		return headSnapshot{}, fmt.Errorf("snapshot in head: %w: checksum mismatch", entry.ErrCorrupt)
	}
	return s, nil
}

func (s *headSnapshot) state() State {
	return State{Seq: s.at.Seq, Logic: s.logic, Snapshot: s.at, Data: s.data, Inline: true, HeadSnapshot: true,
		Ordinal: s.last.Ordinal}
}

// excerpt returns the snapshot as a pin holds it.
func (s *headSnapshot) excerpt(grain []byte) []byte {
	kind, key := CutGrain(string(grain))
	var b entry.Builder
	return b.AppendExcerpt(nil, s.at.Index, entry.Record{Type: entry.Snapshot, Ordinal: s.at.Ordinal, Kind: kind,
		Key: []byte(key), Seq: s.at.Seq, Time: s.at.Time, Logic: s.logic, Payload: s.data,
		Snapshot: entry.SnapshotMeta{Chunk: 1, Chunks: 1, Digest: xxhash.Sum64(s.data)}})
}

// storedHeadSnapshot reads a grain's head as of the last checkpoint.
func storedHeadSnapshot(r pebbledb.Reader, shard uint64, grain []byte) (headSnapshot, error) {
	v, err := read(r, append(key(shard, keyHead), grain...))
	if err != nil || v == nil {
		return headSnapshot{}, err
	}
	h, rest, err := decodeHead(v)
	if err != nil {
		return headSnapshot{}, err
	}
	return decodeHeadSnapshot(h, rest)
}

func (x *Heads) snapshot(grain []byte) (headSnapshot, error) {
	if slot, changed := x.changed[string(grain)]; changed {
		return slot.snapshot, nil
	}
	return storedHeadSnapshot(x.store.db, x.shard, grain)
}

// applySnapshot replaces a grain's head. The state aliases the entry, which stays until the next checkpoint.
func (x *Heads) applySnapshot(index uint64, r *entry.Record, extension []byte) error {
	last, _, err := entry.ConsumeHeadSnapshot(extension)
	if err != nil || last.Back >= index || r.Snapshot.Chunks != 1 {
		return fmt.Errorf("%w: malformed head snapshot of %s/%s", entry.ErrCorrupt, r.Kind, r.Key)
	}
	if !x.hasSnapshots {
		if err := x.store.raiseFormat(headSnapshotFormat); err != nil {
			return err
		}
		x.hasSnapshots = true
	}
	grain := x.grain(r)
	slot := x.slot(grain)
	if slot == nil {
		slot = x.newSlot(grain)
	}
	slot.headValue = headValue{
		Head: Head{r.Seq, index - last.Back, r.Time - int64(last.Age)},
		snapshot: headSnapshot{last: last, at: SnapshotPointer{r.Seq, index, r.Ordinal, r.Time}, logic: r.Logic,
			checksum: uint32(r.Snapshot.Digest), data: r.Payload},
	}
	return nil
}

// onlyInHead reports whether a record leaves nothing of its grain's state for the floor to pin or to remove.
func onlyInHead(r *entry.Record) bool {
	data, ok := r.Extension(entry.ExtensionHead)
	if !ok {
		return r.Has(entry.ExtensionCovered)
	}
	last, _, _ := entry.ConsumeHeadSnapshot(data) // checked when it was applied
	return last.Exclusive
}
