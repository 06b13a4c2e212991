package persistence

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence/journal"
	"github.com/granary-dev/granary/persistence/pebbledb"
)

// ErrBelowFloor is returned for a record that only the archive has.
var ErrBelowFloor = errors.New("archived: below the floor of the log")

// Boundary is what is needed to continue a log after an entry, without that entry.
type Boundary struct {
	Index, Term uint64
	// Data is the last data entry with effect up to Index, and Digest the chained digest there.
	Data, Digest uint64
}

func (b Boundary) append(v []byte) []byte {
	return binary.LittleEndian.AppendUint64(appendUvs(v, b.Index, b.Term, b.Data), b.Digest)
}

func (v *values) boundary() Boundary { return Boundary{v.uv(), v.uv(), v.uv(), v.fixed64()} }

// floorState is the value of the floor key.
type floorState struct {
	Boundary
	pruned    bool   // no keys are left of grains that a split gave away
	pruneFrom []byte // the grain at which pruning continues
}

func (f *floorState) append(v []byte) []byte {
	if v = f.Boundary.append(v); f.pruned {
		return append(v, 1)
	}
	return append(append(v, 0), f.pruneFrom...)
}

func loadFloorState(r pebbledb.Reader, shard uint64) (s floorState, found bool, err error) {
	v, err := read(r, key(shard, keyFloor))
	if err != nil || v == nil {
		return s, false, err
	}
	f := values{buf: v}
	if s.Boundary, s.pruned = f.boundary(), f.uv() != 0; f.bad {
		return s, false, fmt.Errorf("floor: %w", entry.ErrCorrupt)
	}
	s.pruneFrom = f.buf
	return s, true, nil
}

func loadFloor(r pebbledb.Reader, shard uint64) (Boundary, error) {
	s, _, err := loadFloorState(r, shard)
	return s.Boundary, err
}

// Floor returns the floor of a shard's local replica. It is safe for concurrent use.
func (s *Store) Floor(shard uint64) (Boundary, error) { return loadFloor(s.db, shard) }

// Floor returns the boundary up to which no key depends on the log.
func (x *Index) Floor() Boundary { return x.floor.Boundary }

// logScan reads committed entries from the local log.
type logScan struct {
	from    pebbledb.Reader
	shard   uint64
	lineage func(index uint64) uint64
}

func (x *Splits) logScan() logScan { return logScan{x.store.db, x.shard, x.LineageOf} }

// advance moves a boundary up to an index. visit, if set, gets each entry with effect, but must not keep it. With
// errStop it ends the scan after that entry.
func (l logScan) advance(at Boundary, to uint64, visit func(*entry.Reader) error) (Boundary, error) {
	var r entry.Reader
	err := scanFrom(l.from, key(l.shard, keyLog), bigEndian(at.Index+1), func(_, v []byte) error {
		if at.Index >= to {
			return errStop
		}
		term, typ, data, err := entry.Frame(l.shard, at.Index+1, v) // the CRC covers the index, so it reveals a gap
		if err != nil {
			return err
		}
		at.Index, at.Term = at.Index+1, term
		if len(data) == 0 || raftpb.EntryType(typ) != raftpb.EntryNormal {
			return nil
		}
		if err := r.Reset(data); err != nil {
			return err
		}
		if !(journal.Slot{Lineage: l.lineage(at.Index), Index: at.Index, Term: term, Previous: at.Data}).Fits(&r.Header) {
			return nil
		}
		if at.Data, at.Digest = at.Index, ChainDigest(at.Digest, data); visit != nil {
			err = visit(&r)
		}
		if errors.Is(err, errStop) {
			to = at.Index
		}
		return err
	})
	if err == nil && at.Index < to {
		err = fmt.Errorf("shard %d index %d: %w: not in the log", l.shard, at.Index+1, entry.ErrCorrupt)
	}
	return at, err
}

// GrainSeq names a record of a grain.
type GrainSeq struct {
	Kind, Key string
	Seq       uint64
	// Standalone reports that the record is the grain's first and has a state digest, so it replays and checks itself.
	Standalone bool
	// Bytes is about the size of the grain's largest record in a floor step.
	Bytes int
}

