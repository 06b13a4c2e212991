package sql

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ncruces/go-sqlite3"
)

// storeShare is the store's part of the memory limit: one in this many bytes.
const storeShare = 2

// store is a private database for the copies of one run. SQLite builds no automatic index on a virtual table.
type store struct {
	conn  *sqlite3.Conn
	names int
}

func (s *store) close() {
	if s != nil {
		closeConn(s.conn)
	}
}

func (s *store) newName() string {
	s.names++
	return fmt.Sprint("t", s.names)
}

// tableCopy holds the columns that a plan uses. They have no affinity, so the values stay as they are.
type tableCopy struct {
	store *store
	plan  *plan
	name  string
	// position has the place of each of the table's columns in the copy, whose first column is the row's id.
	position []int
	lookups  map[string]*copyRows // by the form of each term
	forms    []byte
	// source has the rows that are not copied yet. It is nil once the copy is complete.
	source rows
	insert *sqlite3.Stmt
}

// startCopy returns an empty copy, which the caller must stop.
func (r *run) startCopy(request *read) (*tableCopy, error) {
	p := request.plan
	if r.store == nil {
		memory := p.s.opts.Limits.Memory / storeShare
		conn, err := p.s.files.open(r.ctx, memory, memory/4)
		if err != nil {
			return nil, err
		}
		r.store = &store{conn: conn}
		if err := conn.Exec("BEGIN"); err != nil {
			return nil, err
		}
	}
	c := &tableCopy{store: r.store, plan: p, name: r.store.newName(),
		position: make([]int, len(p.table.columns)), lookups: map[string]*copyRows{}}
	names := []string{"id"}
	for _, i := range p.columns {
		c.position[i], names = len(names), append(names, fmt.Sprint("c", i))
	}
	if err := r.store.conn.Exec(fmt.Sprintf("CREATE TABLE %s(%s)", c.name, strings.Join(names, ","))); err != nil {
		return nil, err
	}
	insert, _, err := c.store.conn.Prepare(
		fmt.Sprintf("INSERT INTO %s VALUES (?%s)", c.name, strings.Repeat(",?", len(c.plan.columns))))
	if err != nil {
		return nil, err
	}
	c.insert, c.source = insert, r.scan(request)
	return c, nil
}

func (c *tableCopy) complete() bool { return c != nil && c.source == nil }

// stop ends the scan of an incomplete copy.
func (c *tableCopy) stop() {
	if c != nil && c.source != nil {
		c.source.close()
	}
}

// fill copies rows while proceed returns true.
func (c *tableCopy) fill(proceed func() bool) error {
	for source, insert := c.source, c.insert; proceed(); {
		if more, err := source.next(); err != nil {
			return err
		} else if !more {
			c.stop()
			c.source = nil
			break
		}
		if err := insert.BindInt64(1, source.id()); err != nil {
			return err
		}
		for _, i := range c.plan.columns {
			v, err := source.column(i)
			if err == nil {
				err = v.bind(insert, 1+c.position[i])
			}
			if err != nil {
				return err
			}
		}
		if err := insert.Exec(); err != nil {
			return err
		}
	}
	return nil
}

// The forms in which a lookup compares a column.
const (
	skipped byte = iota
	asStored
	asNumber
)

// formOf returns a comparison that is true whenever the term is, whatever the affinity of its other side.
func (p *plan) formOf(t term, a argument) byte {
	switch c := &p.table.columns[t.column]; {
	case t.isPattern(), t.hint, a.ignored:
	case c.numeric(), t.op == opEQ && a.isNumber():
		return asNumber
	case t.op == opEQ, c.textual() && !a.isNumber():
		return asStored
	}
	return skipped
}

// find returns the rows that may match the arguments.
func (c *tableCopy) find(arguments []argument) (_ rows, err error) {
	c.forms = c.forms[:0]
	for i, t := range c.plan.terms {
		c.forms = append(c.forms, c.plan.formOf(t, arguments[i]))
	}
	found := c.lookups[string(c.forms)]
	if found == nil {
		found = &copyRows{position: c.position}
		if found.stmt, err = c.prepareLookup(); err != nil {
			return nil, err
		}
		c.lookups[string(c.forms)] = found
	}
	err = found.stmt.Reset()
	for i, a := range arguments {
		if err == nil && c.forms[i] != skipped {
			err = a.bind(found.stmt, i+1)
		}
	}
	return found, err
}

// prepareLookup builds an index on the equalities, followed by the ranges. It covers the other columns too, because
// reading them from the table would cost a random read per row.
func (c *tableCopy) prepareLookup() (*sqlite3.Stmt, error) {
	var equal, ranges, conditions []string
	for i, t := range c.plan.terms {
		operand := fmt.Sprint("c", t.column)
		switch c.forms[i] {
		case skipped:
			continue
		case asNumber:
			operand = "CAST(" + operand + " AS NUMERIC)"
		}
		conditions = append(conditions, fmt.Sprintf("%s %s ?%d", operand, operators[t.op], i+1))
		if t.op == opEQ {
			equal = append(equal, operand)
		} else {
			ranges = append(ranges, operand)
		}
	}
	query := "SELECT * FROM " + c.name
	if len(conditions) > 0 {
		operands := append(equal, ranges...)
		for _, i := range c.plan.columns {
			operands = append(operands, fmt.Sprint("c", i))
		}
		var distinct []string
		for _, operand := range append(operands, "id") {
			if !slices.Contains(distinct, operand) {
				distinct = append(distinct, operand)
			}
		}
		index := c.store.newName()
		create := fmt.Sprintf("CREATE INDEX %s ON %s(%s)", index, c.name, strings.Join(distinct, ","))
		if err := c.store.conn.Exec(create); err != nil {
			return nil, err
		}
		query += " INDEXED BY " + index + " WHERE " + strings.Join(conditions, " AND ")
	}
	stmt, _, err := c.store.conn.Prepare(query)
	return stmt, err
}

// copyRows reads from a copy.
type copyRows struct {
	stmt     *sqlite3.Stmt
	position []int
}

func (r *copyRows) next() (bool, error) { return r.stmt.Step(), r.stmt.Err() }
func (r *copyRows) id() int64           { return r.stmt.ColumnInt64(0) }
func (r *copyRows) close()              {}

func (r *copyRows) column(index int) (value, error) {
	return borrow(r.stmt.ColumnValue(r.position[index])), nil
}
