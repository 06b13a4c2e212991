package columns

import (
	"cmp"
	"context"
	"encoding/binary"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/wire"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence/segment"
	scanv1 "github.com/granary-dev/granary/proto/granary/scan/v1"
)

// Row is a record of an owner, without its payload and its value.
type Row struct {
	Position entry.Position
	Type     entry.Type
	// Event is the name of the payload's message.
	Event           string
	Key             []byte
	Seq             uint64
	Time, EventTime int64
}

// Table iterates over the rows of one table that may match the equalities of a selection.
type Table struct {
	// row is the current one, and matches is nil until rows are dropped.
	row, rows int
	matches   []bool
	// left counts the rows that are not dropped.
	left int

	reader    *Reader
	info      *scanv1.CopyTable
	described *scanv1.CopyColumns
	selected  []Column
	message   string
	numbers   []segment.Vector
	// bySource has the selected columns, except for the members. ids has that of each value.
	bySource [valueSource + 1][]*cells
	ids      []uint32
	// start is the type of the events, in wire form.
	start []byte
	// The JSON comes from whole, with an element for each column, or else from members.
	withJSON bool
	whole    []*cells
	members  []selectedMember

	payload, value, json, judgment, decision, values []byte
}

// Table reads the selected columns of one of a group's tables. It returns nil if no row can match.
func (r *Reader) Table(ctx context.Context, info *scanv1.CopyTable, s *Selection) (*Table, error) {
	t, err := r.table(ctx, info, s)
	return t, r.report(err)
}

func (r *Reader) table(ctx context.Context, info *scanv1.CopyTable, s *Selection) (*Table, error) {
	described := &scanv1.CopyColumns{}
	err := described.UnmarshalVTUnsafe(info.Columns)
	if err != nil || described.Rows > maxRows {
		return nil, ErrCorrupt
	}
	t := &Table{row: -1, rows: int(described.Rows), message: app.EventType, withJSON: s.wantsField(wire.EventJSON),
		left: int(described.Rows), reader: r, info: info, described: described}
	if info.Rechecks {
		t.message, t.withJSON = app.RecheckType, false
	} else if s.wantsField(wire.EventType) {
		t.start = protowire.AppendString(protowire.AppendTag(nil, wire.EventType, protowire.BytesType), info.Type)
	}
	err = t.selectColumns(s)
	if err != nil {
		return nil, err
	}
	for i := 0; i < len(s.Equalities) && !info.Rechecks && !described.Irregular; i++ {
		found, err := t.filter(ctx, r, described.Columns, s.Equalities[i])
		if !found {
			return nil, err
		}
	}
	t.Next()
	if s.Narrow != nil {
		err = s.Narrow(t)
	}
	if err != nil || t.Done() {
		return nil, err
	}
	err = cmp.Or(t.LoadRows(ctx), t.load(ctx, t.selected))
	if err != nil {
		return nil, err
	}
	return t, nil
}

// load decodes those of some columns that it has not decoded yet.
func (t *Table) load(ctx context.Context, columns []Column) error {
	for _, c := range columns {
		if c.cells.ends != nil {
			continue
		}
		decoded, err := t.reader.cells(ctx, c.info.Cells, t.rows)
		if err != nil {
			return err
		}
		*c.cells = *decoded
	}
	return nil
}

// LoadRows lets [Selection.Narrow] call [Table.Row].
func (t *Table) LoadRows(ctx context.Context) (err error) {
	if t.numbers != nil {
		return nil
	}
	t.numbers, err = t.reader.numbers(ctx, t.described.Numbers, t.rows)
	key := slices.IndexFunc(t.selected, func(c Column) bool { return source(c.info.Source) == keySource })
	return cmp.Or(err, t.load(ctx, t.selected[key:key+1]))
}

// LoadInput lets [Selection.Narrow] read the [Table.Columns] of an input.
func (t *Table) LoadInput(ctx context.Context, in *scanv1.Input) error {
	columns, _ := t.Columns(in)
	return t.load(ctx, columns)
}

// Keep calls wanted with each row as the current one, drops those that it refuses, and returns to the first.
func (t *Table) Keep(wanted func() bool) {
	matches := make([]bool, t.rows)
	for ; !t.Done(); t.Next() {
		matches[t.row] = wanted()
	}
	t.row = -1
	t.keepOnly(matches)
	t.Next()
}

func (t *Table) keepOnly(matches []bool) {
	t.matches, t.left = matches, 0
	for _, kept := range matches {
		if kept {
			t.left++
		}
	}
}

// filter applies an equality, and reports whether any row remains.
func (t *Table) filter(ctx context.Context, r *Reader, all []*scanv1.CopyColumn, e *scanv1.Equality) (bool, error) {
	matches := make([]bool, t.rows)
	for _, c := range all {
		reached, inside := reaches(e.Paths, c.Path)
		if source(c.Source) != memberSource || !reached {
			continue
		}
		filter, err := r.section(ctx, r.filters, c.Filter)
		if err != nil {
			return false, err
		}
		if !inside && !mayHave(openFilter(filter), e) {
			continue
		}
		column := Column{&cells{}, c}
		if i := slices.IndexFunc(t.selected, func(s Column) bool { return s.info == c }); i >= 0 {
			column = t.selected[i]
		}
		err = t.load(ctx, []Column{column})
		if err != nil {
			return false, err
		}
		found := make([]bool, len(column.cells.ends)) // by cell, so that a dictionary's are tested once
		for i := range found {
			cell := column.cells.cell(i)
			found[i] = inside && len(cell) > 0 || mayEqual(cell, e)
		}
		for row := range matches {
			matches[row] = matches[row] || found[column.cells.numberAt(row)] && (t.matches == nil || t.matches[row])
		}
	}
	t.keepOnly(matches)
	return t.left > 0, nil
}

