package persistence

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"iter"

	"github.com/granary-dev/granary/internal/entry"
)

// The families of a grain's pin keys.
const (
	pinLast       = 0x00
	pinState      = 0x01
	pinReminder   = 0x02
	pinDeadLetter = 0x03
)

// Pins is the family of pin keys: the records below the floor from which grains are still loaded.
//
// The leader plans a step with [Pins.NextFloor], snapshots the grains whose records it does not want pinned, and
// proposes a floor record. Applying that record writes the pins (see floorStep). [Timers] and [DeadLetters] read and
// remove their own pins.
type Pins struct {
	*core
	splits    *Splits
	entries   *Entries
	heads     *Heads
	snapshots *Snapshots

	// covered caches the next snapshot of grains that have nothing left below the floor. Consecutive steps mostly meet
	// the same grains.
	covered map[string]SnapshotPointer
}

func pinKey[G string | []byte](shard uint64, grain G, family byte, n uint64) []byte {
	return binary.BigEndian.AppendUint64(append(append(key(shard, keyPin), grain...), 0, family), n)
}

// GrainFetch returns a [Fetch] of applied entries for one grain: they may lack the records of others. Below the floor
// they hold only its newest snapshot and its records after that.
func (x *Pins) GrainFetch(grain []byte) Fetch {
	stored := func(index uint64) (*entry.Directory, error) {
		if !x.belowFloor(index) {
			return x.entries.extract(index, grain[bytes.LastIndexByte(grain, 0)+1:])
		}
		d, err := x.pinned(pinKey(x.shard, grain, pinState, index), index)
		if !errors.Is(err, ErrBelowFloor) {
			return d, err
		}
		// A spilled snapshot also stays in the stored head until a checkpoint writes its pin.
		s, headErr := storedHeadSnapshot(x.store.db, x.shard, grain)
		if s.at.Index != index {
			return nil, cmp.Or(headErr, err)
		}
		return entry.OpenExcerpt(s.excerpt(grain))
	}
	return func(index uint64) (*entry.Directory, error) { return x.entries.erasures.redacting(index, stored) }
}

func (x *core) pinned(k []byte, index uint64) (*entry.Directory, error) {
	v, err := x.store.get(k)
	if err == nil && v == nil {
		err = ErrBelowFloor
	}
	if err != nil {
		return nil, fmt.Errorf("shard %d index %d: %w", x.shard, index, err)
	}
	return entry.OpenExcerpt(v)
}

// LastOrdinal returns the ordinal of a grain's last record, which has the given seq and is below the floor.
func (x *Pins) LastOrdinal(grain []byte, seq uint64) (uint32, error) {
	s, err := x.heads.snapshot(grain)
	if err != nil || s.present() && s.at.Seq == seq {
		return s.last.Ordinal, err
	}
	v, err := x.store.get(pinKey(x.shard, grain, pinLast, 0))
	if err != nil {
		return 0, err
	}
	f := values{buf: v}
	if stored, ordinal := f.uv(), f.uv(); !f.bad && stored == seq {
		return uint32(ordinal), nil
	}
	return 0, fmt.Errorf("%w: the position of record %d is not stored", entry.ErrCorrupt, seq)
}

// Records yields the records in up to limit pin keys of a kind with their indexes, grain by grain. A record is
// valid until the next one. Like [Entries.Recent], the scan ends silently at an unreadable key.
func (x *Pins) Records(kind string, limit int) iter.Seq2[uint64, *entry.Record] {
	return func(yield func(uint64, *entry.Record) bool) {
		var rec entry.Record
		_ = x.scan(AppendGrain(key(x.shard, keyPin), "", kind, ""), func(rest, v []byte) error {
			if limit--; limit < 0 || len(rest) < 9 {
				return errStop
			}
			if rest[len(rest)-9] != pinState {
				return nil
			}
			d, err := entry.OpenExcerpt(v)
			if err != nil {
				return err
			}
			r := d.All()
			for range r.Count {
				if _, err := r.Next(&rec); err != nil || !yield(r.Header.Index, &rec) {
					return errStop
				}
			}
			return nil
		})
	}
}

// drop removes all pins of a grain.
func (x *Pins) drop(grain string) error {
	delete(x.covered, grain)
	return x.removePrefix(append(append(key(x.shard, keyPin), grain...), 0), nil)
}
