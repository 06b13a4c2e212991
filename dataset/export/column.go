package export

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"time"
	"unsafe"

	"github.com/parquet-go/parquet-go"

	"github.com/granary-dev/granary/internal/sqlvalue"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

// encoding is a Parquet type.
type encoding struct {
	logical sqlv1.ColumnType
	node    parquet.Node
	// convert reports false if the type cannot hold the value exactly.
	convert func(*sqlv1.Value) (parquet.Value, bool)
}

func (e *encoding) is(node parquet.Node) bool { return e.node.Type().String() == node.Type().String() }

func (e *encoding) checksContents() bool { return e != rounded && !slices.Contains(storageClasses, e) }

// The timestamp encodings. micros is the exception to exactness: it drops the digits after the microsecond.
var (
	micros = &encoding{sqlv1.ColumnType_COLUMN_TYPE_TIMESTAMP, parquet.Timestamp(parquet.Microsecond), toMicros}
	nanos  = &encoding{sqlv1.ColumnType_COLUMN_TYPE_TIMESTAMP, parquet.Timestamp(parquet.Nanosecond), toNanos}
)

// rounded is the last resort for a column with both reals and integers that no double equals. A sum of integers becomes
// such a column when it overflows in one row.
var rounded = &encoding{sqlv1.ColumnType_COLUMN_TYPE_REAL, parquet.Leaf(parquet.DoubleType), toRounded}

// storageClasses suit any column. Text is first, so it is the type of an expression without values.
var storageClasses = []*encoding{
	{sqlv1.ColumnType_COLUMN_TYPE_TEXT, parquet.String(), toText},
	{sqlv1.ColumnType_COLUMN_TYPE_INTEGER, parquet.Int(64), toInteger},
	{sqlv1.ColumnType_COLUMN_TYPE_REAL, parquet.Leaf(parquet.DoubleType), toReal},
	{sqlv1.ColumnType_COLUMN_TYPE_BLOB, parquet.Leaf(parquet.ByteArrayType), toBlob},
}

var encodings = append([]*encoding{
	{sqlv1.ColumnType_COLUMN_TYPE_BOOLEAN, parquet.Leaf(parquet.BooleanType), toBoolean},
	{sqlv1.ColumnType_COLUMN_TYPE_UNSIGNED, parquet.Uint(64), toUnsigned},
	micros,
	{sqlv1.ColumnType_COLUMN_TYPE_JSON, parquet.JSON(), toJSON},
}, storageClasses...)

type column struct {
	name       string
	candidates []*encoding // those that hold every value so far, best first
	truncated  int64       // values that micros has shortened
	inexact    int64       // integers that no double equals
	// fitting has the kinds of value that all candidates hold, whatever their contents.
	fitting    valueKind
	expression bool // neither the table nor the user has set a type
	hasValues  bool
}

func newColumn(name string, declared, required sqlv1.ColumnType, nanoseconds bool) *column {
	c := &column{name: name, candidates: slices.Concat(encodingsOf(declared), storageClasses, []*encoding{rounded})}
	c.expression = cmp.Or(declared, required) == sqlv1.ColumnType_COLUMN_TYPE_UNSPECIFIED
	if required != sqlv1.ColumnType_COLUMN_TYPE_UNSPECIFIED {
		c.candidates = encodingsOf(required)
	}
	if nanoseconds && c.encoding() == micros {
		c.candidates[0] = nanos
	}
	return c
}

func encodingsOf(t sqlv1.ColumnType) []*encoding {
	return slices.DeleteFunc(slices.Clone(encodings), func(e *encoding) bool { return e.logical != t })
}

func (c *column) encoding() *encoding { return c.candidates[0] }

// valueKind is a set of groups of values. The storage classes treat all values of a group alike.
type valueKind uint8

const (
	texts valueKind = 1 << iota
	reals
	exactIntegers // those that a double equals
)

func kindOf(v *sqlv1.Value) valueKind {
	switch k := v.GetKind().(type) {
	case *sqlv1.Value_Text:
		return texts
	case *sqlv1.Value_Real:
		return reals
	case *sqlv1.Value_Integer:
		if isDouble(k.Integer) {
			return exactIntegers
		}
	}
	return 0
}

