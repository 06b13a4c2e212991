package training

import (
	"context"
	"slices"
	"strings"

	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/eval"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/internal/extsort"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// assemble joins each event with the labels and features that follow it in byTime.
func (c *computation) assemble(ctx context.Context, yield func(*Row, error) bool) error {
	var row *Row
	var current order
	flush := func() bool {
		if row == nil || row.waiting { // it was deleted or has expired between the reads
			return true
		}
		c.journal.Restore(row.Row, c.Event, row.recorded())
		c.journal.Derive(row.Row, c.Columns, c.Lists)
		c.setRowLabels(row)
		return yield(row, nil)
	}
	for record, err := range c.byTime.All() {
		err = c.step(ctx, err)
		if err != nil {
			return err
		}
		r := extsort.Record(record)
		o, part := c.nextRowOrder(&r), r.NextInt()
		switch {
		case part == eventPart:
			if !flush() {
				return nil
			}
			current = o
			row, err = c.nextRow(o, r)
		case row == nil || o != current: // its row was streamed, or arrived between the reads
		case part == rereadPart:
			row.waiting = false
		case part == labelsPart:
			err = c.setLabels(row, r)
		default:
			c.parts[part].setFeatures(row, r)
		}
		if err != nil {
			return err
		}
	}
	flush()
	return nil
}

// setFeatures reads what [computation.addFeatures] has written into each role that has the key.
func (e *entity) setFeatures(row *Row, record extsort.Record) {
	var key string
	if len(e.roles) > 1 {
		key = record.NextText()
	}
	for _, t := range e.roles {
		if key != "" && key != t.GrainKey(row.Values) {
			continue
		}
		r := record
		if e.expires() {
			row.setLife(t.Role, r.NextInt())
		}
		for _, i := range e.features {
			r = row.DecodeColumn(t.FirstColumn+i, r)
			if t.Queries[i].SinceSeries != 0 {
				row.setPeriod(t.FirstColumn+i, aggregate.Period{Start: r.NextInt(), End: r.NextInt()})
			}
		}
	}
}

func (r *Row) setPeriod(column int, period aggregate.Period) {
	if r.Periods == nil {
		r.Periods = map[int]aggregate.Period{}
	}
	r.Periods[column] = period
}

func (r *Row) setLife(role string, life int64) {
	if r.Lives == nil {
		r.Lives = map[string]int64{}
	}
	r.Lives[role] = life
}

func (c *computation) newRow(o order) *Row {
	return &Row{Event: Event{Type: c.Event.Name, Arrived: o.arrived, Seq: uint64(o.seq), Position: o.position()},
		Row: eval.NewRow(len(c.Event.Columns)), Time: o.time, Labels: make([]*pb.Label, len(c.Event.Labels)), now: c.now,
		replayed: o.live && !c.missesHistory(o.time)}
}

// rowOf returns what [computation.nextRow] would for an event.
func (c *computation) rowOf(e *parsed) *Row {
	row := c.newRow(e.order)
	row.Event, row.ID, row.Gone = e.Event, e.id, e.gone
	row.Ranked = nil
	if !c.WithJSON {
		row.JSON = ""
	}
	for _, i := range c.fields {
		row.Values[i] = e.fields[i]
	}
	return row
}

// nextRow reads what [computation.addRow] has written.
func (c *computation) nextRow(o order, r extsort.Record) (_ *Row, err error) {
	row := c.newRow(o)
	row.waiting, row.Owner, row.ID = r.NextBool(), r.NextText(), r.NextText()
	row.Judgment, err = nextJudgment(&r)
	row.History, row.Live, row.Corrected = r.NextBool(), r.NextBool(), r.NextBool()
	row.Backfilled, row.served = []byte(r.NextText()), []byte(r.NextText())
	row.GivenTime, row.Lost = r.NextInt(), strings.Fields(r.NextText())
	row.RowLabels = nextRowLabels(&r)
	for range r.NextInt() {
		row.Gone = append(row.Gone, r.NextText())
	}
	if c.WithJSON {
		row.JSON = r.NextText()
	}
	for _, i := range c.fields {
		row.Values[i] = nextValue(&r)
	}
	return row, err
}

func (c *computation) missesHistory(at int64) bool {
	return slices.ContainsFunc(c.entities, func(e *entity) bool {
		return slices.ContainsFunc(e.liveQueries, func(q *pb.Query) bool { return plan.MissesHistory(q, at) })
	})
}

// SeenLive reports whether a value is the one that a decision on the row saw, or would have seen. Even an incomplete
// one is then right for training, and one degraded decision or very late event must not fail every export.
func (r *Row) SeenLive(c plan.Column) bool {
	for j := range plan.DecodeValues(slices.Concat(r.Judgment.GetValues(), r.Backfilled)) {
		if j.ID == c.ID {
			return true
		}
	}
	return r.replayed
}
