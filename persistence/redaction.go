package persistence

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence/pebbledb"
	"github.com/granary-dev/granary/persistence/segment"
)

// A redaction's replacements are keys until a rewrite has put them into the segments. Every reader applies them: those
// of a grain through [Erasures.redacting] and [ArchivedGrain.Visit], and those of the journal through replaceRedacted.

func replacementPrefix(shard uint64) []byte { return append(key(shard, keyErasure), replacements) }

func replacementKey(shard, index uint64, ordinal uint32) []byte {
	return binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(replacementPrefix(shard), index), ordinal)
}

func decodeReplacement(v []byte) (at uint64, _ entry.Placed, _ error) {
	f := values{buf: v}
	at = f.uv()
	p, err := entry.ReadExcerpt(f.buf)
	return at, p, err
}

// redact applies the redaction at an index.
func (x *Index) redact(at uint64, r *entry.Record) error {
	records, err := entry.ReadPlaced(r.Payload)
	if err != nil {
		return err
	}
	if len(records) == 0 {
		return fmt.Errorf("%w: a redaction replaces no record", entry.ErrCorrupt)
	}
	if err := x.store.raiseFormat(redactionFormat); err != nil {
		return err
	}
	grain, step := string(x.grain(r)), &floorStep{x: x}
	for i := range records {
		p := &records[i]
		x.set(replacementKey(x.shard, p.Index, p.Ordinal), step.builder.AppendExcerpt(appendUvs(nil, at), p.Index, p.Record))
		x.Erasures.note(grain, Erasure{Redacted: p.Index, At: at, Time: r.Time})
		if x.belowFloor(p.Index) && x.Splits.Owns([]byte(grain)) {
			err = errors.Join(err, step.pinAgain(&passedGrain{name: []byte(grain)}, p))
		}
	}
	x.dirty = true
	return err
}

// pinAgain replaces the pins of a record below the floor that would outlast its grain's next snapshot.
func (s *floorStep) pinAgain(g *passedGrain, p *entry.Placed) error {
	if !p.Type.Numbered() && p.Type != entry.Answer {
		return nil
	}
	k := s.outcomeKey(g, &p.Record)
	outcome, err := s.x.store.get(k)
	if outcome != nil {
		s.x.remove(k)
		s.pinOutcome(g, p.Index, &p.Record, true)
	}
	return errors.Join(err, s.pinReminders(g, p.Index, &p.Record), s.pinDeadLetter(g, p.Index, &p.Record))
}

func (x *Erasures) completeRedactions(upto uint64) error {
	if len(x.redacted) == 0 {
		return nil
	}
	maps.DeleteFunc(x.redacted, func(_ string, e Erasure) bool { return e.At <= upto })
	prefix := replacementPrefix(x.shard)
	return x.scan(prefix, func(rest, v []byte) error {
		if at, _ := binary.Uvarint(v); at <= upto {
			x.remove(slices.Concat(prefix, rest))
		}
		return nil
	})
}

// ChangedAfter reports whether a grain may have been deleted or redacted after an index.
func (x *Archive) ChangedAfter(grain []byte, index uint64) (bool, error) {
	_, at, err := newestErasure(x.store.db, x.shard, grain)
	return max(at, x.manifest.ErasedThrough) > index, err
}

// RedactedAfter reports whether a shard may have journaled a redaction after an index. It is safe for concurrent use.
func (s *Store) RedactedAfter(shard, index uint64) (found bool, _ error) {
	db := s.db.NewSnapshot() // the manifest and the pending erasures must be of one moment
	defer db.Close()
	m, err := loadManifestHeader(db, shard)
	if err != nil || m.ErasedThrough > index {
		return true, err
	}
	err = scanErasures(db, shard, func(_ []byte, e Erasure) error {
		found = found || e.Redacted != 0 && e.At > index
		return nil
	})
	return found, err
}

// Reaches reports whether an erasure may change its grain's records from one index to another.
func (e Erasure) Reaches(first, last uint64) bool {
	return first <= e.At && (e.Through != 0 || e.Redacted <= last)
}

func (e Erasure) redacts(index uint64) bool {
	return e.Redacted != 0 && e.Redacted <= index && index < e.At
}

// Mark marks a turn of the erasure's grain if it may depend on a replaced record. It reports whether it has done so.
func (e Erasure) Mark(index uint64, r *entry.Record) bool {
	isTurn := (r.Type == entry.Input || r.Type == entry.Timer) && !r.Stateless()
	return isTurn && e.redacts(index) && r.MarkRedacted()
}

