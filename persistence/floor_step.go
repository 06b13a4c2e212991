package persistence

import (
	"errors"
	"maps"
	"math"
	"slices"

	"github.com/granary-dev/granary/persistence/entry"
)

// floorStep pins what is still needed of the entries that the floor passes. It depends only on the log and on keys
// that all replicas share, so they all pin the same.
type floorStep struct {
	x         *Index
	to        uint64
	erasing   bool // the shard has pending erasures
	grains    map[string]*passedGrain
	producers map[string]*Producer
	receipts  map[string][]byte // of the current entry, by key
	builder   entry.Builder
	buf       []byte
}

// passedGrain is a grain with records in a step.
type passedGrain struct {
	name []byte
	gone uint64 // its records up to this index were deleted or given away
	// base is the newest snapshot. It and the records after it are needed to activate the grain.
	base      SnapshotPointer
	stateless bool // base is a record of a stateless kind
	needed    []excerpt
	seq       uint64 // of the last numbered record
	ordinal   uint32
}

type excerpt struct {
	index   uint64
	records []entry.Record
}

func newFloorStep(x *Index, to uint64) (*floorStep, error) {
	pending, err := x.Erasures(1)
	return &floorStep{x: x, to: to, erasing: len(pending) > 0, grains: map[string]*passedGrain{},
		producers: map[string]*Producer{}, receipts: map[string][]byte{}}, err
}

func (s *floorStep) visit(r *entry.Reader) error {
	var rec entry.Record
	for range r.Count {
		if _, err := r.Next(&rec); err != nil {
			return err
		}
		if err := s.record(r.Header.Index, &rec); err != nil {
			return err
		}
	}
	for k, v := range s.receipts {
		s.x.set([]byte(k), v)
	}
	clear(s.receipts)
	return nil
}

func (s *floorStep) record(index uint64, r *entry.Record) error {
	if !r.Type.Numbered() && r.Type != entry.Snapshot && (r.Type != entry.Answer || len(r.Reason) > 0) {
		return nil
	}
	g, err := s.grain(r)
	if err != nil {
		return err
	}
	repeatable, err := s.addReceipt(index, r)
	if err != nil || index <= g.gone {
		return err
	}
	s.pinOutcome(g, index, r, repeatable)
	if r.Type == entry.Answer {
		return nil
	}
	err = errors.Join(s.pinReminders(g, index, r), s.pinDeadLetter(g, index, r))
	g.note(index, r)
	return err
}

func (s *floorStep) grain(r *entry.Record) (g *passedGrain, err error) {
	name := s.x.grain(r)
	if g = s.grains[string(name)]; g != nil {
		return g, nil
	}
	g = &passedGrain{name: slices.Clone(name)}
	s.grains[string(name)] = g
	if !s.x.Owns(g.name) {
		g.gone = math.MaxUint64
		return g, nil
	}
	if g.base, _, err = s.x.Snapshots(g.name, math.MaxUint64-1); err == nil && s.erasing {
		g.gone, err = s.x.ErasedThrough(g.name)
	}
	return g, err
}

// note takes the next numbered record or snapshot chunk of the grain. It may clear r.
func (g *passedGrain) note(index uint64, r *entry.Record) {
	if r.Type.Numbered() {
		g.seq, g.ordinal = r.Seq, r.Ordinal
	}
	switch {
	case index < g.base.Index || index == g.base.Index && r.Ordinal < g.base.Ordinal:
	case r.Stateless():
		g.base, g.stateless, g.needed = SnapshotPointer{r.Seq, index, r.Ordinal, r.Time}, true, nil
	default:
		if n := len(g.needed); n == 0 || g.needed[n-1].index != index {
			g.needed = append(g.needed, excerpt{index: index})
		}
		last := &g.needed[len(g.needed)-1]
		last.records, *r = append(last.records, *r), entry.Record{} // or the reader would reuse its slices
	}
}

func (s *floorStep) pin(k []byte, index uint64, records ...entry.Record) {
	s.buf = s.builder.AppendExcerpt(s.buf[:0], index, records...)
	s.x.set(k, s.buf)
}

func (s *floorStep) pinReminders(g *passedGrain, index uint64, r *entry.Record) error {
	for i := range r.Effects {
		e := &r.Effects[i]
		if e.Type != entry.Remind {
			continue
		}
		t, pending, err := s.x.storedTimer(string(appendTimerName(nil, g.name, e.Timer)))
		if err != nil {
			return err
		}
		if pending && t.Index == index {
			event := entry.Record{Type: entry.Timer, Ordinal: r.Ordinal, Event: e.Event, Payload: e.Payload}
			s.pin(pinKey(s.x.shard, g.name, pinReminder, e.Timer), index, event)
		}
	}
	return nil
}

func (s *floorStep) pinDeadLetter(g *passedGrain, index uint64, r *entry.Record) error {
	if r.Type != entry.DeadLetter {
		return nil
	}
	_, open, err := s.x.openLetter(deadName(nil, r.Tenant, r.Kind, r.Key, r.Seq))
	if open {
		s.pin(pinKey(s.x.shard, g.name, pinDeadLetter, r.Seq), index, *r)
	}
	return err
}

func (s *floorStep) finish() error {
	for _, name := range slices.Sorted(maps.Keys(s.grains)) {
		if g := s.grains[name]; g.gone < s.to {
			if err := s.finishGrain(g); err != nil {
				return err
			}
		}
	}
	return nil
}

// finishGrain replaces what earlier steps pinned of a grain's state.
func (s *floorStep) finishGrain(g *passedGrain) error {
	x := s.x
	if g.stateless {
		g.addStatelessBase()
		x.set(snapKey(x.shard, g.name, g.base.Seq),
			appendUvs(nil, g.base.Index, uint64(g.base.Ordinal), uint64(g.base.Time)))
	}
	for _, e := range g.needed {
		s.pin(pinKey(x.shard, g.name, pinState, e.index), e.index, e.records...)
	}
	if g.seq != 0 && g.seq >= g.base.Seq {
		x.set(pinKey(x.shard, g.name, pinLast, 0), appendUvs(nil, g.seq, uint64(g.ordinal)))
	}
	if err := x.removePrefix(append(x.grainPrefix(keyPin, g.name), pinState), bigEndian(g.base.Index)); err != nil {
		return err
	}
	prefix := x.grainPrefix(keySnap, g.name)
	return x.scan(prefix, func(seq, v []byte) error {
		if f := (values{buf: v}); f.uv() > s.to || slices.Compare(seq, bigEndian(g.base.Seq)) >= 0 {
			return errStop
		}
		x.remove(slices.Concat(prefix, seq))
		return nil
	})
}

// addStatelessBase stands an empty snapshot in for the grain's last stateless record, in case its kind gets a state.
func (g *passedGrain) addStatelessBase() {
	kind, key := CutGrain(string(g.name))
	empty := entry.Record{Type: entry.Snapshot, Ordinal: g.base.Ordinal, Kind: kind, Key: []byte(key), Seq: g.base.Seq,
		Time: g.base.Time, Snapshot: entry.SnapshotMeta{Chunk: 1, Chunks: 1, Digest: emptyDigest}}
	if len(g.needed) == 0 || g.needed[0].index != g.base.Index {
		g.needed = slices.Insert(g.needed, 0, excerpt{index: g.base.Index})
	}
	g.needed[0].records = slices.Insert(g.needed[0].records, 0, empty)
}
