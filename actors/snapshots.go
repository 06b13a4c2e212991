package actors

import (
	"errors"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence"
)

// snapshotChunk is the largest part of a state in one record.
const snapshotChunk = 256 << 10

// snapshotRatio is how many times a grain's records must outweigh its state before it is snapshotted again. Snapshots
// then take at most a fifth of the log (Ongaro, "Consensus: Bridging Theory and Practice", 5.1.2).
const snapshotRatio = 4

// snapshots appends the states of grains to the journal, which bounds the records that a load replays. takeIfDue
// follows each numbered record that has no head snapshot. All chunks of a snapshot are in one entry.
type snapshots struct {
	*core
	codec     *codec
	proposals *proposals
	cache     *grainCache

	rec     entry.Record // the last chunk; it keeps its payload only for a head snapshot
	headBuf []byte
}

// volume counts records and their bytes in the journal.
type volume struct{ records, bytes int64 }

// tailBytes estimates the records since the snapshot. A load may skip them, so the later ones stand for all.
func (a *activation) tailBytes() int64 { return a.logged.bytes * int64(a.since) / a.logged.records }

// tailLimit is the most records between a grain's snapshots. As far as its kind allows, it grows with the state, so
// that snapshots add a bounded number of bytes to each record.
func (a *activation) tailLimit() int {
	scaled := max(int(a.encoded/stateBytesPerRecord), grains.DefaultSnapshotLimit, a.kind.SnapshotEvery)
	return min(scaled, a.kind.SnapshotLimit)
}

// mayBeDue reports whether a snapshot is considered this many records after the last one.
func (a *activation) mayBeDue(since int) bool {
	return since%a.kind.SnapshotEvery == 0 || since >= a.tailLimit()
}

// takeIfDue follows a record of the given size in the journal.
func (s *snapshots) takeIfDue(a *activation, recordSize int64) {
	a.logged.records++
	a.logged.bytes += recordSize
	if a.state == nil || a.since == 0 || !a.mayBeDue(a.since) {
		return
	}
	if a.since < a.tailLimit() && a.tailBytes() < snapshotRatio*a.encoded {
		return
	}
	// One batch must not pile up large snapshots in memory, so they wait until earlier entries are committed.
	if a.encoded >= largeState && s.proposals.pending > maxUncommitted {
		return
	}
	if err := s.take(a); errors.Is(err, errSnapshotTooLarge) {
		a.since, a.logged = 0, volume{} // postponed; the journal has it all
	} else if err != nil {
		_ = s.cache.discard(a, err)
	}
}

var errSnapshotTooLarge = failf(LogicMissing, "the state is too large for a snapshot")

// take appends the state of a grain to the open entry, right behind the record it follows or in a later entry.
func (s *snapshots) take(a *activation) error {
	state, err := s.codec.encode(a.kind, a.state)
	if err != nil {
		return err
	}
	if len(state) > maxSnapshot {
		return errSnapshotTooLarge
	}
	s.append(a, state)
	return nil
}

func (s *snapshots) append(a *activation, state []byte, extensions ...entry.Extension) {
	if a.fitsHead(int64(len(state))) {
		_ = s.cache.place(a) // an ordinary snapshot needs no ordinal
		if a.placed {
			extensions = append(slices.Clip(extensions), s.headExtension(a, false))
		}
	}
	s.appendChunks(a, state, extensions...)
}

func (s *snapshots) appendChunks(a *activation, state []byte, extensions ...entry.Extension) {
	rec := &s.rec
	chunks := max(1, (len(state)+snapshotChunk-1)/snapshotChunk)
	*rec = entry.Record{Type: entry.Snapshot, Kind: a.kind.Name, Key: a.keyBytes, Seq: a.seq, Logic: a.logic, Time: s.time,
		Snapshot:   entry.SnapshotMeta{Chunks: uint32(chunks), Digest: xxhash.Sum64(state)},
		Extensions: append(rec.Extensions[:0], extensions...)}
	if rec.Back = a.back; a.last != s.proposals.next {
		rec.Back = s.proposals.next - a.last
	}
	// the chunks stand side by side in one entry, so the entry may grow beyond its usual size here
	for n := range chunks {
		rec.Snapshot.Chunk = uint32(n + 1)
		rec.Payload = state[n*snapshotChunk : min((n+1)*snapshotChunk, len(state))]
		ordinal := s.proposals.append(rec)
		if n == 0 {
			s.proposals.builder.Grow((chunks - 1) * (snapshotChunk + 1<<10)) // the other chunks, with their fields
			a.snapshot = persistence.SnapshotPointer{Seq: a.seq, Index: s.proposals.next, Ordinal: ordinal, Time: rec.Time}
		}
	}
	if rec.Has(entry.ExtensionHead) {
		a.inHead = true
	} else {
		rec.Payload = nil // it may be large
	}
	a.since, a.logged = 0, volume{}
	s.Stats.Snapshots++
	if !rec.Has(entry.ExtensionHead) || a.added != 0 || a.encoded != int64(len(state)) { // else its turn has measured it
		s.cache.resize(a, int64(len(state)))
	}
}
