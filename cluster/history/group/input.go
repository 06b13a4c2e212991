package group

import (
	"encoding/binary"
	"strconv"

	"github.com/tidwall/gjson"

	"github.com/granary-dev/granary/cluster/history/columns"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/wire"
	"github.com/granary-dev/granary/internal/pbwire"
	scanv1 "github.com/granary-dev/granary/proto/granary/scan/v1"
)

// input finds the cell of one value. A record gives the same cell as its columnar copy.
type input struct {
	*scanv1.Input
	// columns are those of the bound table, in order of preference.
	columns []columns.Column
	buffer  []byte
}

// isKnown reports whether this release can read an input.
func isKnown(in *scanv1.Input) bool {
	return in.GetSource() != scanv1.Source_SOURCE_UNSPECIFIED && scanv1.Source_name[int32(in.Source)] != ""
}

func (in *input) bind(t *columns.Table) (ok bool) {
	in.columns, ok = t.Columns(in.Input)
	return ok
}

// isAbsent reports whether no row of the bound table has the value.
func (in *input) isAbsent() bool { return len(in.columns) == 0 && !in.isOfRow() }

// isOfRow reports whether the value is in the [Record] even while a table is bound.
func (in *input) isOfRow() bool {
	return in.Source == scanv1.Source_SOURCE_TIME || in.Source == scanv1.Source_SOURCE_EVENT_TIME
}

// read takes the arguments of [input.cell]. It reports false for a value that only the caller can interpret.
func (in *input) read(r *Record, t *columns.Table) (_ value, ok bool) {
	cell, ok := in.cell(r, t)
	v := in.decode(cell)
	return v, ok && !in.isUnusual(v)
}

// cell reads the current row of a table, or the record if the table is nil. It reports false if the value is ambiguous.
// The next call may reuse the memory.
func (in *input) cell(r *Record, t *columns.Table) (cell []byte, ok bool) {
	switch {
	case in.Source == scanv1.Source_SOURCE_TIME:
		return in.timeCell(r.Time), true
	case in.Source == scanv1.Source_SOURCE_EVENT_TIME:
		return in.timeCell(r.EventTime / 1000), r.EventTime%1000 == 0
	case t == nil:
		return in.recordCell(r)
	}
	for i, c := range in.columns {
		cell = c.Cell(t)
		if i == len(in.columns)-1 || in.decode(cell).kind != null {
			break
		}
	}
	return cell, true
}

func (in *input) timeCell(micros int64) []byte {
	in.buffer = binary.LittleEndian.AppendUint64(in.buffer[:0], uint64(micros))
	return in.buffer
}

var judged = []byte{1}

func (in *input) recordCell(r *Record) (_ []byte, ok bool) {
	switch in.Source {
	case scanv1.Source_SOURCE_MEMBER:
		return in.memberCell(gjson.ParseBytes(wire.Event(r.Data).JSON()))
	case scanv1.Source_SOURCE_EVENT:
		return in.fieldCell(r.Data), true
	case scanv1.Source_SOURCE_ROUTING:
		return in.fieldCell(r.Value), true
	case scanv1.Source_SOURCE_DECISION:
		return in.fieldCell(wire.Decision(r.Value)), true
	case scanv1.Source_SOURCE_JUDGED:
		if wire.Decided(r.Value) {
			return judged, true
		}
	case scanv1.Source_SOURCE_VALUE:
		return in.valueCell(wire.Values(r.Value)), true
	}
	return nil, true
}

// valueCell returns the last value with the input's id, which is the one that a row gets.
func (in *input) valueCell(values []byte) (cell []byte) {
	for id, value := range plan.SplitValues(values) {
		if id == in.Number {
			cell = value
		}
	}
	return cell
}

func (in *input) fieldCell(message []byte) []byte {
	in.buffer = in.buffer[:0]
	for number, field := range pbwire.Fields(message) {
		if uint32(number) == in.Number {
			in.buffer = append(in.buffer, field...)
		}
	}
	return in.buffer
}

func (in *input) memberCell(event gjson.Result) (_ []byte, ok bool) {
	for i, path := range in.Paths {
		in.buffer = in.buffer[:0]
		matches := in.appendMembers(event, path.Steps)
		if matches > 1 {
			return nil, false
		}
		if i == len(in.Paths)-1 || in.decode(in.buffer).kind != null {
			break
		}
	}
	return in.buffer, true
}

// appendMembers appends the values at a path to the buffer, and counts them. A repeated member gives several.
func (in *input) appendMembers(value gjson.Result, path []string) (matches int) {
	if len(path) == 0 {
		in.buffer = append(in.buffer, value.Raw...)
		return 1
	}
	if value.Type != gjson.JSON {
		return 0
	}
	isArray := value.IsArray()
	value.ForEach(func(key, member gjson.Result) bool {
		if isArray {
			key.Str = strconv.Itoa(int(key.Num))
		}
		if key.Str == path[0] {
			matches += in.appendMembers(member, path[1:])
		}
		return true
	})
	return matches
}
