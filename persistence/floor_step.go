package persistence

import (
	"errors"
	"math"
	"slices"

	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence/pebbledb"
)

// floorStep pins what is still needed of the entries that the floor passes. It depends only on the log and on keys
// that all replicas share, so they all pin the same. It reads most families, and so takes the whole index.
type floorStep struct {
	x         *Index
	to        uint64
	erasing   bool // the shard has pending erasures
	grains    map[string]*passedGrain
	unlisted  passedGrain
	producers map[string]*Producer
	receipts  map[string][]byte // of the current entry, by key
	states    pebbledb.Iterator // over the stored states, during pinStates

	entries     map[uint64][]byte
	directories map[uint64]*entry.Directory
	records     []entry.Record
	builder     entry.Builder
	buf         []byte
}

func newFloorStep(x *Index, to uint64) (*floorStep, error) {
	pending, err := x.Erasures.List(1)
	return &floorStep{x: x, to: to, erasing: len(pending) > 0, grains: map[string]*passedGrain{},
		producers: map[string]*Producer{}, receipts: map[string][]byte{},
		entries: map[uint64][]byte{}, directories: map[uint64]*entry.Directory{}}, err
}

func (s *floorStep) visit(r *entry.Reader) error {
	s.entries[r.Header.Index] = slices.Clone(r.Data())
	var rec entry.Record
	for range r.Count {
		if _, err := r.Next(&rec); err != nil {
			return err
		}
		if err := s.x.Erasures.apply(r.Header.Index, &rec); err != nil {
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
	inHead := onlyInHead(r)
	if inHead && r.Type == entry.Snapshot {
		return nil
	}
	g, err := s.grain(r, inHead)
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
	if !inHead {
		g.note(index, r)
	}
	return errors.Join(s.pinReminders(g, index, r), s.pinDeadLetter(g, index, r))
}

// grain returns the grain of a record. One that is only in its head is not listed, and is valid until the next call.
func (s *floorStep) grain(r *entry.Record, inHead bool) (g *passedGrain, err error) {
	name := s.x.grain(r)
	if g = s.grains[string(name)]; g != nil {
		return g, nil
	}
	if inHead {
		g = &s.unlisted
		*g = passedGrain{name: append(g.name[:0], name...)}
	} else {
		g = &passedGrain{name: slices.Clone(name)}
		s.grains[string(name)] = g
	}
	if !s.x.Splits.Owns(g.name) {
		g.gone = math.MaxUint64
	} else if s.erasing {
		g.gone, err = s.x.Erasures.Through(g.name)
	}
	return g, err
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
		t, pending, err := s.x.Timers.stored(string(appendTimerName(nil, g.name, e.Timer)))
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
	_, open, err := s.x.DeadLetters.find(deadName(nil, r.Tenant, r.Kind, r.Key, r.Seq))
	if open {
		s.pin(pinKey(s.x.shard, g.name, pinDeadLetter, r.Seq), index, *r)
	}
	return err
}