// grainCost is what each grain adds to the cost of a floor step, in bytes of log.
const grainCost = 256

// NextFloor plans a step of the floor that ends at limit, or after about maxBytes. It also returns each grain's last
// record in the step if no snapshot covers it. The step would pin the records of these grains.
func (x *Pins) NextFloor(limit uint64, maxBytes int) (to uint64, uncovered []GrainSeq, err error) {
	last := map[string]*GrainSeq{}
	var rec entry.Record
	end, err := x.splits.logScan().advance(x.floor.Boundary, limit, func(r *entry.Reader) error {
		for range r.Count {
			if _, err := r.Next(&rec); err != nil {
				return err
			}
			if onlyInHead(&rec) {
				continue
			}
			g := last[string(x.grain(&rec))]
			if g == nil {
				g = &GrainSeq{}
				last[string(x.grain(&rec))] = g
			}
			if rec.Type.Numbered() && !rec.Stateless() {
				_, digested := rec.StateDigest()
				g.Seq, g.Standalone = rec.Seq, rec.Seq == 1 && digested
				g.Bytes = max(g.Bytes, contentBytes(&rec))
			}
		}
		if maxBytes -= r.Size(); maxBytes <= grainCost*len(last) {
			return errStop
		}
		return nil
	})
	if err == nil {
		uncovered, err = x.uncovered(last)
	}
	return end.Index, uncovered, err
}

func contentBytes(r *entry.Record) int {
	n := len(r.Payload) + len(r.Value()) + len(r.Reply)
	for i := range r.Effects {
		n += len(r.Effects[i].Key) + len(r.Effects[i].Payload)
	}
	return n
}

// Uncovered drops the records that a stored snapshot covers. It is safe for concurrent use.
func (s *Store) Uncovered(shard uint64, records []GrainSeq) ([]GrainSeq, error) {
	snaps, err := s.db.NewIter(nil)
	if err != nil {
		return nil, err
	}
	defer snaps.Close()
	return slices.DeleteFunc(records, func(g GrainSeq) bool {
		grain := AppendGrain(nil, "", g.Kind, g.Key)
		inHead, _ := storedHeadSnapshot(s.db, shard, grain) // an error only costs a snapshot
		return inHead.present() || seekSnapshot(snaps, shard, grain, g.Seq)
	}), nil
}

func (x *Pins) uncovered(last map[string]*GrainSeq) (found []GrainSeq, err error) {
	snaps, err := x.store.db.NewIter(nil)
	if err != nil {
		return nil, err
	}
	defer snaps.Close()
	maps.DeleteFunc(last, func(name string, g *GrainSeq) bool { return g.Seq <= x.covered[name].Seq })
	for _, name := range slices.Sorted(maps.Keys(last)) {
		g, recent := last[name], x.snapshots.added[name]
		covered := len(recent) > 0 && recent[len(recent)-1].Seq >= g.Seq
		if covered || seekSnapshot(snaps, x.shard, []byte(name), g.Seq) {
			continue
		}
		if _, inHead, _ := x.heads.Peek([]byte(name)); !inHead { // an error only costs a snapshot
			g.Kind, g.Key = CutGrain(name)
			found = append(found, *g)
		}
	}
	return found, nil
}

// maxCovered bounds Pins.covered.
const maxCovered = 32 << 10

// raiseFloor copies whatever keys still need from the entries up to an index.
func (x *Index) raiseFloor(to uint64) error {
	if to <= x.floor.Index || to > x.Archive.manifest.Sealed {
		return nil
	}
	step, err := newFloorStep(x, to)
	if err != nil {
		return err
	}
	end, err := x.Splits.logScan().advance(x.floor.Boundary, to, step.visit)
	if err != nil {
		return err
	}
	x.floor.Boundary, x.Local.steps = end, append(x.Local.steps, x.floor.Boundary)
	if x.Pins.covered == nil {
		x.Pins.covered = map[string]SnapshotPointer{}
	}
	err = step.pinStates()
	if to == x.Archive.manifest.Sealed || len(x.Pins.covered) > maxCovered {
		x.Pins.covered = nil
	}
	return err
}
