package plan

import (
	"encoding/binary"
	"math"
	"slices"

	"github.com/granary-dev/granary/grains/app/aggregate"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// cell is a value of the API with the memory for a number, so that a row of numbers takes one allocation.
type cell struct {
	value     appv1.Value
	whole     appv1.Value_IntValue
	double    appv1.Value_DoubleValue
	precision aggregate.Precision
	journaled bool
}

// consume reads the flags and the value of a journaled column, and returns the remaining bytes.
func (c *cell) consume(data []byte) []byte {
	c.journaled, c.precision = true, aggregate.Precision(data[0]&^sampledFlag)
	switch tag, rest := data[1], data[2:]; tag {
	case nullTag:
		c.value.Kind = nil
		return rest
	case intTag:
		whole, n := binary.Varint(rest)
		c.whole.IntValue, c.value.Kind = whole, &c.whole
		return rest[n:]
	case doubleTag:
		c.double.DoubleValue, c.value.Kind = math.Float64frombits(binary.LittleEndian.Uint64(rest)), &c.double
		return rest[8:]
	}
	value, rest := ConsumeValue(data[1:])
	c.value.Kind = ToProto(value).Kind
	return rest
}

// AddFeatures gives a decision the journaled values of the event's computed fields, features and derived values.
// Decisions share the list of names.
func (e *Event) AddFeatures(d *appv1.Decision, values []byte) {
	cells := e.cellsOf(values)
	d.Row = &appv1.FeatureRow{Values: make([]*appv1.Value, 0, len(cells))}
	for i := range cells {
		if c := &cells[i]; c.journaled {
			appendProto(d.Row, &c.value, c.precision)
		}
	}
	if len(d.Row.Values) == len(cells) {
		d.Features = slices.Clip(e.featureNames)
		return
	}
	d.Features = make([]string, 0, len(d.Row.Values))
	for i, name := range e.featureNames {
		if cells[i].journaled {
			d.Features = append(d.Features, name)
		}
	}
}

// cellsOf returns a cell for each of the event's featureNames.
func (e *Event) cellsOf(values []byte) []cell {
	cells := make([]cell, len(e.featureNames)+1)
	discarded := &cells[len(e.featureNames)]
	for len(values) > 0 {
		id, value := binary.LittleEndian.Uint32(values), values[4:]
		values = value
		for i := e.ColumnByID(id); i >= 0; i = e.Columns[i].twin {
			if !e.IsRead(i) {
				values = cells[e.Columns[i].feature].consume(value)
			}
		}
		if len(values) == len(value) { // no feature has the id
			values = discarded.consume(value)
		}
	}
	return cells[:len(e.featureNames)]
}