func (c *column) observe(v *sqlv1.Value) error {
	kind := kindOf(v)
	if v.GetKind() == nil || c.fitting&kind != 0 {
		return nil
	}
	c.hasValues = true
	before := c.encoding()
	c.candidates = slices.DeleteFunc(c.candidates, func(e *encoding) bool {
		_, ok := e.convert(v)
		return !ok
	})
	if len(c.candidates) == 0 {
		return fmt.Errorf("%s does not fit the column's type, %s; CAST the values to one type in the query",
			describe(v), TypeName(before.logical))
	}
	if !slices.ContainsFunc(c.candidates, (*encoding).checksContents) {
		c.fitting |= kind
	}
	if is[*sqlv1.Value_Integer](v) && !isDouble(v.GetInteger()) {
		c.inexact++
	}
	if c.encoding() != micros {
		c.truncated = 0
	} else if t, _ := sqlvalue.Timestamp(v); t.Nanosecond()%1000 != 0 {
		c.truncated++
	}
	return nil
}

// adopt takes the type of an earlier file, and reports whether it holds all values. The type may be nil.
func (c *column) adopt(e *encoding) bool {
	if e == nil {
		return false
	}
	fits := slices.Contains(c.candidates, e)
	if c.expression && (fits || !c.hasValues) || fits && e.logical == sqlv1.ColumnType_COLUMN_TYPE_REAL {
		c.candidates = []*encoding{e}
	}
	return c.encoding().is(e.node)
}

// encode converts an observed value for the column at an index.
func (c *column) encode(v *sqlv1.Value, index int) parquet.Value {
	if v.GetKind() == nil {
		return parquet.NullValue().Level(0, 0, index)
	}
	converted, _ := c.encoding().convert(v)
	return converted.Level(0, 1, index)
}

func describe(v *sqlv1.Value) string {
	switch k := v.GetKind().(type) {
	case *sqlv1.Value_Integer:
		return fmt.Sprint("the integer ", k.Integer)
	case *sqlv1.Value_Real:
		return fmt.Sprint("the real number ", k.Real)
	case *sqlv1.Value_Text:
		return fmt.Sprintf("the text %.40q", k.Text)
	}
	return "a blob"
}

func is[K any](v *sqlv1.Value) bool {
	_, ok := v.GetKind().(K)
	return ok
}

func toText(v *sqlv1.Value) (parquet.Value, bool) {
	text := v.GetText() // the writer only copies these bytes
	return parquet.ByteArrayValue(unsafe.Slice(unsafe.StringData(text), len(text))), is[*sqlv1.Value_Text](v)
}

func toInteger(v *sqlv1.Value) (parquet.Value, bool) {
	return parquet.Int64Value(v.GetInteger()), is[*sqlv1.Value_Integer](v)
}

func toReal(v *sqlv1.Value) (parquet.Value, bool) {
	if is[*sqlv1.Value_Integer](v) {
		return parquet.DoubleValue(float64(v.GetInteger())), isDouble(v.GetInteger())
	}
	return parquet.DoubleValue(v.GetReal()), is[*sqlv1.Value_Real](v)
}

func isDouble(n int64) bool { return float64(n) < 1<<63 && int64(float64(n)) == n }

func toRounded(v *sqlv1.Value) (parquet.Value, bool) {
	converted, exact := toReal(v)
	return converted, exact || is[*sqlv1.Value_Integer](v)
}

func toBlob(v *sqlv1.Value) (parquet.Value, bool) {
	if is[*sqlv1.Value_Blob](v) {
		return parquet.ByteArrayValue(v.GetBlob()), true
	}
	return toText(v)
}

func toBoolean(v *sqlv1.Value) (parquet.Value, bool) {
	n := v.GetInteger()
	return parquet.BooleanValue(n == 1), is[*sqlv1.Value_Integer](v) && (n == 0 || n == 1)
}

func toUnsigned(v *sqlv1.Value) (parquet.Value, bool) {
	n, ok := sqlvalue.Unsigned(v)
	return parquet.Int64Value(int64(n)), ok
}

func toMicros(v *sqlv1.Value) (parquet.Value, bool) {
	t, ok := sqlvalue.Timestamp(v)
	return parquet.Int64Value(t.UnixMicro()), ok
}

func toNanos(v *sqlv1.Value) (parquet.Value, bool) {
	t, ok := sqlvalue.Timestamp(v)
	return parquet.Int64Value(t.UnixNano()), ok && time.Unix(0, t.UnixNano()).Equal(t)
}

func toJSON(v *sqlv1.Value) (parquet.Value, bool) {
	text := []byte(v.GetText())
	return parquet.ByteArrayValue(text), json.Valid(text)
}
