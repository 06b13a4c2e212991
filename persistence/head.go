package persistence

import (
	"encoding/binary"
	"fmt"
	"sync"

	"github.com/cespare/xxhash/v2"

	"github.com/granary-dev/granary/internal/entry"
)

// Head is what is known of a grain without reading its records.
type Head struct {
	// Seq of the last record; Last is the index of its entry, Time its journal time in Unix microseconds.
	Seq, Last uint64
	Time      int64
}

// SnapshotPointer is where a snapshot is.
type SnapshotPointer struct {
	// Seq of the record that the snapshot follows.
	Seq uint64
	// Index and Ordinal of its first chunk, Time its journal time in Unix microseconds.
	Index   uint64
	Ordinal uint32
	Time    int64
}

// headSlot is the head of a grain that changed since the last checkpoint.
type headSlot struct {
	Head
	inline   bool // it is in Index.states, with the state behind it
	snapshot headSnapshot
}

// headSlots spares an allocation for most records: with many grains, few have two between checkpoints.
var headSlots = sync.Pool{New: func() any { return &headSlot{} }}

func (x *Index) newSlot(grain []byte) *headSlot {
	slot := headSlots.Get().(*headSlot)
	x.heads[string(grain)] = slot
	x.headFilter.note(grain)
	return slot
}

func (x *Index) releaseSlots() {
	for _, slot := range x.heads {
		*slot = headSlot{}
		headSlots.Put(slot)
	}
	clear(x.heads)
}

// headBytes is the longest head without an inline state.
const headBytes = 3 * binary.MaxVarintLen64

func (h *Head) append(dst []byte) []byte { return appendUvs(dst, h.Seq, h.Last, uint64(h.Time)) }

// decodeHead returns a head and what stands behind it, which is its inline state or nothing.
func decodeHead(v []byte) (h Head, rest []byte, err error) {
	f := values{buf: v}
	h.Seq, h.Last, h.Time = f.uv(), f.uv(), int64(f.uv())
	if f.bad {
		return h, nil, fmt.Errorf("head: %w", entry.ErrCorrupt)
	}
	return h, f.buf, nil
}

// Head returns what is known of a grain (in the form of [AppendGrain]). A grain without records has the zero head.
func (x *Index) Head(grain []byte) (Head, error) {
	h, _, err := x.PeekHead(grain)
	return h, err
}

// PeekHead is [Index.Head], and also reports [State.HeadSnapshot]. It does not read the state.
func (x *Index) PeekHead(grain []byte) (h Head, hasSnapshot bool, _ error) {
	if slot, ok := x.heads[string(grain)]; ok {
		return slot.Head, slot.snapshot.present(), nil
	}
	v, err := x.store.getFront(append(key(x.shard, keyHead), grain...), headBytes+1)
	if err != nil || v == nil {
		return Head{}, false, err
	}
	h, rest, err := decodeHead(v)
	return h, holdsSnapshot(rest), err
}

// Load returns what [Index.Head] does, and with it the newest stored state of the grain; its Seq is 0 where there is none
// that can be read, for it can be computed from the journal. That is one look-up where the state is in the head.
func (x *Index) Load(grain []byte) (h Head, s State, err error) {
	k := append(appendPrefix(x.keyBuf[:0], x.shard, keyHead), grain...)
	x.keyBuf = k
	slot, changed := x.heads[string(grain)]
	if changed && slot.snapshot.present() {
		return slot.Head, slot.snapshot.state(), nil
	}
	if x.headFilter.lacks(grain) {
		return Head{}, State{}, nil
	}
	v, err := x.store.get(k)
	if err == nil && v != nil {
		h, s, err = decodeHeadWithState(v)
	} else if err == nil && !changed {
		x.missHead()
	}
	if changed {
		h, err = slot.Head, nil
		s.HeadSnapshot = false
	}
	// a state key is never newer than an inline state: a checkpoint that writes a newer one writes the head as well
	if err == nil && !s.Inline && h.Seq != 0 {
		s = x.loadState(grain)
	}
	return h, s, err
}

func decodeHeadWithState(v []byte) (Head, State, error) {
	h, rest, err := decodeHead(v)
	if err != nil || len(rest) == 0 {
		return h, State{}, err
	}
	if !holdsSnapshot(rest) {
		return h, inlineState(rest, h.Seq), nil
	}
	s, err := decodeHeadSnapshot(h, rest)
	return h, s.state(), err
}

