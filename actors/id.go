package actors

import (
	"encoding/binary"
	"slices"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence"
)

// pendingID is an id that an uncommitted record has used or forgotten.
type pendingID struct {
	persistence.Known
	forgotten bool
}

func (s *Shard) idHash(kind, key, source, id string) uint64 {
	s.keyBuf = persistence.AppendGrain(s.keyBuf[:0], "", kind, key)
	return persistence.IDHash(s.keyBuf, source, id)
}

// known looks for an event id in the uncommitted records, and then in the index.
func (s *Shard) known(now int64, hash uint64, kind *grains.Definition) (k persistence.Known, ok bool, err error) {
	if pending, found := s.ids[hash]; found {
		return pending.Known, !pending.forgotten, nil
	}
	now = s.clock(now)
	if kind.Fingerprint != nil {
		k, ok, err = s.index.LongID(hash, now)
	}
	if !ok && err == nil {
		k, ok, err = s.index.ID(hash, now-kind.IDWindow.Microseconds(), now)
	}
	if err != nil {
		err = failf(Corrupt, "shard %d: %w", s.cfg.Shard, err)
	}
	return k, ok, err
}

// repeats reports whether an event equals the one that has its id.
func (e *Event) repeats(known persistence.Known) bool {
	if known.Long {
		return known.Body == e.Kind.Fingerprint(e.Message)
	}
	same := func(name string) bool { return known.Body == persistence.BodyHash(name, e.Payload) }
	return slices.ContainsFunc(e.Type.Names(), same)
}

// addFingerprint gives the id of s.rec the long window.
func (s *Shard) addFingerprint(e *Event) {
	if e.Kind.Fingerprint == nil {
		return
	}
	if fingerprint := e.Kind.Fingerprint(e.Message); fingerprint != 0 {
		s.extend(entry.ExtensionFingerprint, binary.LittleEndian.AppendUint64(s.fingerprint[:0], fingerprint))
	}
}

// forgetIDs journals in s.rec that its turn has forgotten some ids.
func (s *Shard) forgetIDs(grain grains.Ref, ids []grains.EventID) {
	name := persistence.AppendGrain(nil, "", grain.Kind, grain.Key) // s.keyBuf has the record's own id
	var hashes []byte
	for _, id := range ids {
		hash := persistence.IDHash(name, id.Source, id.ID)
		hashes = binary.LittleEndian.AppendUint64(hashes, hash)
		s.noteID(hash, pendingID{Known: persistence.Known{Index: s.next}, forgotten: true})
	}
	s.extend(entry.ExtensionForget, hashes)
}

func (s *Shard) noteID(hash uint64, id pendingID) {
	s.ids[hash] = id
	s.open.ids = append(s.open.ids, hash)
}
