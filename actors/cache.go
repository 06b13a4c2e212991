package actors

import (
	"fmt"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/runtime/deep"
	"github.com/granary-dev/granary/grains/runtime/undo"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence"
)

// grainCache holds the grains that are in memory, and loads the others from the index and the journal.
//
// activate returns a grain for a turn or a read, and peek loads one without keeping it. passivate runs at each Idle and
// evicts what the pool has no room for. A grain with unapplied records must stay in memory, because a load finds only
// applied ones.
type grainCache struct {
	*core
	codec     *codec
	versions  *versions
	proposals *proposals
	replayer  *replayer
	audit     *audit

	grains    map[string]map[string]*activation // by kind and key
	residents residents
	entries   indexEntries
	actors    actorPool
	memories  memories
	nameBuf   []byte

	suspended  map[grains.Ref]error // with the cause
	unreported []Suspension
}

// resize records that the state takes n bytes encoded, and updates the estimate of its memory.
func (c *grainCache) resize(a *activation, n int64) {
	a.encoded, a.added = n, 0
	held := max(deep.Size(a.state), n) // a message can hide its data
	c.Stats.StateWork += uint64(n)
	if a.undo != nil {
		held = 2*held + undo.LogRatio*n
	}
	c.residents.grow(a, overhead+held-a.bytes)
}

// activate returns the activation of a grain, loading it if need be.
func (c *grainCache) activate(kind *grains.Definition, key string) (*activation, error) {
	if a := c.grains[kind.Name][key]; a != nil {
		if a.state == nil {
			return nil, a.fault
		}
		return a, nil
	}
	a, err := c.peek(kind, key)
	if err == nil {
		c.admit(a)
	}
	return a, err
}

// admit puts an activation into memory.
func (c *grainCache) admit(a *activation) {
	a.actor, a.memory = c.actors.take(), c.memories.take(a.name)
	of := c.grains[a.name.Kind]
	if of == nil {
		of = map[string]*activation{}
		c.grains[a.name.Kind] = of
	}
	of[a.name.Key] = a
	if c.residents.add(a) {
		c.Stats.Reloads++
	}
	c.Stats.Activations++
}

var errNoKind = failf(LogicMissing, "this binary does not have the kind")

// bare returns an activation for a dead letter: of a grain that is in memory, or one of which only the head is known.
func (c *grainCache) bare(kind *grains.Definition, kindName, key string) (*activation, error) {
	fault := errNoKind
	if kind != nil {
		var a *activation
		if a, fault = c.activate(kind, key); !kindFault(fault) {
			return a, fault
		}
	}
	if a := c.grains[kindName][key]; a != nil {
		return a, nil
	}
	name := grains.Ref{Kind: kindName, Key: key}
	head, inHead, err := c.storedHead(name)
	if err != nil {
		return nil, fmt.Errorf("shard %d: %s/%s: %w", c.cfg.Shard, kindName, key, err)
	}
	a := &activation{kind: kind, name: name, keyBytes: []byte(key), fault: fault,
		seq: head.Seq, last: head.Last, time: head.Time, inHead: inHead}
	c.admit(a)
	c.resize(a, 0)
	return a, nil
}

// small tells whether the state of a grain would stand in its head, by the estimate.
func (c *grainCache) small(a *activation) bool {
	return a.kind != nil && a.state != nil && a.encoded <= int64(c.index.Heads.InlineBytes())
}

// belongsInHead reports whether a small state is missing from its head. Loading it from a snapshot takes four lookups.
func (c *grainCache) belongsInHead(a *activation) bool {
	return a.seq > 0 && c.small(a) && (!a.inline || a.stored != a.seq)
}

// passivate drops the activations that are to leave. A grain with records that are not applied stays. The state of one
// with a long tail is stored, beside the log: a grain that was only read adds nothing to its journal.
func (c *grainCache) passivate() (more bool) {
	applied := c.Applied()
	leave := func(a *activation) bool {
		if max(a.last, a.deleted, a.snapshot.Index) > applied {
			return false
		}
		if !a.brief() && (a.worthState() || c.belongsInHead(a)) {
			c.storeState(a, true, true)
		}
		c.drop(a)
		return true
	}
	moreExpired := c.residents.expire(leave)
	moreEvicted := c.residents.trim(func(a *activation) bool {
		left := leave(a)
		if left {
			c.Stats.Evictions++
		}
		return left
	})
	c.trimColdStates()
	return moreExpired || moreEvicted
}

// drop takes an activation out of memory.
func (c *grainCache) drop(a *activation) {
	c.keepMemory(a)
	c.actors.release(a)
	c.residents.remove(a)
	delete(c.grains[a.name.Kind], a.name.Key)
	c.Stats.Passivations++
}

// reset drops the speculative state. The grains of a shard that did not lead stay: they have only committed records.
func (c *grainCache) reset() {
	if c.leading {
		c.empty()
		c.dropColdStates()
	}
	c.memories, c.suspended = memories{}, map[grains.Ref]error{}
}

// storeState adds a committed state to the next checkpoint. With inHead it may go into the grain's head, and with
// beside into a key of its own.
func (c *grainCache) storeState(a *activation, inHead, beside bool) {
	if a.inHead || a.kind.Stateless() || a.deleted > c.Applied() {
		return
	}
	state, err := c.codec.encode(a.kind, a.state)
	if err != nil {
		return // the next read reports it, and the journal has the records
	}
	c.resize(a, int64(len(state)))
	if !beside && len(state) > c.index.Heads.InlineBytes() {
		return // the estimate was too low
	}
	c.keyBuf = persistence.AppendGrain(c.keyBuf[:0], "", a.kind.Name, a.keyBytes)
	a.inline = c.index.Heads.PutState(c.keyBuf, persistence.Head{Seq: a.seq, Last: a.last, Time: a.time},
		persistence.State{Seq: a.seq, Logic: a.logic, Snapshot: a.snapshot, Data: state}, inHead)
	a.stored = a.seq
}

// deleting reports whether a grain has an uncommitted deletion, which outdates all that the index says about it.
func (c *grainCache) deleting(kind, key string) bool {
	a := c.grains[kind][key]
	return a != nil && a.deleted > c.Applied()
}

// getNow takes the state as it is behind all turns so far.
func (c *grainCache) getNow(g *Get) error {
	a, err := c.activate(g.Kind, g.Key)
	if err != nil {
		return err
	}
	c.residents.touch(a)
	if err := c.place(a); err != nil {
		return err
	}
	g.State, g.Seq, g.Time, g.Load = nil, a.seq, a.time, a.loaded
	if a.seq != 0 {
		g.Position = entry.Position{Lineage: c.index.Splits.LineageOf(a.last), Index: a.last, Ordinal: a.ordinal}
	}
	if g.Unchanged() {
		return nil
	}
	state, err := c.codec.encode(a.kind, a.state)
	if err != nil {
		return c.discard(a, err)
	}
	g.State = append([]byte(nil), state...)
	return nil
}

// empty drops all activations.
func (c *grainCache) empty() {
	for a := range c.residents.all() {
		c.actors.release(a)
	}
	c.actors.stopSpare()
	c.entries = indexEntries{byName: map[grains.Ref]persistence.State{}}
	c.grains = map[string]map[string]*activation{}
	c.residents.reset()
}
