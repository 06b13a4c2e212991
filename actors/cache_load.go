package actors

import (
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence"
)

// load reads a grain that has no uncommitted records: its newest snapshot and the records behind it, or a state that a leader shared and those
// behind that. shared may be nil.
func (c *grainCache) load(kind *grains.Definition, key string, shared *persistence.State) (*activation, error) {
	a := &activation{kind: kind, name: grains.Ref{Kind: kind.Name, Key: key}, keyBytes: []byte(key)}
	var head persistence.Head
	var base persistence.State
	var err error
	if shared != nil { // they come by the hundred: to read what is stored of each as well would keep the disk and the shard busy
		base = *shared
		head, a.inHead, err = c.storedHead(a.name)
	}
	ok := !a.inHead && usable(kind, head, &base)
	if err == nil && !ok {
		head, base, err = c.stored(a.name)
		a.inHead, a.placed, a.ordinal = base.HeadSnapshot, base.HeadSnapshot, base.Ordinal
		if ok = usable(kind, head, &base); ok {
			a.stored, a.inline = base.Seq, base.Inline
		}
	}
	if err != nil {
		return nil, failf(Corrupt, "shard %d: %v: %w", c.cfg.Shard, a.name, err)
	}
	a.seq, a.last, a.time, a.logic = head.Seq, head.Last, head.Time, c.versions.running(kind).Version
	if kind != nil && kind.Stateless() {
		a.state = kind.NewState()
		c.resize(a, 0)
		return a, nil
	}
	if ok {
		a.snapshot = base.Snapshot
	}
	// Without records to replay, the snapshots of a finished version migration do not matter.
	current := head.Seq == 0 || ok && base.Seq == head.Seq && (a.inHead || len(c.versions.cuts) == 0)
	irregular := !current && (kind.RarelyUsed || c.versions.cutting(kind.Name))
	if irregular || head.Seq-a.snapshot.Seq >= uint64(kind.SnapshotEvery) {
		a.snapshot, _, err = c.index.Snapshots.BySeq(a.grain(), head.Seq)
		if err != nil {
			return nil, failf(Corrupt, "shard %d: %v: %w", c.cfg.Shard, a.name, err)
		}
	}
	if !ok {
		base = persistence.State{}
	}
	return a, c.restore(a, base)
}

// restore sets the state of an activation from a stored state, which may be zero, or else from the newest snapshot.
func (c *grainCache) restore(a *activation, base persistence.State) (err error) {
	if a.deleted > c.Applied() {
		return c.fold(a)
	}
	stored := base.Seq != 0 && base.Seq >= a.snapshot.Seq // the logic for records before the snapshot may be gone
	if stored {
		err = c.foldFrom(a, base)
	} else {
		err = c.fold(a)
	}
	if err == nil {
		return nil
	}
	// Repairs and the floor leave snapshots that the count of records does not predict.
	newest, _, lookup := c.index.Snapshots.BySeq(a.grain(), a.seq)
	switch {
	case lookup != nil:
		return failf(Corrupt, "shard %d: %v: %w", c.cfg.Shard, a.name, lookup)
	case newest == a.snapshot || newest.Index < a.snapshot.Index || newest.Seq <= base.Seq:
		return err
	}
	a.snapshot = newest
	return c.fold(a)
}

// usable tells whether a stored state is the shortest way to the present one. One that cannot be used is as good as none:
// the journal has everything.
func usable(kind *grains.Definition, head persistence.Head, base *persistence.State) bool {
	return base.Seq != 0 && base.Seq <= head.Seq && base.Logic <= kind.Version &&
		head.Seq-base.Seq <= uint64(kind.SnapshotLimit)
}

// rebuild puts the state of an activation back to its last record, after a turn that failed half-way. The open entry
// is closed first, so that every record can be read. If the kind cannot restore the state, the grain is suspended; only
// storage errors are returned.
func (c *grainCache) rebuild(a *activation, fx *Effects) error {
	c.proposals.flush(fx)
	return c.reload(a)
}

// reload is [grainCache.rebuild] for a grain that has nothing in the open entry.
func (c *grainCache) reload(a *activation) error {
	head, base, err := c.index.Heads.Load(a.grain())
	if !usable(a.kind, head, &base) {
		base = persistence.State{}
	}
	if err == nil {
		err = c.restore(a, base)
	}
	if err == nil { // an earlier, unchecked turn may be the one at fault
		_, err = c.codec.encode(a.kind, a.state)
	}
	if err == nil || kindFault(c.discard(a, err)) {
		return nil
	}
	return err
}

// fold sets the state of an activation from its snapshot and the records behind it, up to a.last.
func (c *grainCache) fold(a *activation) error {
	if a.snapshot.Seq == 0 {
		return c.foldFrom(a, persistence.State{Logic: c.versions.running(a.kind).Version})
	}
	f := c.folderOf(a)
	base, err := f.snapshot(a.snapshot)
	if err != nil {
		return err
	}
	return c.foldFrom(a, base)
}

// foldFrom sets the state of an activation from a state and the records behind it, up to a.last.
func (c *grainCache) foldFrom(a *activation, base persistence.State) error {
	a.state, a.since = nil, 0
	f := folder{replayer: c.replayer, kind: a.kind, key: a.keyBytes}
	if base.Seq != a.seq {
		f = c.folderOf(a)
	}
	state, last, n, err := f.fold(base, a.last, a.seq)
	if err != nil {
		return err
	}
	a.state, a.since, a.logic = state, int(a.seq-a.snapshot.Seq), base.Logic
	a.loaded = Load{Snapshot: base.Seq, Replayed: a.seq - base.Seq}
	if last.Logic != 0 {
		a.logic = last.Logic
	}
	if last.Seq != 0 {
		a.ordinal, a.back, a.placed = last.Ordinal, last.Back, true
	}
	c.resize(a, n)
	return nil
}

// folderOf returns a folder for the current state of a grain. It reads uncommitted, applied and pinned records.
func (c *grainCache) folderOf(a *activation) folder {
	applied := c.index.Pins.GrainFetch(a.grain())
	fetch := func(index uint64) (*entry.Directory, error) {
		if index <= c.Applied() {
			return applied(index)
		}
		return c.proposals.fetch(index)
	}
	return folder{replayer: c.replayer, kind: a.kind, key: a.keyBytes, fetch: fetch, live: true}
}

// place finds the ordinal of a grain's last record, unless it is known.
func (c *grainCache) place(a *activation) (err error) {
	switch {
	case a.placed || a.seq == 0:
		return nil
	case c.belowFloor(a.last):
		a.ordinal, err = c.index.Pins.LastOrdinal(a.grain(), a.seq)
	default:
		var last []HistoryRecord
		f := c.folderOf(a)
		if last, err = f.tail(a.last, a.seq-1, a.seq); err == nil {
			a.ordinal = last[0].Ordinal
		}
	}
	if a.placed = err == nil; err != nil {
		return failf(Corrupt, "shard %d: %v: %w", c.cfg.Shard, a.name, err)
	}
	return nil
}

// peek loads a grain without keeping it in memory.
func (c *grainCache) peek(kind *grains.Definition, key string) (*activation, error) {
	name := grains.Ref{Kind: kind.Name, Key: key}
	if cause := c.suspended[name]; cause != nil {
		return nil, c.suspend(name, cause)
	}
	a, err := c.load(kind, key, nil)
	if err != nil {
		return nil, c.suspend(name, err)
	}
	return a, nil
}
