// Package group aggregates the events of an app on a shard's leader. Events that a statement cannot tell apart form a
// group, which travels as its first record with a count and some totals. A [Sieve] drops the events that a statement
// would discard. See docs/adr/0050-grouping.md.
//
// Invariant: each record is in one group or in none, and the records of a group agree in every term. Leaving a record
// out of all groups is always correct, so that is how unusual ones are handled.
package group

import (
	"github.com/cespare/xxhash/v2"

	"github.com/granary-dev/granary/cluster/history/columns"
	"github.com/granary-dev/granary/grains/app/wire"
	scanv1 "github.com/granary-dev/granary/proto/granary/scan/v1"
)

// Record is an applied Event. Its times are as in a row of a scan.
type Record struct {
	Key             []byte
	Seq             uint64
	Time, EventTime int64
	// Data and Value are not needed while a table is bound.
	Data, Value []byte
}

// Grouper groups the records of one page.
type Grouper struct {
	spec         *scanv1.Grouping
	terms        []*term
	id           input
	records, ids filter
	table        *columns.Table

	set Set
	// rows has the page's row for each group.
	rows []uint32

	key    []byte
	totals []Totals
}

// New returns nil if there is no grouping, or if this release cannot apply it.
func New(spec *scanv1.Grouping) *Grouper {
	if spec == nil {
		return nil
	}
	g := &Grouper{spec: spec, records: openFilter(spec.SeparateRecords), ids: openFilter(spec.SeparateIds),
		id: input{Input: &scanv1.Input{Source: scanv1.Source_SOURCE_DECISION, Number: wire.DecisionID}}}
	for _, wanted := range spec.Terms {
		t := newTerm(wanted)
		if t == nil {
			return nil
		}
		g.terms = append(g.terms, t)
	}
	return g
}

// Bind makes [Grouper.Absorb] read the current row of a table. It reports false if the table's records must be
// assembled instead.
func (g *Grouper) Bind(t *columns.Table) bool {
	g.table = nil
	if !t.HasEvents(g.spec.Event) || !g.id.bind(t) {
		return false
	}
	for _, term := range g.terms {
		if !term.bind(t) {
			return false
		}
	}
	g.table = t
	return true
}

// Unbind reverses [Grouper.Bind].
func (g *Grouper) Unbind() { g.table = nil }

// Absorb reports whether an existing group has taken a record. If not, the record must become the given row of the
// page.
func (g *Grouper) Absorb(r *Record, row int) bool {
	if !g.classify(r) {
		return false
	}
	merged := g.set.Add(g.key, 1, g.totals)
	if !merged {
		g.rows = append(g.rows, uint32(row))
	}
	return merged
}

// classify sets the key and the totals of a record's group. It reports false if the record must be in none.
func (g *Grouper) classify(r *Record) bool {
	if g.isSeparate(r) {
		return false
	}
	g.key, g.totals = g.key[:0], g.totals[:0]
	for _, t := range g.terms {
		c := t.classOf(r, g.table)
		if c.separate {
			return false
		}
		if len(c.key) == 1 { // most are, and this avoids a call
			g.key = append(g.key, c.key[0])
		} else {
			g.key = append(g.key, c.key...)
		}
		if t.Measured {
			g.totals = append(g.totals, c.totals)
		}
	}
	return true
}

func (g *Grouper) isSeparate(r *Record) bool {
	switch {
	case g.Separates(r), g.table == nil && string(wire.Event(r.Data).Type()) != g.spec.Event:
		return true
	case len(g.ids) == 0:
		return false
	}
	cell, _ := g.id.cell(r, g.table) // a field is never ambiguous
	return g.ids.Check(IDHash(xxhash.Sum64(wire.IDOf(cell))))
}

// Separates reports whether the grouping keeps a record apart by its key, seq or time.
func (g *Grouper) Separates(r *Record) bool {
	return r.Time <= g.spec.SeparateThrough || len(g.records) > 0 && g.records.Check(RecordHash(r.Key, r.Seq))
}

// Len returns the number of groups.
func (g *Grouper) Len() int { return len(g.rows) }

// Size estimates the bytes of the groups, without their records.
func (g *Grouper) Size() int { return g.set.Size }