// selectColumns leaves the cells to [Table.load].
func (t *Table) selectColumns(s *Selection) error {
	described := t.described
	if t.withJSON && (s.WholeJson || described.Irregular && len(s.Paths) > 0) {
		t.whole = make([]*cells, len(described.Columns))
	}
	for i, c := range described.Columns {
		from := source(c.Source)
		forWhole := t.whole != nil && (from == memberSource || from == shapeSource)
		reached, _ := reaches(s.Paths, c.Path)
		selected := t.withJSON && from == memberSource && reached
		if !forWhole && !selected && !s.wants(c) {
			continue
		}
		column := &cells{}
		t.selected = append(t.selected, Column{column, c})
		switch {
		case from == valueSource:
			t.addValue(c.Number, column)
		case from != memberSource:
			t.bySource[from] = append(t.bySource[from], column)
		case forWhole:
			t.whole[i] = column
		default:
			t.members = append(t.members, selectMember(column, c.Path))
		}
	}
	if len(t.bySource[keySource]) == 0 || t.whole != nil && len(t.bySource[shapeSource]) == 0 {
		return ErrCorrupt
	}
	return nil
}

// addValue puts a stamp first, even if the table's first rows have none.
func (t *Table) addValue(id uint32, column *cells) {
	at := len(t.ids)
	if plan.IsStamp(id) {
		at = 0
	}
	t.ids = slices.Insert(t.ids, at, id)
	t.bySource[valueSource] = slices.Insert(t.bySource[valueSource], at, column)
}

// Next moves to the next row.
func (t *Table) Next() {
	t.row++
	for t.matches != nil && t.row < t.rows && !t.matches[t.row] {
		t.row++
	}
}

// Len returns the number of rows that were decoded.
func (t *Table) Len() int { return t.rows }

// Done reports whether the rows have ended.
func (t *Table) Done() bool { return t.row >= t.rows }

func (t *Table) number(vector int) uint64 { return t.numbers[vector].Numbers[t.row] }

// Position returns that of the current row.
func (t *Table) Position() entry.Position {
	return entry.Position{Lineage: t.number(lineageVector), Index: t.number(indexVector),
		Ordinal: uint32(t.number(ordinalVector))}
}

// Row returns the current row.
func (t *Table) Row() Row {
	return Row{Position: t.Position(), Type: entry.Type(t.number(typeVector)), Event: t.message,
		Key: t.bySource[keySource][0].at(t.row), Seq: t.number(seqVector), Time: int64(t.number(timeVector)),
		EventTime: int64(t.number(eventTimeVector))}
}

func (t *Table) appendCells(dst []byte, from source) []byte {
	for _, c := range t.bySource[from] {
		dst = append(dst, c.at(t.row)...)
	}
	return dst
}

func appendField(dst []byte, number protowire.Number, data []byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(dst, number, protowire.BytesType), data)
}

// Payload returns the selected parts of the current row's Event, or its whole Recheck. The next call reuses the memory.
func (t *Table) Payload() (_ []byte, err error) {
	t.payload = t.appendCells(append(t.payload[:0], t.start...), payloadSource)
	if t.whole != nil {
		t.json, err = appendWhole(t.json[:0], t.bySource[shapeSource][0].at(t.row), t.whole, t.row)
	} else if t.withJSON {
		t.json = appendSelected(t.json[:0], t.members, t.row)
	}
	if t.withJSON {
		t.payload = appendField(t.payload, wire.EventJSON, t.json)
	}
	t.payload = t.appendCells(t.payload, eventSource)
	return t.payload, err
}

// Value returns the selected parts of the current row's Routing, or nil. The next call reuses the memory.
func (t *Table) Value() []byte {
	t.value = t.appendCells(t.value[:0], routingSource)
	if judged := t.bySource[judgedSource]; len(judged) > 0 && len(judged[0].at(t.row)) > 0 {
		t.appendJudgment()
	}
	if len(t.value) == 0 {
		return nil
	}
	return t.value
}

func (t *Table) appendJudgment() {
	t.decision, t.values = t.appendCells(t.decision[:0], decisionSource), t.values[:0]
	for i, c := range t.bySource[valueSource] {
		if cell := c.at(t.row); len(cell) > 0 {
			t.values = append(binary.LittleEndian.AppendUint32(t.values, t.ids[i]), cell...)
		}
	}
	t.judgment = appendField(t.judgment[:0], wire.JudgmentDecision, t.decision)
	if len(t.values) > 0 {
		t.judgment = appendField(t.judgment, wire.JudgmentValues, t.values)
	}
	t.value = appendField(t.value, wire.RoutingJudgment, t.judgment)
}
