package persistence

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"
	"sort"
	"strings"
	"sync"

	"github.com/cespare/xxhash/v2"
	"github.com/cockroachdb/pebble/v2"

	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence/pebbledb"
)

// Head is what is known of a grain without reading its records.
type Head struct {
	// Seq of the last record; Last is the index of its entry, Time its journal time in Unix microseconds.
	Seq, Last uint64
	Time      int64
}

// Heads is the family of head and state keys: each grain's last record, and its newest stored state.
//
// Applying a record moves the head and outdates a state that was stored with it. The owner therefore calls
// [Heads.PutState] after the grain's last record and just before [Index.Checkpoint]; [Heads.Changed] lists the
// candidates. A stored state is only a cache, unless it is a head snapshot.
type Heads struct {
	*core
	splits *Splits

	// Lookups counts the loads that have searched the store for a head.
	Lookups uint64

	changed      map[string]*headSlot // by grain
	cache        headCache
	filter       headFilter
	hasSnapshots bool        // the store's format is known to allow head snapshots
	slots        []*headSlot // of changed, and an empty one for each that was dropped

	listed map[string]*changedNames // by kind
}

// headSlot is the head of a grain that changed since the last checkpoint.
type headSlot struct {
	grain string
	headValue
}

type headValue struct {
	Head
	inline   bool // it is in the batch, with the state behind it
	snapshot headSnapshot
}

// headSlots spares an allocation for most records: with many grains, few have two between checkpoints.
var headSlots = sync.Pool{New: func() any { return &headSlot{} }}

func (x *Heads) newSlot(grain []byte) *headSlot {
	slot := headSlots.Get().(*headSlot)
	slot.grain = string(grain)
	x.changed[slot.grain], x.slots = slot, append(x.slots, slot)
	x.filter.note(grain)
	return slot
}

// slot returns the changed head of a grain, or nil. That is often the newest, because a snapshot follows its record.
func (x *Heads) slot(grain []byte) *headSlot {
	if n := len(x.slots); n > 0 && x.slots[n-1].grain == string(grain) {
		return x.slots[n-1]
	}
	return x.changed[string(grain)]
}

// apply moves the head of a grain to a numbered record. It does not read the stored head: for a grain that is seldom
// touched, the read would cost more than all the rest.
func (x *Heads) apply(grain []byte, index uint64, r *entry.Record) error {
	if head, ok := x.changed[string(grain)]; !ok {
		x.newSlot(grain).Head = Head{r.Seq, index, r.Time}
	} else if r.Seq != head.Seq+1 {
		return fmt.Errorf("%w: seq %d of %s/%s follows %d", entry.ErrCorrupt, r.Seq, r.Kind, r.Key, head.Seq)
	} else {
		head.headValue = headValue{Head: Head{r.Seq, index, r.Time}} // a state that was to go with the head is outdated
	}
	return nil
}

// drop removes the head and the state key of a grain.
func (x *Heads) drop(grain string) {
	x.remove(append(key(x.shard, keyHead), grain...))
	x.remove(append(key(x.shard, keyState), grain...))
	if slot := x.changed[grain]; slot != nil {
		*slot = headSlot{}
		delete(x.changed, grain)
	}
	x.cache.note([]byte(grain), nil)
}

// write adds the changed heads that PutState has not written to a checkpoint.
func (x *Heads) write(b pebbledb.Batch) {
	// Neighbours are cheaper to insert into the memtable.
	clear(x.listed) // it refers to the order of the slots
	slices.SortFunc(x.slots, func(a, b *headSlot) int { return strings.Compare(a.grain, b.grain) })
	k, v := x.keyBuf, x.valueBuf
	for _, slot := range x.slots {
		if slot.inline || slot.grain == "" {
			continue
		}
		k = append(appendPrefix(k[:0], x.shard, keyHead), slot.grain...)
		v = slot.snapshot.append(slot.append(v[:0]))
		mustWrite(b.Set(k, v, nil)) // overwrites a head with an outdated state, if the batch has one
		if grain := k[len(k)-len(slot.grain):]; slot.snapshot.present() {
			x.cache.note(grain, v)
		} else {
			x.cache.note(grain, nil)
		}
	}
}