// apply makes a record of the erasure's grain what the rewrite of its segment will.
func (e Erasure) apply(db pebbledb.Reader, shard, index uint64, r *entry.Record) error {
	if !e.redacts(index) {
		return nil
	}
	v, err := read(db, replacementKey(shard, index, r.Ordinal))
	if v != nil {
		var p entry.Placed
		if _, p, err = decodeReplacement(v); err == nil {
			replace(r, p.Record)
		}
	}
	e.Mark(index, r)
	return err
}

func (x *Erasures) apply(index uint64, r *entry.Record) error {
	if len(x.redacted) == 0 {
		return nil
	}
	return x.redacted[string(AppendGrain(nil, r.Tenant, r.Kind, r.Key))].apply(x.store.db, x.shard, index, r)
}

// redacting fetches an entry with the pending redactions applied.
func (x *Erasures) redacting(index uint64, stored Fetch) (*entry.Directory, error) {
	d, err := stored(index)
	if err != nil || len(x.redacted) == 0 {
		return d, err
	}
	return d.Edited(func(r *entry.Record) error { return x.apply(index, r) }), nil
}

// replace puts a replacement in a record's place, without what retention has removed of the record meanwhile.
func replace(r *entry.Record, with entry.Record) {
	if r.Kind == "" {
		return
	}
	with.Effects, with.Extensions = slices.Clone(with.Effects), slices.Clone(with.Extensions) // readers reuse them
	with.Headers = slices.Clone(with.Headers)
	for i := range min(len(r.Effects), len(with.Effects)) {
		if r.Effects[i].Dropped() {
			with.Effects[i] = r.Effects[i]
		}
	}
	if r.Type == entry.CompactionMark {
		KeepOnlyMessages(&with)
	}
	*r = with
}

// KeepOnlyMessages turns an expired record into a placeholder for the stream messages that outlive it. They must
// have their own payloads.
func KeepOnlyMessages(r *entry.Record) {
	for i := range r.Effects {
		if r.Effects[i].Stream == "" {
			r.Effects[i] = entry.DroppedEffect()
		}
	}
	*r = entry.Record{Type: entry.CompactionMark, Ordinal: r.Ordinal, Tenant: r.Tenant, Kind: r.Kind, Key: r.Key,
		Seq: r.Seq, Time: r.Time, Effects: r.Effects}
}

// Replacements has the pending replacements of some entries, by index and ordinal.
type Replacements map[uint64]map[uint32]entry.Record

// Apply replaces a record if it has a replacement, and reports whether it had.
func (all Replacements) Apply(index uint64, r *entry.Record) bool {
	with, ok := all[index][r.Ordinal]
	if ok {
		replace(r, with)
	}
	return ok
}

// Replacements returns those of a shard's entries from one index to another. It is safe for concurrent use.
func (s *Store) Replacements(shard, first, last uint64) (Replacements, error) {
	return loadReplacements(s.db, shard, first, last)
}

func scanReplacements(db pebbledb.Reader, shard, first, last uint64, fn func(value []byte) error) error {
	return scanFrom(db, replacementPrefix(shard), bigEndian(first), func(rest, v []byte) error {
		if bytes.Compare(rest, bigEndian(last+1)) >= 0 {
			return errStop
		}
		return fn(v)
	})
}

func hasReplacement(db pebbledb.Reader, shard, first, last uint64, matches func(*entry.Record) bool,
) (found bool, _ error) {
	err := scanReplacements(db, shard, first, last, func(v []byte) error {
		_, p, err := decodeReplacement(v)
		found = err == nil && matches(&p.Record)
		if found {
			return errStop
		}
		return err
	})
	return found, err
}

func loadReplacements(db pebbledb.Reader, shard, first, last uint64) (Replacements, error) {
	all := Replacements{}
	return all, scanReplacements(db, shard, first, last, func(v []byte) error {
		_, p, err := decodeReplacement(bytes.Clone(v))
		if all[p.Index] == nil {
			all[p.Index] = map[uint32]entry.Record{}
		}
		all[p.Index][p.Ordinal] = p.Record
		return err
	})
}

// replaceRedacted applies the pending replacements to some entries in journal order, unless the filter is zero.
func replaceRedacted(db pebbledb.Reader, shard uint64, filter Filter, entries []*entry.Reader) error {
	if len(entries) == 0 || filter.isZero() {
		return nil
	}
	all, err := loadReplacements(db, shard, entries[0].Header.Index, entries[len(entries)-1].Header.Index)
	if err != nil {
		return err
	}
	var b entry.Builder
	for _, r := range entries {
		if all[r.Header.Index] == nil {
			continue
		}
		e := segment.Entry{Index: r.Header.Index, Data: r.Data()}
		_, err := e.Rewrite(&b, func(index uint64, record *entry.Record) segment.Action {
			if all.Apply(index, record) {
				return segment.Replace
			}
			return segment.Keep
		})
		if err := errors.Join(err, r.Reset(e.Data)); err != nil {
			return err
		}
	}
	return nil
}
