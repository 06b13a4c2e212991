package actors

import (
	"fmt"
	"slices"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence"
)

// Bounds of what a step does for a cut.
const (
	// cutGrains are snapshotted at most unless the config says otherwise, and cutKeys looked at.
	cutGrains = 16
	cutKeys   = 256
	// cutPending is how many bytes may be uncommitted for more to be added: clients come first.
	cutPending = 1 << 20
)

// migrations carries out the cuts that [versions] has planned. cutSome runs at each Idle, and cutGrain must precede a
// grain's next record, so that the records after a snapshot never mix versions.
type migrations struct {
	*core
	versions  *versions
	proposals *proposals
	replayer  *replayer
	cache     *grainCache
	snapshots *snapshots
}

// cutSome goes on with the first cut that is not through.
func (m *migrations) cutSome(now int64, fx *Effects) error {
	if len(m.versions.cuts) == 0 || !m.leading || m.proposals.pending > cutPending {
		return nil // where much is uncommitted, the next entry that lands brings an Idle with it
	}
	m.versions.cuts = slices.DeleteFunc(m.versions.cuts, func(c *cut) bool {
		eras := m.index.Logic.Eras(c.name)
		done := c.kind != nil && c.through && len(eras) == 1 &&
			eras[0].Version == m.versions.running(c.kind).Version // its logic change is committed
		if done {
			fx.Cuts = append(fx.Cuts, Cut{Kind: c.name, Version: m.versions.running(c.kind).Version})
		}
		return done || c.kind == nil
	})
	for _, c := range m.versions.cuts {
		if !c.through && m.Applied()+1 >= c.from { // the index lists a grain only after its records are applied
			fx.Again = true
			m.advance(now, 0) // a restore to an earlier moment must leave the migration out
			return m.cutKind(c, fx)
		}
	}
	return nil
}

// cutKind goes on with a cut.
func (m *migrations) cutKind(c *cut, fx *Effects) error {
	page, err := m.index.Heads.List("", c.name, "", c.after, cutKeys)
	if err != nil {
		return fmt.Errorf("shard %d: %w", m.cfg.Shard, err)
	}
	n := 0
	for _, g := range page {
		if n == m.cfg.CutGrains || m.proposals.pending > cutPending {
			return nil
		}
		c.after = g.Key
		if g.Last >= c.from && !m.lastWasStateless(c.kind, g) {
			continue // its first record there came with a snapshot in front
		}
		tail, err := m.versions.hasTail(c.name, g)
		if err != nil {
			return err
		}
		if !tail {
			continue
		}
		n++
		a, err := m.cache.activate(c.kind, g.Key)
		if err == nil {
			m.proposals.room(fx)
			err = m.cutGrain(a)
		}
		c.failed = c.failed || err != nil // whoever asks for the grain is told
	}
	if len(page) == cutKeys {
		return nil
	}
	c.through = true
	if c.failed {
		fx.Cuts = append(fx.Cuts, Cut{Kind: c.name, Version: m.versions.running(c.kind).Version, Failed: true})
		return nil
	}
	m.proposals.rec = entry.Record{Type: entry.LogicChange, Kind: c.name,
		Logic: m.versions.running(c.kind).Version, Time: m.time}
	m.proposals.room(fx)
	m.proposals.append(&m.proposals.rec)
	return nil
}

// cutGrain snapshots a grain whose tail is of an earlier version, unless that is done.
func (m *migrations) cutGrain(a *activation) error {
	if a.kind.Stateless() {
		return nil
	}
	for _, c := range m.versions.cuts {
		if c.name != a.name.Kind || a.seq <= a.snapshot.Seq ||
			a.last >= c.from && a.logic >= m.versions.running(a.kind).Version {
			continue
		}
		if err := m.snapshots.take(a); err != nil {
			return m.cache.discard(a, err)
		}
		m.Stats.Cut++
	}
	return nil
}

// lastWasStateless reports whether a grain's last record may have been written while it was suspended. No snapshot
// precedes such a record, so the grain may still depend on an earlier version.
func (m *migrations) lastWasStateless(kind *grains.Definition, g persistence.Listed) bool {
	f := folder{replayer: m.replayer, kind: kind, key: []byte(g.Key), fetch: m.proposals.fetch}
	last, err := f.tail(g.Last, g.Seq-1, g.Seq)
	return err != nil || last[0].Logic == 0
}
