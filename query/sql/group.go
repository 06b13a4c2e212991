package sql

import (
	"bytes"
	"cmp"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/ncruces/go-sqlite3"

	"github.com/granary-dev/granary/cluster/history/group"
	"github.com/granary-dev/granary/cluster/history/scan"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
	"github.com/granary-dev/granary/query/pushdown"
)

// groupedForm is a statement as package pushdown has rewritten it.
type groupedForm struct {
	// stmt is nil if the statement has no such form. constants selects its constants.
	stmt, constants *sqlite3.Stmt
	refusals        []pushdown.Refusal
}

// compileGrouped prepares the grouped form of a valid statement. If SQLite refuses that, as for its depth, the original
// still runs.
func (s *Statement) compileGrouped(text string) error {
	if !slices.ContainsFunc(s.Tables, func(t *Table) bool { return t.groupable != nil }) {
		return nil
	}
	p := pushdown.Rewrite(text, s.catalog.groupableColumns)
	if p == nil || len(p.Scans) == 0 && !p.Explains {
		return nil
	}
	err := s.registerGroupFunctions() // only now, so that the original cannot use them
	for _, wanted := range p.Scans {
		table := s.catalog.Table(wanted.Table).readAs(wanted)
		connect := func(db *sqlite3.Conn, _, _, _ string, _ ...string) (*virtualTable, error) {
			return &virtualTable{s, table}, db.DeclareVTab(table.declaration())
		}
		err = errors.Join(err, sqlite3.CreateModule(s.conn, wanted.Name, nil, connect)) //nolint:staticcheck // needs Go 1.27
	}
	if err != nil {
		return err
	}
	s.grouped.refusals = p.Refusals
	stmt, _, stmtErr := s.conn.Prepare(p.Text)
	constants, _, constantsErr := s.conn.Prepare("SELECT " + cmp.Or(strings.Join(p.Constants, ", "), "NULL"))
	if stmtErr == nil && constantsErr == nil {
		s.grouped.stmt, s.grouped.constants = stmt, constants
	}
	return nil
}

// bindForm returns the form of the statement for a run, with its parameters. Overlays are never grouped.
func (s *Statement) bindForm(r *run) (*sqlite3.Stmt, error) {
	err := bind(s.stmt, r.Parameters)
	if err != nil || s.grouped.stmt == nil || len(r.Overlays) > 0 {
		return s.stmt, err
	}
	r.constants, err = s.evaluateConstants(r.Parameters)
	if err != nil {
		s.failure = nil // the original fails too, if it reaches that expression
		return s.stmt, nil
	}
	return s.grouped.stmt, bindAs(s.stmt, s.grouped.stmt, r.Parameters)
}

func (s *Statement) evaluateConstants(parameters []*sqlv1.Parameter) (values []value, _ error) {
	stmt := s.grouped.constants
	err := bindAs(s.stmt, stmt, parameters)
	for err == nil && stmt.Step() {
		for i := range stmt.ColumnCount() {
			v := borrow(stmt.ColumnValue(i))
			v.bytes = bytes.Clone(v.bytes)
			values = append(values, v)
		}
	}
	return values, cmp.Or(err, stmt.Err(), stmt.Reset())
}

// readAs returns the table that replaces this one in a rewritten statement.
func (t *Table) readAs(wanted *pushdown.Scan) *Table {
	if wanted.Top == nil {
		return t.groupedBy(wanted.Uses)
	}
	out := *t
	out.top = wanted
	return &out
}

func (t *Table) columnsOf(uses []*pushdown.Use) (columns []column) {
	for _, u := range uses {
		columns = append(columns, t.columns[u.Column])
	}
	return columns
}

// groupedBy returns a table whose rows may stand for groups. Its first columns are those of the uses, in their order.
func (t *Table) groupedBy(uses []*pushdown.Use) *Table {
	out := *t
	out.columns, out.grouped, out.uses = t.columnsOf(uses), true, uses
	count := func(r *scan.Row, _ *[]byte) value { return integer(r.Count()) }
	out.columns = append(out.columns, metadata(pushdown.RowsColumn, typeInteger, count))
	measured := slices.DeleteFunc(slices.Clone(uses), func(u *pushdown.Use) bool { return !u.Measured })
	for i, u := range measured {
		declared := t.columns[u.Column].declared
		for _, function := range []string{"sum", "min", "max"} {
			get := func(r *scan.Row, buffer *[]byte) value {
				if r.Group == nil {
					return value{}
				}
				return totalOf(&r.Group.Totals[i], function, declared, buffer)
			}
			out.columns = append(out.columns, metadata(pushdown.TotalColumn(function, u.Column), declared, get))
		}
	}
	return &out
}

func totalOf(t *group.Totals, function, declared string, buffer *[]byte) value {
	extreme := t.Min
	if function == "max" {
		extreme = t.Max
	}
	switch {
	case t.IsNull():
		return value{}
	case function == "sum" && declared == typeReal:
		return float(t.Real.Value())
	case function == "sum":
		return integer(t.Integer)
	case declared == typeReal:
		return float(extreme)
	case declared == typeTimestamp:
		return timestamp(buffer, time.UnixMicro(int64(extreme)))
	}
	return integer(int64(extreme))
}

// errGroupIdentity guards against a plan that would count rows twice. Two scans may group the same rows differently.
var errGroupIdentity = errors.New("cannot match the groups of two scans; aggregate over a subquery of the table")

// choosePath tells SQLite and EXPLAIN whether a table that could be grouped is.
func (v *virtualTable) choosePath(info *sqlite3.IndexInfo) {
	path := "row by row"
	refusals := v.s.grouped.refusals
	i := slices.IndexFunc(refusals, func(r pushdown.Refusal) bool { return v.s.catalog.Table(r.Table) == v.table })
	switch {
	case v.table.groupable == nil:
		return
	case v.table.grouped:
		path = "grouped on the shards"
		// One scan must cost less than any two, so that SQLite never splits an OR; see errGroupIdentity.
		info.EstimatedCost, info.EstimatedRows = 4*assumedRows+min(info.EstimatedCost, assumedRows), assumedRows
	case v.table.top != nil:
		path = "first rows from the shards"
	case i >= 0:
		path += " (" + refusals[i].Reason + ")"
	}
	info.IdxStr = strings.TrimPrefix(info.IdxStr+"; "+path, "; ")
}
