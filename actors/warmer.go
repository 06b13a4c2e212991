package actors

import (
	"cmp"
	"slices"

	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence"
)

// Limits of what a leader shares: grains, the entries in which their last records stand, the bytes of all states and of one, and the
// grains in one part.
const (
	shareGrains  = 4096
	shareEntries = 4096
	shareBytes   = 16 << 20
	shareState   = 1 << 20
	shareAtOnce  = 512
)

// warmFor is how long states are kept up to date where a leader shared them (µs, by the clock): who does not lead by then is not to lead yet.
const warmFor = 15e6

// warmer fills the cache of the next leader before a leadership transfer. The leader calls share. The target calls
// take, then follow for each applied record, and cool at each Tick. Only committed states are shared.
type warmer struct {
	*core
	codec     *codec
	versions  *versions
	proposals *proposals
	replayer  *replayer
	audit     *audit
	cache     *grainCache

	warmed int64 // when states were shared with this replica last, µs
}

// Sharing gathers the states of a shard's busy grains for the replica that is to lead it next. That one has their records only, and
// would have to fold each grain from them when its next event comes. The zero value begins.
type Sharing struct {
	// States of grains, when all is gathered; none if the shard was lost meanwhile.
	States []SharedState
	// Index of the newest entry that they rest on.
	Index uint64

	begun       bool
	states      []SharedState // until then
	grains      []*activation // that are yet to be looked at
	term, round uint64        // of the leader
	bytes       int
}

// SharedState is the state of a grain, in the form of [persistence.AppendGrain] and [persistence.State.Append].
type SharedState struct{ Grain, State []byte }

// Share gathers another part, and tells whether there is more: also while a state rests on records that are not committed yet, as these
// may never be. Only the shard's owner may call it.
func (s *Shard) Share(x *Sharing) (more bool) { return s.warmer.share(x) }

func (w *warmer) share(x *Sharing) (more bool) {
	applied, _ := w.index.Applied()
	if !x.begun {
		x.begun, x.term, x.round, x.grains = true, w.term, w.round, w.busy(applied)
	}
	if !w.leading || w.term != x.term || w.round != x.round {
		*x = Sharing{begun: true}
		return false
	}
	part := x.grains[:min(shareAtOnce, len(x.grains))]
	x.grains = x.grains[len(part):]
	for _, a := range part {
		if w.cache.grains[a.name.Kind][a.name.Key] != a || a.state == nil || a.kind.Stateless() {
			continue // it left memory, was suspended or has nothing to share
		}
		data, err := w.codec.encode(a.kind, a.state)
		if err != nil || len(data) > shareState {
			continue
		}
		state := persistence.State{Seq: a.seq, Logic: a.logic, Snapshot: a.snapshot, Data: data}
		x.states = append(x.states, SharedState{persistence.AppendGrain(nil, "", a.kind.Name, a.keyBytes), state.Append(nil)})
		x.Index = max(x.Index, a.last, a.snapshot.Index)
		if x.bytes += len(data); x.bytes > shareBytes {
			x.grains = nil
		}
	}
	if len(x.grains) > 0 || x.Index > applied {
		return true
	}
	x.States = x.states
	return false
}

// busy are the grains in memory that had records last, the newest first.
func (w *warmer) busy(applied uint64) (grains []*activation) {
	for a := range w.cache.residents.all() {
		if a.kind != nil && a.state != nil && a.seq > 0 && a.last+shareEntries > applied && !w.versions.cutting(a.kind.Name) {
			grains = append(grains, a)
		}
	}
	slices.SortFunc(grains, func(a, b *activation) int { return cmp.Compare(b.last, a.last) })
	return grains[:min(len(grains), shareGrains)]
}

// TakeStates brings grains into memory with the states that a leader shared, and keeps them up to date for warmFor, so that none has to be read
// when this replica leads and many wait. A state of records that are not applied here yet is of no use: those may have been applied meanwhile
// where it is sent again. Only the shard's owner may call it.
func (s *Shard) TakeStates(now int64, states []SharedState) { s.warmer.take(now, states) }

func (w *warmer) take(now int64, states []SharedState) {
	if w.term != 0 {
		return // it knows better by now
	}
	w.warmed = now
	w.audit.checkHandlers()
	for _, shared := range states {
		name, key := persistence.CutGrain(string(shared.Grain))
		kind, ok := w.cfg.Catalog.Kind(name)
		state, err := persistence.DecodeState(shared.State)
		if !ok || err != nil || w.cache.grains[name][key] != nil || !w.index.Splits.Owns(shared.Grain) {
			continue
		}
		if through, err := w.index.Erasures.Through(shared.Grain); err != nil || through != 0 {
			continue // the state may be that of the deleted grain
		}
		if a, err := w.cache.load(kind, key, &state); err == nil {
			w.cache.admit(a)
		}
	}
}

// follow takes a committed record into the state of its grain, where that is in memory before the shard leads.
func (w *warmer) follow(index uint64, r *entry.Record) {
	a := w.cache.grains[r.Kind][string(r.Key)]
	switch {
	case a == nil:
	case r.Type == entry.Tombstone:
		w.cache.drop(a)
	case r.Type == entry.Snapshot:
		if r.Snapshot.Chunk == 1 {
			a.snapshot = persistence.SnapshotPointer{Seq: r.Seq, Index: index, Ordinal: r.Ordinal, Time: r.Time}
			a.since = int(a.seq - r.Seq)
			a.inHead = a.inHead || r.Has(entry.ExtensionHead)
		}
	case r.Type.Numbered():
		f := folder{replayer: w.replayer, kind: a.kind, key: a.keyBytes, fetch: w.proposals.fetch}
		if err := f.replay(a.state, HistoryRecord{index, *r}); err != nil {
			w.cache.drop(a) // whoever asks for it is told
			return
		}
		a.seq, a.last, a.back, a.ordinal, a.placed, a.time = r.Seq, index, r.Back, r.Ordinal, true, r.Time
		if r.Logic != 0 {
			a.logic = r.Logic
		}
		a.added += int64(len(r.Payload) + len(r.Value()))
		if !a.sizeIsCurrent(w.cfg.MaxStateBytes) {
			w.cache.resize(a, a.kind.StateSize(a.state))
		}
		a.since++
		a.loaded.Replayed++
		a.inHead = false
		w.cache.residents.touch(a)
	}
}

// cool lets the grains go that were brought into memory for a shard that does not lead after all.
func (w *warmer) cool(now int64) {
	if since := now - w.warmed; !w.leading && w.cache.residents.count > 0 && (since < 0 || since > warmFor) {
		w.cache.empty()
	}
}
