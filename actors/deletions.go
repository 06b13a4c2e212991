package actors

import (
	"fmt"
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

// deletions journals tombstones, and clears what the other parts hold of a deleted grain. A new leader must call recall
// before its first turn.
type deletions struct {
	*core
	versions  *versions
	asks      *asks
	proposals *proposals
	cache     *grainCache
	reminders *reminders
}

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
	a, err := s.cache.bare(nil, kind, key)
	if err != nil {
		return Result{}, err
	}
	if a.seq == 0 {
		if a.deleted <= s.Applied() {
			s.cache.drop(a)
		}
		return Result{}, failf(NotFound, "%v does not exist", a.name)
	}
	s.proposals.room(w.fx)
	s.advance(w.now, 0)
	return s.deletions.tombstone(a, reason), nil
}

// tombstone journals a deletion and resets the activation. The index still has the old grain until the entry is
// applied, so the activation stays in memory until then.
func (d *deletions) tombstone(a *activation, reason string) Result {
	rec := entry.Record{Type: entry.Tombstone, Kind: a.name.Kind, Key: a.keyBytes, Seq: a.seq + 1, Back: a.back,
		Time: d.time, Reason: []byte(reason)}
	if a.last != d.proposals.next {
		rec.Back = d.proposals.next - a.last
	}
	at := entry.Position{Lineage: d.index.Lineage(), Index: d.proposals.next, Ordinal: d.proposals.append(&rec)}
	a.memory = memory{}
	d.cache.drop(a)
	next := &activation{name: a.name, keyBytes: a.keyBytes, deleted: d.proposals.next, fault: errNoKind}
	if kind, ok := d.cfg.Catalog.Kind(a.name.Kind); ok {
		next.kind, next.state, next.logic, next.fault = kind, kind.NewState(), d.versions.running(kind).Version, nil
	}
	d.cache.admit(next)
	d.cache.resize(next, 0)
	d.hasDeleted = true
	deferred := d.asks.forget(a.name)
	if !d.cfg.ExactTime || deferred {
		d.time++ // the successor's reply tokens must differ
	}
	if d.cache.suspended[a.name] != nil {
		delete(d.cache.suspended, a.name)
		d.reminders.rescan = true
		d.versions.retryCut(a.name.Kind)
	}
	return Result{Seq: rec.Seq, Position: at}
}

func (d *deletions) recall() error {
	pending, err := d.index.Erasures.List(1)
	d.hasDeleted = len(pending) > 0 || d.index.Archive.Manifest().ErasedThrough > 0
	return err
}

// DeleteIdle examines a page of a kind's grains after a key. It deletes those that have had no record for ttl and wait
// for no reminder, dead letter or repair. next is the key to continue after, or empty at the end.
func (w Writer) DeleteIdle(kind, after string, ttl time.Duration) (deleted int, next string, err error) {
	return w.DeleteIdleUnder(kind, "", after, ttl)
}

// DeleteIdleUnder is [Writer.DeleteIdle] for the keys that have a prefix.
func (w Writer) DeleteIdleUnder(kind, prefix, after string, ttl time.Duration) (deleted int, next string, err error) {
	return w.deleteSome(kind, prefix, after, deletedAsIdle, func(g persistence.Listed) (bool, error) {
		return w.shard.deletions.idle(kind, g, w.now-ttl.Microseconds())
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
		if a := w.shard.cache.grains[kind][g.Key]; a != nil {
			g.Last = max(g.Last, a.last)
		}
		return selects(g.Key, g.Last), nil
	})
	return next, err
}

func (w Writer) deleteSome(kind, prefix, after, reason string, selects func(persistence.Listed) (bool, error),
) (deleted int, next string, err error) {
	page, err := w.shard.index.Heads.List("", kind, prefix, after, deletePage)
	if err != nil {
		return 0, "", err
	}
	for _, g := range page {
		if w.shard.gave(kind, []byte(g.Key)) || w.shard.cache.deleting(kind, g.Key) {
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
	page, err := s.index.Heads.List("", kind, prefix, after, deletePage)
	if err != nil {
		return nil, "", err
	}
	for _, g := range page {
		selected, err := s.deletions.idle(kind, g, since)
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

func (d *deletions) idle(kind string, g persistence.Listed, since int64) (bool, error) {
	if g.Time >= since || d.cache.suspended[grains.Ref{Kind: kind, Key: g.Key}] != nil {
		return false, nil
	}
	if a := d.cache.grains[kind][g.Key]; a != nil && a.last != g.Last { // it has uncommitted records
		return false, nil
	}
	timers, err := d.index.Timers.List(persistence.TimerRange{Kind: kind, Key: g.Key}, 1)
	if err != nil || len(timers) > 0 {
		return false, err
	}
	letters, err := d.index.DeadLetters.List(kind, g.Key, persistence.DeadLetter{}, 1)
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
	first, last := s.index.Splits.Range()
	return Ancestry{Root: s.index.Splits.LineageOf(1), Gave: s.index.Splits.Gave(), FirstHash: first, LastHash: last}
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
		known, err := s.index.Erasures.Through(persistence.AppendGrain(nil, "", e.Kind, e.Key))
		if err != nil {
			return 0, err
		}
		if key := []byte(e.Key); known < e.Through && s.gave(e.Kind, key) {
			s.proposals.room(w.fx)
			s.proposals.append(&entry.Record{Type: entry.Erase, Kind: e.Kind, Key: key, Seq: e.Through,
				Time: s.advance(w.now, 0)})
		}
	}
	return s.index.Splits.Gave(), nil
}
