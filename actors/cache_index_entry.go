package actors

import (
	"bytes"
	"slices"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence"
)

// indexEntries are the grains that a send has created without an activation: it only computes their head, which is all
// that is stored of them. They are kept here until the index has them. See [grains.Kind.RarelyUsed].
type indexEntries struct {
	byName map[grains.Ref]persistence.State
	order  []grains.Ref
	// scratch stands in for the activation while the handler runs.
	scratch *activation
}

// forgetApplied drops the entries up to an index.
func (x *indexEntries) forgetApplied(index uint64) {
	n := 0
	for ; n < len(x.order) && x.byName[x.order[n]].Snapshot.Index <= index; n++ {
		delete(x.byName, x.order[n])
	}
	x.order = slices.Delete(x.order, 0, n)
}

// stored returns the head and the stored state of a grain that is not in memory.
func (c *grainCache) stored(name grains.Ref) (persistence.Head, persistence.State, error) {
	if state, ok := c.entries.byName[name]; ok {
		return persistence.Head{Seq: state.Seq, Last: state.Snapshot.Index, Time: state.Snapshot.Time}, state, nil
	}
	c.nameBuf = persistence.AppendGrain(c.nameBuf[:0], "", name.Kind, name.Key)
	before := c.index.Heads.Lookups
	head, state, err := c.index.Heads.Load(c.nameBuf)
	c.Stats.HeadLookups += c.index.Heads.Lookups - before
	return head, state, err
}

// storedHead is stored without the state, which may be corrupt. It reports whether the head holds a snapshot.
func (c *grainCache) storedHead(name grains.Ref) (_ persistence.Head, inHead bool, _ error) {
	if _, ok := c.entries.byName[name]; ok {
		head, _, err := c.stored(name)
		return head, true, err
	}
	return c.index.Heads.Peek(persistence.AppendGrain(nil, "", name.Kind, name.Key))
}

// target returns the grain for a send. It is not resident if it may become an index entry.
func (c *grainCache) target(kind *grains.Definition, key []byte) (*activation, error) {
	a := c.grains[kind.Name][string(key)]
	if a != nil && a.state != nil {
		return a, nil
	}
	name := grains.Ref{Kind: kind.Name, Key: string(key)}
	if a != nil || !kind.OneEvent || !kind.RarelyUsed {
		return c.activate(kind, name.Key)
	}
	head, _, err := c.stored(name)
	if err != nil || head.Seq != 0 {
		return c.activate(kind, name.Key)
	}
	if c.entries.scratch == nil {
		c.entries.scratch = &activation{}
	}
	a = c.entries.scratch
	*a = activation{kind: kind, name: name, keyBytes: append(a.keyBytes[:0], key...), state: kind.NewState()}
	return a, nil
}

// keepEntry follows the first turn of a grain that is not resident. It activates the grain if its head is not enough.
// snapshot is the state in that head.
func (c *grainCache) keepEntry(a *activation, deleted bool, snapshot []byte) {
	needsGrain := func(e entry.Effect) bool { return e.Type != entry.Send }
	if deleted || !a.inHead || slices.ContainsFunc(c.proposals.rec.Effects, needsGrain) {
		c.entries.scratch = nil
		c.admit(a)
		return
	}
	c.entries.order = append(c.entries.order, a.name)
	c.entries.byName[a.name] = persistence.State{Seq: a.seq, Logic: a.logic, Snapshot: a.snapshot, Inline: true,
		HeadSnapshot: true, Ordinal: a.ordinal, Data: bytes.Clone(snapshot)}
	c.Stats.IndexEntries++
}
