package sql

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"iter"
	"slices"
	"time"

	"github.com/ncruces/go-sqlite3"

	"github.com/granary-dev/granary/cluster/history/scan"
	"github.com/granary-dev/granary/internal/pace"
)

// The size of a table is unknown, so a loop that has looked up minSeeks keys in the cluster also starts to copy the
// table, and gives the copy copyShare times the time of its lookups. That costs at most a few times as much as the
// better of the two would alone. After maxSeeks keys it completes the copy.
const minSeeks, maxSeeks, copyShare = 4, 1024, 3

// listDone is SQLITE_DONE, which ends an IN list.
const listDone sqlite3.ErrorCode = 101

// rows is what a cursor iterates over.
type rows interface {
	next() (bool, error)
	column(index int) (value, error)
	id() int64
	close()
}

// loop is the state of a plan during one run. SQLite reads an inner table again for each outer row, so the first read
// streams from the cluster and later ones use an indexed copy.
type loop struct {
	reads int
	// common has the arguments that were the same in every read. They narrow the copy.
	common []argument
	copy   *tableCopy
	// varies is set once the table has been computed for different arguments, so that no copy can serve all reads.
	varies bool
	// seeking and copying are the times spent on lookups in the cluster and on the copy.
	seeking, copying time.Duration
}

// observe records the arguments of a read, and drops the copy if it may lack rows for them.
func (l *loop) observe(p *plan, arguments []argument) {
	if l.reads++; l.reads == 1 {
		for _, a := range arguments {
			a.bytes, a.among = bytes.Clone(a.bytes), nil
			l.common = append(l.common, a)
		}
	}
	for i, a := range arguments {
		if c := &l.common[i]; !c.ignored && !c.equal(a.value) {
			c.ignored = true
			if p.narrows(p.terms[i]) || p.sifts(p.terms[i]) {
				l.copy.stop()
				l.copy, l.varies = nil, l.varies || p.table.isArgument(p.terms[i].column)
			}
		}
	}
}

type cursor struct {
	s         *Statement
	plan      *plan
	arguments []argument
	// list has the values that the last argument has yet to take.
	list []value
	rows rows
	more bool
}

func (v *virtualTable) Open() (sqlite3.VTabCursor, error) { return &cursor{s: v.s}, nil }

func (c *cursor) Filter(index int, _ string, values ...sqlite3.Value) (err error) {
	_ = c.Close()
	c.plan, c.arguments, c.list = c.s.plans[index], c.arguments[:0], nil
	for i, v := range values {
		t := c.plan.terms[i]
		a := argument{value: c.plan.operand(t, borrow(v)), bound: v.FromBind()}
		a.ignored = t.exceptTimes && mayBeTime(a.bytes)
		if c.plan.list && i == len(values)-1 {
			a = argument{}
			if c.list, a.ignored = c.listValues(v); a.ignored {
				a.among, c.list = c.list, []value{{}}
			}
		} else if a.class == 0 {
			return nil // no comparison with NULL is true
		} else if t.time && (t.literal || a.bound) && !isTime(a.value) {
			return c.s.fail(notATime(c.plan.table.columns[t.column].name, a.value))
		} else if c.plan.list {
			a.bytes = bytes.Clone(a.bytes) // used after Filter returns
		}
		c.arguments = append(c.arguments, a)
	}
	if !c.plan.list {
		if c.rows, err = c.s.run.read(c.plan, c.arguments); err != nil {
			return c.s.fail(err)
		}
	}
	return c.Next()
}

// listValues returns all values of an IN, or nil. It also reports whether one read is better than a read for each.
func (c *cursor) listValues(list sqlite3.Value) (values []value, ignore bool) {
	p, first := c.plan, c.s.run.loops[c.plan] == nil
	t := p.terms[len(p.terms)-1]
	next, err := list.InFirst()
	for ; err == nil; next, err = list.InNext() {
		switch v := p.operand(t, borrow(next)); {
		case v.class == 0:
		case len(values) == maxSeeks, t.exceptTimes && mayBeTime(v.bytes),
			len(values) > 0 && v.class != values[0].class: // values of two types may find the same row
			return nil, true
		default:
			v.bytes = bytes.Clone(v.bytes)
			values = append(values, v)
		}
	}
	if !errors.Is(err, listDone) {
		return nil, true
	}
	scans := func(v value) bool { return !c.seeks(t, v) }
	return values, first && slices.ContainsFunc(values, scans)
}

// seeks reports whether a value of an IN narrows a read to one grain.
func (c *cursor) seeks(t term, v value) bool {
	dimension := c.plan.table.columns[t.column].dimension
	if dimension.isLookup() {
		return c.plan.request(append(slices.Clip(c.arguments), argument{value: v})).seeks()
	}
	return dimension == byKey && c.plan.table.seekable() && v.class == sqlite3.TEXT
}

