package persistence

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence/pebbledb"
)

// Manifest lists the sealed segments of a shard. Its slice and map must not be changed.
type Manifest struct {
	// Version counts the changes. A shard made by a split continues its parent's count.
	Version uint64
	// Sealed is the last index that was ever sealed.
	Sealed uint64
	// ErasedThrough is the index up to which journaled erasures have left the segments.
	ErasedThrough uint64
	// Segments are in index order. A gap is an abandoned segment.
	Segments []entry.Segment
	// Marks are named indexes that only rise, such as how far a stream has expired.
	Marks map[string]uint64
}

func segmentKey(shard, first uint64) []byte {
	return binary.BigEndian.AppendUint64(key(shard, keySegment), first)
}

// loadManifestHeader returns the manifest without its segments.
func loadManifestHeader(r pebbledb.Reader, shard uint64) (Manifest, error) {
	v, err := read(r, key(shard, keyManifest))
	if err != nil || v == nil {
		return Manifest{}, err
	}
	f := values{buf: v}
	sealed := f.uv()
	c, err := entry.ReadManifestChange(f.buf)
	if err != nil {
		return Manifest{}, err
	}
	return Manifest{Version: c.Version, Sealed: sealed, ErasedThrough: c.ErasedThrough, Marks: c.Marks}, nil
}

func loadManifest(r pebbledb.Reader, shard uint64) (Manifest, error) {
	m, err := loadManifestHeader(r, shard)
	if err != nil {
		return m, err
	}
	err = scan(r, key(shard, keySegment), func(_, v []byte) error {
		s, err := entry.ReadSegment(v)
		m.Segments = append(m.Segments, s)
		return err
	})
	return m, err
}

// Manifest returns the manifest of a shard's local replica. It is safe for concurrent use.
func (s *Store) Manifest(shard uint64) (Manifest, error) {
	snap := s.db.NewSnapshot()
	defer snap.Close()
	return loadManifest(snap, shard)
}

// Manifest returns the manifest in the Raft snapshot, which must still be open.
func (m *Image) Manifest() (Manifest, error) { return loadManifest(m.snap, m.shard) }

// Archive is the family of manifest and segment keys: which segments hold the shard's sealed history.
//
// The leader checks a change with [Archive.NextManifest] before it proposes it. A committed change that no longer fits
// has no effect, on every replica alike.
type Archive struct {
	*core
	erasures *Erasures
	local    *Local

	manifest Manifest
}

// Manifest returns the manifest as of the applied index.
func (x *Archive) Manifest() Manifest { return x.manifest }

// NextManifest returns the manifest that a change would give, or why the change does not fit.
func (x *Archive) NextManifest(c entry.ManifestChange) (Manifest, error) {
	old := x.manifest
	if c.Version != old.Version {
		return old, fmt.Errorf("the change is for manifest version %d, not %d", c.Version, old.Version)
	}
	if c.ErasedThrough > x.floor.Index {
		return old, fmt.Errorf("cannot complete erasures through index %d, above the floor", c.ErasedThrough)
	}
	m := Manifest{Version: old.Version + 1, Sealed: old.Sealed, Marks: map[string]uint64{},
		ErasedThrough: max(old.ErasedThrough, c.ErasedThrough)}
	m.Segments = slices.DeleteFunc(slices.Clone(old.Segments), func(s entry.Segment) bool {
		return s.Last <= x.floor.Index && slices.Contains(c.Remove, s.Name)
	})
	if len(m.Segments)+len(c.Remove) != len(old.Segments) {
		return old, errors.New("a removed segment is not in the manifest, or is above the floor")
	}
	for _, s := range c.Add {
		if err := m.add(s, x.at.index); err != nil {
			return old, fmt.Errorf("segment %q with indexes %d to %d: %w", s.Name, s.First, s.Last, err)
		}
	}
	maps.Copy(m.Marks, old.Marks)
	for name, index := range c.Marks {
		if m.Marks[name] = max(m.Marks[name], index); index == 0 {
			delete(m.Marks, name)
		}
	}
	return m, nil
}

func (m *Manifest) add(s entry.Segment, applied uint64) error {
	i, _ := slices.BinarySearchFunc(m.Segments, s, func(a, b entry.Segment) int {
		return cmp.Compare(a.First, b.First)
	})
	switch {
	case s.Name == "" || slices.ContainsFunc(m.Segments, func(o entry.Segment) bool { return o.Name == s.Name }):
		return errors.New("its name is empty or taken")
	case s.First == 0 || s.First > s.Last || s.Last > applied:
		return errors.New("not a range of applied entries")
	case s.First > m.Sealed+1:
		return fmt.Errorf("the manifest ends at index %d", m.Sealed)
	case i > 0 && m.Segments[i-1].Last >= s.First, i < len(m.Segments) && m.Segments[i].First <= s.Last:
		return errors.New("it overlaps another segment")
	}
	m.Segments, m.Sealed = slices.Insert(m.Segments, i, s), max(m.Sealed, s.Last)
	return nil
}

func (x *Archive) apply(r *entry.Record) error {
	c, err := entry.ReadManifestChange(r.Payload)
	if err != nil {
		return err
	}
	m, misfit := x.NextManifest(c)
	if misfit != nil {
		return nil // on every replica alike
	}
	for _, s := range x.manifest.Segments {
		if slices.Contains(c.Remove, s.Name) {
			x.remove(segmentKey(x.shard, s.First))
		}
	}
	for _, s := range c.Add {
		x.set(segmentKey(x.shard, s.First), s.Append(nil))
	}
	summary := entry.ManifestChange{Version: m.Version, ErasedThrough: m.ErasedThrough, Marks: m.Marks}
	x.set(key(x.shard, keyManifest), summary.Append(appendUvs(nil, m.Sealed)))
	if m.Sealed > x.manifest.Sealed {
		x.local.noteSealed(x.manifest.Sealed, m.Sealed)
	}
	x.manifest = m
	return x.erasures.complete(m.ErasedThrough)
}

// SealedPlace returns the place at which a shard's next segment starts. It reads the log from the floor up to there,
// and is safe for concurrent use.
func (s *Store) SealedPlace(shard uint64) (Place, error) {
	snap := s.db.NewSnapshot()
	defer snap.Close()
	m, manifestErr := loadManifest(snap, shard)
	floor, floorErr := loadFloor(snap, shard)
	from, descentErr := s.loadDescent(shard)
	if err := errors.Join(manifestErr, floorErr, descentErr); err != nil {
		return Place{}, err
	}
	log := logScan{snap, shard, func(index uint64) uint64 { return from.lineageOf(index, shard) }}
	end, err := log.advance(floor, m.Sealed, nil)
	return Place{Lineage: log.lineage(end.Index + 1), Index: end.Index, Data: end.Data}, err
}

// ErasedTombstone returns the index of [ErasedTombstoneMark], or 0.
func (x *Archive) ErasedTombstone() uint64 { return x.manifest.Marks[ErasedTombstoneMark] }