// inlineState is the state behind a head with this seq; its Seq is 0 where it cannot be read.
func inlineState(behind []byte, seq uint64) State {
	s, err := DecodeState(behind)
	if err != nil || s.Seq != seq {
		return State{}
	}
	s.Inline = true
	return s
}

func (x *Index) loadState(grain []byte) State {
	v, err := x.store.get(append(key(x.shard, keyState), grain...))
	if err != nil || v == nil {
		return State{}
	}
	s, err := DecodeState(v)
	if err != nil {
		return State{}
	}
	return s
}

// inlineBytes is the longest state that stands in the head of its grain, unless the options say otherwise.
const inlineBytes = 2 << 10

// InlineBytes is the longest state that the next checkpoint writes into the head of its grain.
func (x *Index) InlineBytes() int { return x.store.inline }

// State is the state of a grain after a record, outside the log.
type State struct {
	// Seq of the record, Logic is the version of the kind that computed the state.
	Seq   uint64
	Logic uint32
	// Snapshot is the newest at or below Seq.
	Snapshot SnapshotPointer
	// Data is the state in wire form.
	Data []byte
	// Inline tells that it was found in the head: when the head is written without a state, it is gone.
	Inline bool
	// HeadSnapshot says that the state is no cache, but the snapshot in the grain's current head. The next record must
	// have [entry.ExtensionCovered] or [entry.ExtensionSpill]. Ordinal is then that of the last record.
	HeadSnapshot bool
	Ordinal      uint32
}

// Append adds the state as it is stored, with a digest.
func (s *State) Append(dst []byte) []byte {
	dst = appendUvs(dst, s.Seq, uint64(s.Logic), s.Snapshot.Seq, s.Snapshot.Index, uint64(s.Snapshot.Ordinal), uint64(s.Snapshot.Time))
	return binary.LittleEndian.AppendUint64(append(dst, s.Data...), stateDigest(s.Seq, s.Data))
}

// PutState adds the state of a grain (in the form of [AppendGrain]) to the next checkpoint. It must be that of applied
// records only, and h the head as of them. With inHead a small state of the last record goes into the head, unless a newer
// record is applied before the checkpoint; any other gets a key of its own. The head must hold no snapshot.
func (x *Index) PutState(grain []byte, h Head, s State, inHead bool) (inline bool) {
	slot, changed := x.heads[string(grain)]
	if changed {
		h = slot.Head
	}
	inline = inHead && len(s.Data) <= x.store.inline && s.Seq == h.Seq
	typ, v := byte(keyState), x.valueBuf[:0]
	if inline {
		typ, v = keyHead, h.append(v)
		if changed {
			slot.inline = true
		} else {
			*x.newSlot(grain) = headSlot{Head: h, inline: true}
		}
	}
	k := append(appendPrefix(x.keyBuf[:0], x.shard, typ), grain...)
	x.keyBuf, x.valueBuf = k, s.Append(v)
	x.set(k, x.valueBuf)
	x.bytes += len(x.valueBuf)
	return inline
}

func stateDigest(seq uint64, data []byte) uint64 {
	var h xxhash.Digest
	h.Reset()
	_, _ = h.Write(data)
	_, _ = h.Write(binary.LittleEndian.AppendUint64(nil, seq))
	return h.Sum64()
}

// DecodeState is the reverse of [State.Append]. The data of the state aliases v; an error is [entry.ErrCorrupt].
func DecodeState(v []byte) (s State, err error) {
	f := values{buf: v}
	s.Seq, s.Logic = f.uv(), uint32(f.uv())
	s.Snapshot = SnapshotPointer{Seq: f.uv(), Index: f.uv(), Ordinal: uint32(f.uv()), Time: int64(f.uv())}
	if f.bad || len(f.buf) < 8 {
		return State{}, fmt.Errorf("state: %w", entry.ErrCorrupt)
	}
	s.Data = f.buf[:len(f.buf)-8]
	if binary.LittleEndian.Uint64(f.buf[len(s.Data):]) != stateDigest(s.Seq, s.Data) {
		return State{}, fmt.Errorf("state: %w: digest mismatch", entry.ErrCorrupt)
	}
	return s, nil
}

func snapKey(shard uint64, grain []byte, seq uint64) []byte {
	k := append(key(shard, keySnap), grain...)
	return binary.BigEndian.AppendUint64(append(k, 0), seq)
}
