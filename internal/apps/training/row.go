package training

import (
	"cmp"
	"context"
	"slices"

	"github.com/granary-dev/granary/internal/base/extsort"
	"github.com/granary-dev/granary/internal/base/pace"
	"github.com/granary-dev/granary/internal/kinds/app/aggregate"
	"github.com/granary-dev/granary/internal/kinds/app/plan"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// assemble joins each event with the labels and features that follow it in byTime.
func (c *computation) assemble(ctx context.Context, yield func(*Row, error) bool) error {
	var row *Row
	for record, err := range c.byTime.All() {
		pace.Yield(ctx)
		if err = cmp.Or(err, context.Cause(ctx)); err != nil {
			return err
		}
		r := extsort.Record(record)
		switch o, part := c.nextRowOrder(&r), r.NextInt(); part {
		case eventPart:
			if row != nil && !yield(c.complete(row), nil) {
				return nil
			}
			row, err = c.newRow(o, r)
		case labelsPart:
			err = c.setLabels(row, r)
		default:
			c.entities[part].setFeatures(row, r)
		}
		if err != nil {
			return err
		}
	}
	if row != nil {
		yield(c.complete(row), nil)
	}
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
			row.Precisions[t.FirstColumn+i] = aggregate.Precision(nextByte(&r))
			row.Values[t.FirstColumn+i] = nextValue(&r)
		}
	}
}

func (r *Row) setLife(role string, life int64) {
	if r.Lives == nil {
		r.Lives = map[string]int64{}
	}
	r.Lives[role] = life
}

func (c *computation) newRow(o order, r extsort.Record) (_ *Row, err error) {
	row := &Row{Event: Event{Type: c.Event.Name, Arrived: o.arrived, Owner: r.NextText(), Seq: uint64(o.seq)},
		ID: r.NextText(), Time: o.time, Labels: make([]*pb.Label, len(c.Event.Labels)), now: c.now}
	row.Reset(c.Event, nil)
	if judgment := r.NextText(); judgment != "" {
		row.Judgment = &pb.Judgment{}
		err = row.Judgment.UnmarshalVT([]byte(judgment))
	}
	row.Position = o.position()
	row.History, row.Live = r.NextBool(), r.NextBool()
	for range r.NextInt() {
		row.Gone = append(row.Gone, r.NextText())
	}
	row.replayed = o.live && !c.missesHistory(row.Time)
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
	for j := range plan.DecodeValues(r.Judgment.GetValues()) {
		if j.ID == c.ID {
			return true
		}
	}
	return r.replayed
}

// complete lets a row's decision override what was computed, before and after the derived values: a new one must follow
// from what the decision saw, and an old one must stay as it was.
func (c *computation) complete(row *Row) *Row {
	if c.computes || slices.ContainsFunc(c.Columns, c.Event.IsDerived) {
		c.Event.SetJournaled(row.Values, row.Precisions, row.Judgment.GetValues())
		c.Event.DeriveWith(row.Values, row.Precisions, c.Lists.Fresh())
	}
	c.Event.SetJournaled(row.Values, row.Precisions, row.Judgment.GetValues())
	return row
}
