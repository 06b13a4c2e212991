package tabular

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"math/big"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/format"
)

// listItem matches the levels that Parquet writers put between a list and its items.
var listItem = regexp.MustCompile(`\.(list\.(element|item)|bag\.array(_element)?|array)$`)

// parquetColumn converts the values of a leaf column to text.
type parquetColumn struct {
	logical  format.LogicalTypeValue
	repeated bool
	// cell is its index in the header, which the leaves of a list share. list is nil unless a field takes that whole.
	cell int
	list *listLeaf
}

func (t Table) openParquet(in io.ReaderAt, size, stored int64) (*Table, error) {
	var file *parquet.File
	var columns []parquetColumn
	err := catchPanic(func() (err error) {
		if err := checkParquet(t.ctx, in, size, stored); err != nil {
			return err
		}
		if file, err = parquet.OpenFile(in, size, parquet.SkipPageIndex(true), parquet.SkipBloomFilters(true)); err != nil {
			return unreadable(0, err)
		}
		for _, leaf := range leaves(nil, file.Root()) {
			c, name := parquetColumn{repeated: leaf.MaxRepetitionLevel() > 0}, strings.Join(leaf.Path(), ".")
			if logical := leaf.Type().LogicalType(); logical != nil {
				c.logical = logical.Value
			}
			path := leaf.Path()
			if c.repeated {
				name, path = listItem.ReplaceAllString(name, ""), nil
			}
			c.list = t.listOf(file.Root(), leaf)
			if c.list != nil {
				name, path = strings.Join(c.list.path, "."), c.list.path
				c.cell = slices.Index(t.Header, name)
			}
			if c.list == nil || c.cell < 0 {
				c.cell = len(t.Header)
				t.Header, t.paths = append(t.Header, name), append(t.paths, path)
			}
			columns = append(columns, c)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	t.read = func(yield func(*Row) bool) error {
		r, more := t.newTypedRow(), true
		for _, group := range file.RowGroups() {
			if err := readGroup(group, columns, r, func() bool { more = yield(r); return more }); err != nil || !more {
				return err
			}
		}
		return nil
	}
	return t.bind()
}

// catchPanic reports the library's panics on corrupt files as errors.
func catchPanic(call func() error) (err error) {
	defer func() {
		if cause := recover(); cause != nil {
			err = unreadable(0, fmt.Errorf("corrupt Parquet data: %v", cause))
		}
	}()
	return call()
}

func leaves(found []*parquet.Column, parent *parquet.Column) []*parquet.Column {
	for _, c := range parent.Columns() {
		if c.Leaf() {
			found = append(found, c)
		}
		found = leaves(found, c)
	}
	return found
}

// readGroup fills r with each row of a row group.
func readGroup(group parquet.RowGroup, columns []parquetColumn, r *Row, yield func() bool) error {
	var rows parquet.Rows
	if err := catchPanic(func() error { rows = group.Rows(); return nil }); err != nil {
		return err
	}
	defer rows.Close()
	buffer := make([]parquet.Row, 1)
	for range group.NumRows() {
		err := catchPanic(func() error {
			if n, err := rows.ReadRows(buffer); n == 0 || err != nil && !errors.Is(err, io.EOF) {
				return unreadable(r.Line, errors.Join(err, errors.New("corrupt Parquet data")))
			}
			r.reset(r.Line + 1)
			r.setValues(columns, buffer[0])
			return nil
		})
		if err != nil || !yield() {
			return err
		}
	}
	return nil
}

func (r *Row) setValues(columns []parquetColumn, row parquet.Row) {
	size, lists := 0, map[int][]any{}
	row.Range(func(i int, values []parquet.Value) bool {
		c := columns[i]
		for n, v := range values {
			text, typed := "", false
			if !v.IsNull() {
				text, typed = c.text(v)
			} else if c.list == nil {
				continue
			}
			size += len(text) + 1
			switch {
			case size > maxRowBytes:
				r.Fail(nil, "the row is longer than 1 MiB")
				return false
			case c.list != nil:
				lists[c.cell] = c.list.add(lists[c.cell], n, v, listValue(text, typed))
			case c.repeated:
				lists[c.cell] = append(lists[c.cell], listValue(text, typed))
			default:
				r.Cells[c.cell], r.typed[c.cell] = text, typed
			}
		}
		return true
	})
	for cell, items := range lists {
		if items != nil {
			list, _ := json.Marshal(items) // typed items are valid JSON
			r.Cells[cell], r.typed[cell] = string(list), true
		}
	}
}

func listValue(text string, typed bool) any {
	if typed {
		return json.RawMessage(text)
	}
	return text
}

// text returns a value as a cell, and whether it is a number or a boolean.
func (c parquetColumn) text(v parquet.Value) (text string, typed bool) {
	switch logical := c.logical.(type) {
	case *format.TimestampType:
		perSecond := int64(time.Second / logical.Unit.Value.Duration())
		at := time.Unix(v.Int64()/perSecond, v.Int64()%perSecond*int64(logical.Unit.Value.Duration())).UTC()
		if logical.IsAdjustedToUTC {
			return at.Format(time.RFC3339Nano), false
		}
		return at.Format("2006-01-02 15:04:05.999999999"), false
	case *format.DateType:
		return time.Unix(int64(v.Int32())*24*3600, 0).UTC().Format(time.DateOnly), false
	case *format.TimeType:
		return time.Time{}.Add(time.Duration(v.Int64()) * logical.Unit.Value.Duration()).Format("15:04:05.999999999"), false
	case *format.DecimalType:
		return decimalText(v, logical.Scale)
	case *format.UUIDType:
		b := v.ByteArray()
		return fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:]), false
	case *format.IntType:
		if !logical.IsSigned && v.Kind() == parquet.Int32 {
			return strconv.FormatUint(uint64(v.Uint32()), 10), true
		} else if !logical.IsSigned {
			return strconv.FormatUint(v.Uint64(), 10), true
		}
	}
	switch v.Kind() {
	case parquet.Boolean:
		return strconv.FormatBool(v.Boolean()), true
	case parquet.Int32:
		return strconv.Itoa(int(v.Int32())), true
	case parquet.Int64:
		return strconv.FormatInt(v.Int64(), 10), true
	case parquet.Int96: // Spark's timestamp: nanoseconds of the day, then the Julian day
		const unixEpoch = 2440588
		n := v.Int96()
		return time.Unix((int64(n[2])-unixEpoch)*24*3600, int64(n[1])<<32|int64(n[0])).UTC().Format(time.RFC3339Nano), false
	case parquet.Float:
		return floatText(float64(v.Float()), 32, 1<<24)
	case parquet.Double:
		return floatText(v.Double(), 64, 1<<53)
	}
	return strings.TrimSpace(string(v.ByteArray())), false
}

// floatText uses an exponent above the exact integers, so that Row.ID refuses a rounded id.
func floatText(f float64, bits int, exact float64) (text string, typed bool) {
	switch {
	case math.IsNaN(f):
		return "", false
	case math.Abs(f) > exact:
		return strconv.FormatFloat(f, 'e', -1, bits), !math.IsInf(f, 0)
	}
	return strconv.FormatFloat(f, 'f', -1, bits), true
}

func decimalText(v parquet.Value, scale int32) (text string, typed bool) {
	const maxScale, maxBytes = 76, 32 // of a 256-bit decimal
	n := new(big.Int)
	switch v.Kind() {
	case parquet.Int32:
		n.SetInt64(int64(v.Int32()))
	case parquet.Int64:
		n.SetInt64(v.Int64())
	default: // big-endian two's complement
		b := v.ByteArray()
		if n.SetBytes(b); len(b) > 0 && b[0] >= 0x80 {
			n.Sub(n, new(big.Int).Lsh(big.NewInt(1), uint(8*len(b))))
		}
	}
	if scale < 0 || scale > maxScale || n.BitLen() > 8*maxBytes {
		return "#NUM!", false
	}
	unit := new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(scale)), nil)
	return new(big.Rat).SetFrac(n, unit).FloatString(int(scale)), true
}
