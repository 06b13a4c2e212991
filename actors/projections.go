package actors

import (
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/entry"
)

const (
	// projectionStep grains are loaded between turns. As many changed ones wait, so a busy grain is seldom projected.
	projectionStep = 128
	// projectionPage keys are listed at once, because a listing visits all the heads since the last checkpoint.
	projectionPage = 4096

	projectionIdle = int64(24 * time.Hour / time.Microsecond)
	replacedIdle   = int64(time.Minute / time.Microsecond)
	duePeriod      = int64(time.Second / time.Microsecond)
)

// projections are the projectors of a leader. noteChange must see every appended record, and projectSome runs at each
// Idle.
type projections struct {
	*core

	projectors []*Projector
}

// Projection is what a leader derives in memory from the states of some grains. Its times are journal times. It sees
// uncommitted turns, so only a [Peeker] may read it.
type Projection interface {
	// Set takes a grain's state, which must not be modified or kept. It is nil if the grain is deleted or unreadable.
	Set(now int64, key string, state proto.Message)
	// Due returns up to limit keys that must be set again although their states have not changed.
	Due(now int64, limit int) []string
}

// Projector keeps a [Projection] up to date. The shard drops it when it loses its leadership or splits, and after a
// day without a read.
type Projector struct {
	Projection
	core   *core
	cache  *grainCache
	id     ProjectionID
	prefix string
	kind   *grains.Definition

	// The initial scan has listed the keys up to after, and has yet to load those in listed.
	after     string
	listed    []string
	listedAll bool

	changed               []string
	isChanged, unreadable map[string]bool
	// read is the time of the last read, and nextStep that of the next background step.
	read, nextStep int64
}

// ProjectionID identifies a [Projector]. Several versions coexist only while each has readers.
type ProjectionID struct {
	Name    string
	Version uint64
}

// Projector returns the one with an id, or nil.
func (p Peeker) Projector(id ProjectionID) *Projector {
	s := p.shard
	s.projections.projectors = slices.DeleteFunc(s.projections.projectors, func(x *Projector) bool {
		return x.id.Name == id.Name && x.id != id && s.journal.time-x.read > replacedIdle
	})
	for _, x := range s.projections.projectors {
		if x.id == id {
			return x
		}
	}
	return nil
}

// Project starts to project the grains whose keys have a prefix. The id must be new.
func (p Peeker) Project(id ProjectionID, kind, prefix string, projection Projection) (*Projector, error) {
	s := p.shard
	definition, ok := s.cfg.Catalog.Kind(kind)
	if !ok {
		return nil, failf(LogicMissing, "unknown kind %q", kind)
	}
	x := &Projector{Projection: projection, core: &s.core, cache: &s.cache, id: id, prefix: prefix,
		kind: definition, isChanged: map[string]bool{}, unreadable: map[string]bool{}, read: s.journal.time}
	applied := s.Applied()
	for _, a := range s.cache.grains[kind] {
		if a.last > applied { // the scan lists only committed grains
			x.noteChange(a.keyBytes)
		}
	}
	slices.Sort(x.changed)
	s.projections.projectors = append(s.projections.projectors, x)
	return x, nil
}

// Now returns the journal time.
func (p Peeker) Now() int64 { return p.shard.journal.time }

// Extent is [Shard.Extent].
func (p Peeker) Extent() (Extent, error) { return p.shard.Extent() }

// Refresh precedes a read. It projects all changes, and reports whether other work remains after one step.
func (x *Projector) Refresh() (behind bool, _ error) {
	x.read = x.core.journal.time
	x.projectChanges()
	return x.step()
}

// Unreadable returns the number of grains that are missing because their states cannot be loaded.
func (x *Projector) Unreadable() int { return len(x.unreadable) }

func (x *Projector) noteChange(key []byte) {
	if len(key) < len(x.prefix) || string(key[:len(x.prefix)]) != x.prefix || x.isChanged[string(key)] {
		return
	}
	name := string(key)
	x.isChanged[name] = true
	x.changed = append(x.changed, name)
}

func (x *Projector) projectChanges() {
	for _, key := range x.changed {
		x.project(key)
	}
	x.changed = x.changed[:0]
	clear(x.isChanged)
}

// now is never before the time of a record.
func (x *Projector) now() int64 { return max(x.core.journal.time, x.core.time) }

// project activates no grain, so that a scan does not evict the busy ones.
func (x *Projector) project(key string) {
	var err error
	a := x.cache.grains[x.kind.Name][key]
	if a == nil {
		a, err = x.cache.peek(x.kind, key)
	}
	var state proto.Message
	delete(x.unreadable, key)
	switch {
	case err != nil, a.seq > 0 && a.state == nil:
		x.unreadable[key] = true
	case a.seq > 0:
		state = a.state
	}
	x.Set(x.now(), key, state)
}

// step continues the scan, and projects some of the keys that are due.
func (x *Projector) step() (more bool, _ error) {
	if len(x.listed) == 0 && !x.listedAll {
		page, err := x.core.index.Heads.List("", x.kind.Name, x.prefix, x.after, projectionPage)
		if err != nil {
			return false, failf(Corrupt, "shard %d: %w", x.core.cfg.Shard, err)
		}
		for _, g := range page {
			x.listed, x.after = append(x.listed, g.Key), g.Key
		}
		x.listedAll = len(page) < projectionPage
	}
	n := min(len(x.listed), projectionStep)
	due := x.Due(x.now(), projectionStep)
	for _, key := range slices.Concat(x.listed[:n], due) {
		x.project(key)
	}
	x.listed = slices.Delete(x.listed, 0, n)
	more = len(x.listed) > 0 || !x.listedAll || len(due) == projectionStep
	x.nextStep = 0
	if !more {
		x.nextStep = x.core.journal.time + duePeriod
	}
	return more, nil
}

// noteChange skips a redaction, which changes no state, and may name a grain that a split has given away.
func (p *projections) noteChange(rec *entry.Record) {
	for _, x := range p.projectors {
		if x.kind.Name == rec.Kind && rec.Type != entry.Redaction {
			x.noteChange(rec.Key)
		}
	}
}

// projectSome is the background work of the projectors.
func (p *projections) projectSome(fx *Effects) error {
	now := p.journal.time
	p.projectors = slices.DeleteFunc(p.projectors, func(x *Projector) bool { return now-x.read > projectionIdle })
	for _, x := range p.projectors {
		if len(x.changed) > projectionStep {
			x.projectChanges()
		}
		if now < x.nextStep {
			continue
		}
		more, err := x.step()
		if err != nil {
			return err
		}
		fx.Again = fx.Again || more
	}
	return nil
}
