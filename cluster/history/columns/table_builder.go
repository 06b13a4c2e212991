package columns

import (
	"fmt"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/wire"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence/segment"
	scanv1 "github.com/granary-dev/granary/proto/granary/scan/v1"
)

// tableBuilder splits the records of one class into columns.
type tableBuilder struct {
	info    *scanv1.CopyTable
	rows    int
	numbers [numberVectors]segment.Vector
	columns []*column
	byID    map[uint64]*column

	// members counts the nodes below root.
	root      member
	members   int
	irregular bool
	scratch   []byte
}

type column struct {
	cells
	info *scanv1.CopyColumn
	// index is its position in the table.
	index int
}

func (t *tableBuilder) newColumn(from source, number uint32, path []string) *column {
	c := &column{info: &scanv1.CopyColumn{Source: uint32(from), Number: number, Path: path}, index: len(t.columns)}
	t.columns = append(t.columns, c)
	return c
}

func (t *tableBuilder) column(from source, number uint32) *column {
	id := uint64(from)<<32 | uint64(number)
	c := t.byID[id]
	if c == nil {
		c = t.newColumn(from, number, nil)
		t.byID[id] = c
	}
	return c
}

func (t *tableBuilder) add(h *entry.Header, r *entry.Record, span segment.Span) error {
	if t.rows == 0 {
		t.info.MinEventTime, t.info.MaxEventTime, t.info.MinTime = span.Min, span.Max, r.Time
	}
	t.info.MinEventTime, t.info.MaxEventTime = min(t.info.MinEventTime, span.Min), max(t.info.MaxEventTime, span.Max)
	t.info.MinTime, t.info.MaxTime = min(t.info.MinTime, r.Time), max(t.info.MaxTime, r.Time)
	for i, n := range [numberVectors]uint64{
		indexVector: h.Index, ordinalVector: uint64(r.Ordinal), lineageVector: h.Lineage, seqVector: r.Seq,
		timeVector: uint64(r.Time), eventTimeVector: uint64(r.EventTime), typeVector: uint64(r.Type),
	} {
		t.numbers[i].Numbers = append(t.numbers[i].Numbers, n)
	}
	t.column(keySource, 0).add(t.rows, r.Key)
	err := t.addPayload(r.Payload)
	if err == nil {
		err = eachField(r.Value(), t.addRoutingField)
	}
	t.rows++
	return err
}

// eachField visits the fields of a message, each with its tag.
func eachField(message []byte, visit func(protowire.Number, []byte) error) error {
	for len(message) > 0 {
		number, _, n := protowire.ConsumeField(message)
		if n < 0 {
			return fmt.Errorf("%w: a record of an app is malformed", entry.ErrCorrupt)
		}
		err := visit(number, message[:n])
		if err != nil {
			return err
		}
		message = message[n:]
	}
	return nil
}

func (t *tableBuilder) addPayload(payload []byte) error {
	if t.info.Rechecks {
		t.column(payloadSource, 0).add(t.rows, payload)
		return nil
	}
	t.addJSON(string(wire.Event(payload).JSON()))
	return eachField(payload, func(number protowire.Number, field []byte) error {
		if number != wire.EventType && number != wire.EventJSON {
			t.column(eventSource, uint32(number)).add(t.rows, field)
		}
		return nil
	})
}

func (t *tableBuilder) addRoutingField(number protowire.Number, field []byte) error {
	if number != wire.RoutingJudgment {
		if slices.Contains(routingFields, int32(number)) {
			t.column(routingSource, uint32(number)).add(t.rows, field)
		}
		return nil
	}
	t.column(judgedSource, 0).add(t.rows, []byte{1})
	for id, value := range plan.SplitValues(wire.Values(field)) {
		c := t.column(valueSource, id)
		if len(c.ends) <= t.rows {
			c.add(t.rows, value)
		} else { // columns with one definition have one id and one value, but trainers may sample only one of them
			c.cell(t.rows)[0] |= value[0]
		}
	}
	return eachField(wire.Decision(field), func(number protowire.Number, field []byte) error {
		t.column(decisionSource, uint32(number)).add(t.rows, field)
		return nil
	})
}
