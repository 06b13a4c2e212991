package sql

import (
	"bytes"
	"unicode/utf8"

	"github.com/ncruces/go-sqlite3"

	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

// value is a SQLite value. The zero value is NULL. Its bytes are borrowed.
type value struct {
	class   sqlite3.Datatype
	integer int64
	real    float64
	bytes   []byte
}

func integer(n int64) value { return value{class: sqlite3.INTEGER, integer: n} }
func float(f float64) value { return value{class: sqlite3.FLOAT, real: f} }
func text(b []byte) value   { return value{class: sqlite3.TEXT, bytes: b} }
func blob(b []byte) value   { return value{class: sqlite3.BLOB, bytes: b} }

func boolean(b bool) value {
	if b {
		return integer(1)
	}
	return integer(0)
}

// optionalText is NULL instead of empty.
func optionalText(b []byte) value {
	if len(b) == 0 {
		return value{}
	}
	return text(b)
}

func (v value) isNumber() bool { return v.class == sqlite3.INTEGER || v.class == sqlite3.FLOAT }

func (v value) equal(o value) bool {
	return v.class == o.class && v.integer == o.integer && v.real == o.real && bytes.Equal(v.bytes, o.bytes)
}

func valueOf(v *sqlv1.Value) value {
	switch k := v.GetKind().(type) {
	case *sqlv1.Value_Integer:
		return integer(k.Integer)
	case *sqlv1.Value_Real:
		return float(k.Real)
	case *sqlv1.Value_Text:
		return text([]byte(k.Text))
	case *sqlv1.Value_Blob:
		return blob(k.Blob)
	}
	return value{}
}

// borrow returns a value that is valid as long as v.
func borrow(v sqlite3.Value) value {
	switch v.Type() {
	case sqlite3.INTEGER:
		return integer(v.Int64())
	case sqlite3.FLOAT:
		return float(v.Float())
	case sqlite3.TEXT:
		return text(v.RawText())
	case sqlite3.BLOB:
		return blob(v.RawBlob())
	}
	return value{}
}

// nonNil keeps the driver from taking an empty value for NULL.
func nonNil(b []byte) []byte {
	if b == nil {
		return []byte{}
	}
	return b
}

func (v value) bind(stmt *sqlite3.Stmt, index int) error {
	switch v.class {
	case sqlite3.INTEGER:
		return stmt.BindInt64(index, v.integer)
	case sqlite3.FLOAT:
		return stmt.BindFloat(index, v.real)
	case sqlite3.TEXT:
		return stmt.BindRawText(index, nonNil(v.bytes))
	case sqlite3.BLOB:
		return stmt.BindBlob(index, nonNil(v.bytes))
	}
	return stmt.BindNull(index)
}

func (v value) result(ctx sqlite3.Context) {
	switch v.class {
	case sqlite3.INTEGER:
		ctx.ResultInt64(v.integer)
	case sqlite3.FLOAT:
		ctx.ResultFloat(v.real)
	case sqlite3.TEXT:
		ctx.ResultRawText(nonNil(v.bytes))
	case sqlite3.BLOB:
		ctx.ResultBlob(nonNil(v.bytes))
	default:
		ctx.ResultNull()
	}
}

// resultCell holds a value next to its variants, so that a row takes few allocations.
type resultCell struct {
	value   sqlv1.Value
	integer sqlv1.Value_Integer
	real    sqlv1.Value_Real
	text    sqlv1.Value_Text
}

func resultRow(stmt *sqlite3.Stmt, columns int) *sqlv1.Row {
	cells, row := make([]resultCell, columns), &sqlv1.Row{Values: make([]*sqlv1.Value, columns)}
	for i := range cells {
		c := &cells[i]
		switch v := borrow(stmt.ColumnValue(i)); {
		case v.class == sqlite3.INTEGER:
			c.value.Kind, c.integer.Integer = &c.integer, v.integer
		case v.class == sqlite3.FLOAT:
			c.value.Kind, c.real.Real = &c.real, v.real
		case v.class == sqlite3.TEXT && utf8.Valid(v.bytes):
			c.value.Kind, c.text.Text = &c.text, string(v.bytes)
		case v.class != 0:
			c.value.Kind = &sqlv1.Value_Blob{Blob: bytes.Clone(nonNil(v.bytes))}
		}
		row.Values[i] = &c.value
	}
	return row
}