func (r *run) read(p *plan, arguments []argument) (_ rows, err error) {
	l := r.loops[p]
	if l == nil {
		l = &loop{}
		r.loops[p] = l
	}
	if l.observe(p, arguments); l.copy.complete() {
		return l.copy.find(arguments)
	}
	located := time.Now()
	request := p.request(arguments)
	l.seeking += time.Since(located)
	seek := l.reads <= maxSeeks && request.seeks()
	if !l.varies && (l.reads > minSeeks || l.reads > 1 && !seek) {
		if l.copy == nil {
			if l.copy, err = r.startCopy(p.request(l.common)); err != nil {
				return nil, err
			}
		}
		start := time.Now()
		err = l.copy.fill(func() bool { return !seek || l.copying+time.Since(start) < copyShare*l.seeking })
		if l.copying += time.Since(start); err != nil {
			return nil, err
		}
	}
	if l.copy.complete() {
		return l.copy.find(arguments)
	}
	found := r.scan(request)
	found.waited = &l.seeking
	return found, nil
}

func (c *cursor) Next() (err error) {
	pace.Yield(c.s.run.ctx)
	for {
		if c.rows != nil {
			if c.more, err = c.rows.next(); err != nil {
				return c.s.fail(err)
			}
		}
		if c.more || len(c.list) == 0 {
			return nil
		}
		_ = c.Close()
		c.arguments[len(c.arguments)-1].value, c.list = c.list[0], c.list[1:]
		if c.rows, err = c.s.run.read(c.plan, c.arguments); err != nil {
			return c.s.fail(err)
		}
	}
}

func (c *cursor) EOF() bool { return !c.more }

func (c *cursor) Column(ctx sqlite3.Context, index int) error {
	v, err := c.rows.column(index)
	if err != nil {
		return c.s.fail(err)
	}
	v.result(ctx)
	return nil
}

func (c *cursor) RowID() (int64, error) {
	if c.plan.table.grouped {
		return 0, c.s.fail(errGroupIdentity)
	}
	return c.rows.id(), nil
}

func (c *cursor) Close() error {
	if c.rows != nil {
		c.rows.close()
	}
	c.rows, c.more = nil, false
	return nil
}

// scanRows streams a table from its source.
type scanRows struct {
	run   *run
	table *Table
	pull  func() (batch, error, bool)
	stop  func()
	batch batch
	index int // of the current row in batch
	cells []cell
	count uint64
	// equalities are applied exactly, because the reads for two values of an IN may find the same records.
	equalities []equality
	// waited, if set, adds up the time spent in the scanner.
	waited *time.Duration
}

// cell keeps a column's value for the current row, because SQLite asks again for each mention of the column.
type cell struct {
	row    uint64
	value  value
	buffer []byte
}

func (r *run) scan(request *read) *scanRows {
	t, rows := request.table, scanned
	if t.source != nil {
		rows = t.source
	}
	ctx, cancel := context.WithCancel(r.ctx)
	pull, stop := iter.Pull2(rows(ctx, request))
	return &scanRows{run: r, table: t, pull: pull, stop: func() { cancel(); stop() }, cells: make([]cell, len(t.columns)),
		equalities: request.equalities}
}

func (s *scanRows) next() (bool, error) {
	for {
		more, err := s.advance()
		if !more || !slices.ContainsFunc(s.equalities, s.violates) {
			return more, err
		}
		pace.Yield(s.run.ctx)
	}
}

// violates leaves an error to SQLite's own read of the column.
func (s *scanRows) violates(e equality) bool {
	v, err := s.column(e.column)
	return err == nil && !v.equal(e.value)
}

func (s *scanRows) advance() (bool, error) {
	for s.index++; s.index >= len(s.batch.rows); {
		start := time.Now()
		b, err, more := s.pull()
		if s.waited != nil {
			*s.waited += time.Since(start)
		}
		if err == nil {
			err = context.Cause(s.run.ctx)
		}
		if err != nil || !more {
			return false, err
		}
		s.batch, s.index = b, 0
	}
	s.count++
	return true, nil
}

func (s *scanRows) column(index int) (_ value, err error) {
	c, column, row := &s.cells[index], &s.table.columns[index], &s.batch.rows[s.index]
	switch {
	case c.row == s.count:
	case column.get == nil:
		if c.value, err = computed(s.batch.values[s.index][column.slot], &c.buffer); err != nil {
			return value{}, err
		}
	default:
		if c.value, err = column.get(row, &c.buffer); err != nil {
			return value{}, fmt.Errorf("cannot decode %s.%s of key %q at seq %d: %w",
				s.table.Name, column.name, row.Key, row.Seq, err)
		}
	}
	c.row = s.count
	return c.value, nil
}

var idSeed = maphash.MakeSeed()

// id is the same in every scan. SQLite uses it to match rows in RIGHT JOIN and to merge the branches of an OR.
func (s *scanRows) id() int64 {
	r, source := &s.batch.rows[s.index], s.table.Scan.Source
	identity := [6]uint64{maphash.Bytes(idSeed, r.Key), r.Position.Lineage, r.Position.Index, uint64(r.Position.Ordinal)}
	if source != scan.States {
		identity[4] = r.Seq
	}
	if source == scan.Messages {
		identity[5] = maphash.Bytes(idSeed, r.ID)
	}
	return int64(maphash.Comparable(idSeed, identity))
}

func (s *scanRows) close() { s.stop() }