func (x *Heads) reset() {
	for _, slot := range x.slots {
		*slot = headSlot{}
		headSlots.Put(slot)
	}
	clear(x.changed)
	clear(x.listed)
	clear(x.slots)
	x.slots = x.slots[:0]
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

// Get returns what is known of a grain (in the form of [AppendGrain]). A grain without records has the zero head.
func (x *Heads) Get(grain []byte) (Head, error) {
	h, _, err := x.Peek(grain)
	return h, err
}

// Peek is [Heads.Get], and also reports [State.HeadSnapshot]. It does not read the state.
func (x *Heads) Peek(grain []byte) (h Head, hasSnapshot bool, _ error) {
	if slot, ok := x.changed[string(grain)]; ok {
		return slot.Head, slot.snapshot.present(), nil
	}
	v, err := x.store.getFront(append(key(x.shard, keyHead), grain...), headBytes+1)
	if err != nil || v == nil {
		return Head{}, false, err
	}
	h, rest, err := decodeHead(v)
	return h, holdsSnapshot(rest), err
}

// Load returns what [Heads.Get] does, and with it the newest stored state of the grain; its Seq is 0 where there is none
// that can be read, for it can be computed from the journal. That is one look-up where the state is in the head.
func (x *Heads) Load(grain []byte) (h Head, s State, err error) {
	slot, changed := x.changed[string(grain)]
	if changed && slot.snapshot.present() {
		return slot.Head, slot.snapshot.state(), nil
	}
	v, err := x.stored(grain, changed)
	if err == nil && v != nil {
		h, s, err = decodeHeadWithState(v)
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

func (x *Heads) loadState(grain []byte) State {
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
func (x *Heads) InlineBytes() int { return x.store.inline }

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
func (x *Heads) PutState(grain []byte, h Head, s State, inHead bool) (inline bool) {
	slot, changed := x.changed[string(grain)]
	if changed {
		h = slot.Head
	}
	inline = inHead && len(s.Data) <= x.store.inline && s.Seq == h.Seq
	typ, v := byte(keyState), x.valueBuf[:0]
	if inline {
		typ, v = keyHead, h.append(v)
		x.cache.note(grain, nil)
		if changed {
			slot.inline = true
		} else {
			x.newSlot(grain).headValue = headValue{Head: h, inline: true}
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

// Changed calls fn for each grain (in the form of [AppendGrain]) that got records since the last checkpoint,
// unless its head holds a snapshot.
func (x *Heads) Changed(fn func(grain string, seq uint64)) {
	for _, slot := range x.slots {
		if slot.grain != "" && !slot.snapshot.present() {
			fn(slot.grain, slot.Seq)
		}
	}
}

// Listed is one grain of a listing.
type Listed struct {
	Key string
	Head
}

// List returns up to limit grains of a kind in the order of their keys: those that begin with prefix and come behind
// after. It reads keys only.
func (x *Heads) List(tenant, kind, prefix, after string, limit int) ([]Listed, error) {
	base := AppendGrain(nil, tenant, kind, "")
	skip := len(key(x.shard, keyHead)) + len(base)
	lower := append(append(key(x.shard, keyHead), base...), prefix...)
	upper := successor(lower)
	if from := append(append(key(x.shard, keyHead), base...), after...); after != "" && bytes.Compare(from, lower) >= 0 {
		lower = append(from, 0) // keys hold no 0x00, so this is just behind it
	}
	it, err := x.store.db.NewIter(&pebble.IterOptions{LowerBound: lower, UpperBound: upper})
	if err != nil {
		return nil, err
	}
	defer it.Close()
	var out []Listed
	for it.First(); it.Valid() && len(out) < limit; it.Next() {
		grain := it.Key()[skip-len(base):]
		if _, newer := x.changed[string(grain)]; newer || !x.splits.Owns(grain) {
			continue
		}
		v, err := it.ValueAndErr()
		if err != nil {
			return nil, damage(err)
		}
		h, _, err := decodeHead(v)
		if err != nil {
			return nil, err
		}
		out = append(out, Listed{string(it.Key()[skip:]), h})
	}
	if err := damage(it.Error()); err != nil {
		return nil, err
	}
	out = x.appendChanged(out, string(base), string(lower[9:]), string(upper[9:]), limit)
	sort.Slice(out, func(i, j int) bool { return out[i].Key < out[j].Key })
	return slices.Clip(out[:min(limit, len(out))]), nil
}
