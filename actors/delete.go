package actors

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence"
)

// Reasons of tombstones.
const (
	deletedByRequest = "deleted by request"
	deletedByTurn    = persistence.DeletedByTurn
	deletedAsIdle    = "deleted after its idle time to live"
)

// deletePage is how many grains one call examines that deletes many.
const deletePage = 256

// Delete deletes a grain without loading its state, so it works for suspended grains and unknown kinds. The outcome is
// NotFound if the grain has no records.
func (w Writer) Delete(kind, key string) Result {
	result, err := w.delete(kind, key, deletedByRequest)
	if err != nil {
		return Result{Outcome: outcomeOf(err), Reason: err.Error()}
	}
	return result
}

func (w Writer) delete(kind, key, reason string) (Result, error) {
	s := w.shard
	a, err := s.bare(nil, kind, key)
	if err != nil {
		return Result{}, err
	}
	if a.seq == 0 {
		if a.deleted <= s.Applied() {
			s.drop(a)
		}
		return Result{}, failf(NotFound, "%v does not exist", a.name)
	}
	s.room(w.fx)
	s.advance(w.now, 0)
	return s.tombstone(a, reason), nil
}

// tombstone journals a deletion and resets the activation. The index still has the old grain until the entry is
// applied, so the activation stays in memory until then.
func (s *Shard) tombstone(a *activation, reason string) Result {
	rec := entry.Record{Type: entry.Tombstone, Kind: a.name.Kind, Key: a.keyBytes, Seq: a.seq + 1, Back: a.back,
		Time: s.time, Reason: []byte(reason)}
	if a.last != s.next {
		rec.Back = s.next - a.last
	}
	at := entry.Position{Lineage: s.index.Lineage(), Index: s.next, Ordinal: s.append(&rec)}
	s.drop(a)
	s.memories.forget(a.name)
	next := &activation{name: a.name, keyBytes: a.keyBytes, deleted: s.next, fault: errNoKind}
	if kind, ok := s.cfg.Catalog.Kind(a.name.Kind); ok {
		next.kind, next.state, next.logic, next.fault = kind, kind.NewState(), s.running(kind).Version, nil
	}
	s.admit(next)
	next.size(s, 0)
	s.hasDeleted = true
	deferred := len(s.asks.deferred)
	maps.DeleteFunc(s.asks.deferred, func(at asked, _ deferral) bool { return at.grain() == a.name })
	if !s.cfg.ExactTime || len(s.asks.deferred) < deferred {
		s.time++ // the successor's reply tokens must differ
	}
	maps.DeleteFunc(s.asks.uncommitted, func(at asked, _ uint64) bool { return at.grain() == a.name })
	if s.suspended[a.name] != nil {
		delete(s.suspended, a.name)
		s.reminders.rescan = true
		s.retryCut(a.name.Kind)
	}
	return Result{Seq: rec.Seq, Position: at}
}

func (a asked) grain() grains.Ref { return grains.Ref{Kind: a.kind, Key: a.key} }

func (s *Shard) recallDeletions() error {
	pending, err := s.index.Erasures(1)
	s.hasDeleted = len(pending) > 0 || s.index.Manifest().ErasedThrough > 0
	return err
}

// releaseAskers answers, without a reply, the callers that wait for a grain whose tombstone is committed.
func (s *Shard) releaseAskers(r *entry.Record, fx *Effects) {
	if r.Type != entry.Tombstone {
		return
	}
	var waiting []*Batch
	for at, batches := range s.asks.waiting {
		if at.kind == r.Kind && at.key == string(r.Key) {
			waiting = append(waiting, batches...)
		}
	}
	slices.SortStableFunc(waiting, func(a, b *Batch) int { return cmp.Compare(a.Results[0].Seq, b.Results[0].Seq) })
	for _, b := range waiting {
		b.Results[0].Deferred = false
		s.giveUp(b, fx)
	}
}

// deleting reports whether a grain has an uncommitted deletion, which outdates all that the index says about it.
func (s *Shard) deleting(kind, key string) bool {
	a := s.grains[kind][key]
	return a != nil && a.deleted > s.Applied()
}

// roomFor is room for a record of a grain. An entry never mixes a deleted grain with its successor, so an index is
// enough to tell their records apart.
func (s *Shard) roomFor(a *activation, fx *Effects) {
	if a.deleted == s.next {
		s.flush(fx)
	}
	s.room(fx)
}

// DeleteIdle examines a page of a kind's grains after a key. It deletes those that have had no record for ttl and wait
// for no reminder, dead letter or repair. next is the key to continue after, or empty at the end.
func (w Writer) DeleteIdle(kind, after string, ttl time.Duration) (deleted int, next string, err error) {
	return w.DeleteIdleUnder(kind, "", after, ttl)
}

// DeleteIdleUnder is [Writer.DeleteIdle] for the keys that have a prefix.
func (w Writer) DeleteIdleUnder(kind, prefix, after string, ttl time.Duration) (deleted int, next string, err error) {
	return w.deleteSome(kind, prefix, after, deletedAsIdle, func(g persistence.Listed) (bool, error) {
		return w.shard.idle(kind, g, w.now-ttl.Microseconds())
	})
}

// DeletePrefix deletes a page of the grains of a kind whose keys have a prefix, after a key. next is the key to
// continue after, or empty at the end.
func (w Writer) DeletePrefix(kind, prefix, after string) (next string, err error) {
	return w.DeleteIf(kind, prefix, after, func(string, uint64) bool { return true })
}

// DeleteIf is [Writer.DeletePrefix] for the grains that a function selects by their key and the index of their last
// record, which may be uncommitted.
func (w Writer) DeleteIf(kind, prefix, after string, selects func(key string, last uint64) bool) (string, error) {
	_, next, err := w.deleteSome(kind, prefix, after, deletedByRequest, func(g persistence.Listed) (bool, error) {
		if a := w.shard.grains[kind][g.Key]; a != nil {
			g.Last = max(g.Last, a.last)
		}
		return selects(g.Key, g.Last), nil
	})
	return next, err
}

func (w Writer) deleteSome(kind, prefix, after, reason string, selects func(persistence.Listed) (bool, error),
) (deleted int, next string, err error) {
	page, err := w.shard.index.List("", kind, prefix, after, deletePage)
	if err != nil {
		return 0, "", err
	}
	for _, g := range page {
		if w.shard.gave(kind, []byte(g.Key)) || w.shard.deleting(kind, g.Key) {
			continue
		}
		selected, err := selects(g)
		if err == nil && selected {
			_, err = w.delete(kind, g.Key, reason)
			deleted++
		}
		if err != nil {
			return 0, "", err
		}
	}
	if len(page) == deletePage {
		next = page[deletePage-1].Key
	}
	return deleted, next, nil
}

// IdleUnder returns the grains of a page that [Writer.DeleteIdleUnder] would delete if its ttl reached back to a time.
func (s *Shard) IdleUnder(kind, prefix, after string, since int64) (idle []ListedGrain, next string, _ error) {
	page, err := s.index.List("", kind, prefix, after, deletePage)
	if err != nil {
		return nil, "", err
	}
	for _, g := range page {
		selected, err := s.idle(kind, g, since)
		if err != nil {
			return nil, "", err
		}
		if selected && !s.gave(kind, []byte(g.Key)) {
			idle = append(idle, ListedGrain{Key: g.Key, Seq: g.Seq, Time: g.Time})
		}
	}
	if len(page) == deletePage {
		next = page[deletePage-1].Key
	}
	return idle, next, nil
}

func (s *Shard) idle(kind string, g persistence.Listed, since int64) (bool, error) {
	if g.Time >= since || s.suspended[grains.Ref{Kind: kind, Key: g.Key}] != nil {
		return false, nil
	}
	if a := s.grains[kind][g.Key]; a != nil && a.last != g.Last { // it has uncommitted records
		return false, nil
	}
	timers, err := s.index.Timers(persistence.TimerRange{Kind: kind, Key: g.Key}, 1)
	if err != nil || len(timers) > 0 {
		return false, err
	}
	letters, err := s.index.DeadLetters(kind, g.Key, persistence.DeadLetter{}, 1)
	return len(letters) == 0 || letters[0].Key != g.Key, err
}

// Ancestry says which shards may hold history of a shard's grains: those with the same Root.
type Ancestry struct {
	// Root is the original shard that this one descends from, and Gave the newest shard that was split off this one.
	Root, Gave uint64
	// FirstHash and LastHash bound the grains that the shard owns.
	FirstHash, LastHash uint64
}

// Ancestry returns the shard's split ancestry as of the applied entries.
func (w Writer) Ancestry() Ancestry {
	s := w.shard
	first, last := s.index.Range()
	return Ancestry{Root: s.index.LineageOf(1), Gave: s.index.Gave(), FirstHash: first, LastHash: last}
}

// Erase takes over the erasures of another shard if both descend from root. It returns the newest shard that was split
// off this one; shards that are split off later inherit the erasures.
func (w Writer) Erase(root uint64, erasures []persistence.Erasure) (gave uint64, err error) {
	s := w.shard
	switch {
	case w.Ancestry().Root != root:
		return 0, nil
	case s.gives != nil:
		return 0, fmt.Errorf("shard %d is being split", s.cfg.Shard)
	}
	for _, e := range erasures {
		known, err := s.index.ErasedThrough(persistence.AppendGrain(nil, "", e.Kind, e.Key))
		if err != nil {
			return 0, err
		}
		if key := []byte(e.Key); known < e.Through && s.gave(e.Kind, key) {
			s.room(w.fx)
			s.append(&entry.Record{Type: entry.Erase, Kind: e.Kind, Key: key, Seq: e.Through, Time: s.advance(w.now, 0)})
		}
	}
	return s.index.Gave(), nil
}
