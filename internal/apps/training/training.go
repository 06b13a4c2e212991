// Package training computes point-in-time training sets: each event with the features that its entities had just
// before it. It needs no cluster, and uses the code that computes live values.
//
// Samples are sorted by entity key and event time, and the features that they give are sorted back by event time. Both
// sorts spill to temporary files, and one entity is in memory at a time.
//
// Invariant: the result does not depend on the order in which the events are read.
package training

import (
	"cmp"
	"context"
	"iter"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/granary-dev/granary/internal/base/extsort"
	"github.com/granary-dev/granary/internal/kinds/app/aggregate"
	"github.com/granary-dev/granary/internal/kinds/app/plan"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Event is a stored event.
type Event struct {
	Type, JSON string
	// Arrived is in Unix microseconds. It is the event time of an event without one.
	Arrived int64
	// Owner and Seq identify the event. After Arrived, they order events of the same time.
	Owner string
	Seq   uint64
}

// Row is an event with its features.
type Row struct {
	Event
	// Time is the event time in Unix microseconds.
	Time int64
	// Values and Precisions have an element for each of [plan.Event.Columns]. Only the selected ones are valid.
	Values     plan.Row
	Precisions []aggregate.Precision
}

// Query selects a training set.
type Query struct {
	App *plan.App
	// Event is the type of the rows, from the active version.
	Event *plan.Event
	// Columns are the indexes of the columns to compute.
	Columns []int
	// WithJSON keeps the JSON of each row's event.
	WithJSON bool
	// From and To select the rows by event time, from From up to but excluding To. A bound of 0 is absent.
	From, To int64

	// ExpiredBefore, if set, returns a time before which events of a series may be missing, or 0. Windows that reach it
	// are incomplete. It is called after the events have been read, because they may expire meanwhile.
	ExpiredBefore func(*pb.SeriesSpec) int64
	// Deleted, if set, returns when a grain key was last deleted, or 0. Events that arrived until then lack that key.
	Deleted func(key string) int64
	// Reserve, if set, is called before temporary space is used, and with a negative size to release it.
	Reserve func(bytes int64) error
}

// Rows reads the app's events of all types, and then yields the rows in order of event time. The caller may keep them.
func (q Query) Rows(ctx context.Context, events iter.Seq2[Event, error]) iter.Seq2[*Row, error] {
	return func(yield func(*Row, error) bool) {
		c := newComputation(q)
		defer c.byKey.close()
		defer c.byTime.close()
		err := c.distribute(ctx, events)
		if err == nil {
			c.noteExpiry()
			err = c.evaluate(ctx)
		}
		if c.byKey.close(); err == nil {
			err = c.assemble(ctx, yield)
		}
		if err != nil {
			yield(nil, err)
		}
	}
}

// eventPart and arrivalPart sort before the indexes of entities.
const eventPart, arrivalPart = -1, -1

type computation struct {
	Query
	// fields and entities have what the selected columns need, and series fills those entities' features.
	fields   []int
	entities []*entity
	series   map[uint32]bool

	// byKey has: grain key, and either arrivalPart with the arguments of [lives.arrive] or the index of the entity with
	// the order, whether the event is a row, and samples.
	// byTime has: order, and either eventPart with the event or the index of an entity with its features.
	byKey, byTime sorter
	record        extsort.Record
}

// entity is a target of the rows' type of event.
type entity struct {
	name    string
	layout  *pb.Layout
	columns []int
	queries []*pb.Query // one for each of columns
}

func newComputation(q Query) *computation {
	c := &computation{Query: q, series: map[uint32]bool{}}
	c.byKey.reserve, c.byTime.reserve = q.Reserve, q.Reserve
	needed := make([]bool, len(q.Event.Columns))
	for _, i := range q.Columns {
		needed[i] = true
	}
	for i := len(needed) - 1; i >= 0; i-- {
		for _, input := range q.Event.Inputs(i) {
			needed[input] = needed[input] || needed[i]
		}
		if needed[i] && i < len(q.Event.Fields) {
			c.fields = append(c.fields, i)
		}
	}
	for _, t := range q.Event.Targets {
		e := &entity{name: t.Name, layout: q.App.Layout(t.Name)}
		for i, query := range t.Queries {
			if needed[t.FirstColumn+i] {
				e.columns, c.series[query.Series] = append(e.columns, t.FirstColumn+i), true
				e.queries = append(e.queries, query)
			}
		}
		if e.columns != nil {
			c.entities = append(c.entities, e)
		}
	}
	return c
}

// order is the place of an event in time.
type order struct{ time, arrived, owner, seq int64 }

func (o order) appendTo(r extsort.Record) extsort.Record {
	return r.Int(o.time).Int(o.arrived).Int(o.owner).Int(o.seq)
}

func nextOrder(r *extsort.Record) order {
	return order{r.NextInt(), r.NextInt(), r.NextInt(), r.NextInt()}
}

// distribute fills byKey, and adds the events of the rows to byTime.
func (c *computation) distribute(ctx context.Context, events iter.Seq2[Event, error]) error {
	for e, err := range events {
		if err = cmp.Or(err, context.Cause(ctx)); err != nil {
			return err
		}
		declared := c.App.Active.Event(e.Type)
		if declared == nil || declared != c.Event && c.entities == nil {
			continue
		}
		fields := declared.Read(e.JSON)
		o := order{declared.Time(fields, e.Arrived), e.Arrived, int64(xxhash.Sum64String(e.Owner)), int64(e.Seq)}
		isRow := declared == c.Event && o.time >= c.From && !c.late(o)
		if isRow {
			err = c.addEvent(e, fields, o)
		}
		for i := 0; err == nil && i < len(declared.Targets); i++ {
			err = c.addSamples(declared.Targets[i], e.Owner, fields, o, isRow)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// late reports whether an event follows all rows.
func (c *computation) late(o order) bool { return c.To != 0 && o.time >= c.To }

func (c *computation) addEvent(e Event, fields plan.Row, o order) error {
	c.record = o.appendTo(c.record[:0]).Int(eventPart).Text(e.Owner)
	if c.WithJSON {
		c.record = c.record.Text(e.JSON)
	}
	for _, i := range c.fields {
		c.record = appendValue(c.record, fields[i])
	}
	return c.byTime.add(c.record)
}

func (c *computation) addSamples(t *plan.Target, owner string, fields plan.Row, o order, isRow bool) error {
	index := slices.IndexFunc(c.entities, func(e *entity) bool { return e.name == t.Name })
	if index < 0 || c.late(o) && t.TtlMicros == 0 {
		return nil
	}
	key := t.GrainKey(fields)
	if key == "" {
		return nil
	} else if c.Deleted != nil {
		if deleted := c.Deleted(key); deleted != 0 && o.arrived <= deleted {
			return nil
		}
	}
	var all, needed aggregate.Builder
	t.Sample(&all, fields, o.time, 0)
	aggregate.Samples(all.Update, func(series uint32, s aggregate.Sample) {
		if c.series[series] {
			needed.Add(series, s)
		}
	})
	renews, replayed := all.Update != nil || key == owner, isRow || needed.Update != nil && !c.late(o)
	if t.TtlMicros != 0 && (renews || replayed) {
		c.record = c.record[:0].Text(key).Int(arrivalPart).Int(o.arrived).Int(t.TtlMicros).Bool(renews).Bool(replayed)
		if err := c.byKey.add(c.record); err != nil {
			return err
		}
	}
	if !replayed {
		return nil
	}
	c.record = append(o.appendTo(c.record[:0].Text(key).Int(int64(index))).Bool(isRow), needed.Update.GetSamples()...)
	return c.byKey.add(c.record)
}

// noteExpiry makes the queries report the history that is missing.
func (c *computation) noteExpiry() {
	if c.ExpiredBefore == nil {
		return
	}
	for _, e := range c.entities {
		for i, q := range e.queries {
			all := c.App.Active.Series
			series := all[slices.IndexFunc(all, func(s *pb.SeriesSpec) bool { return s.Shape.Id == q.Series })]
			e.queries[i] = plan.MissingBefore(q, max(c.ExpiredBefore(series), q.IncompleteBefore))
		}
	}
}

// evaluate replays each key, and adds the features before each row's event to byTime.
func (c *computation) evaluate(ctx context.Context) error {
	var current lives
	var currentKey string
	for record, err := range c.byKey.All() {
		if err = cmp.Or(err, context.Cause(ctx)); err != nil {
			return err
		}
		r := extsort.Record(record)
		key, index := r.NextText(), r.NextInt()
		if key != currentKey {
			current, currentKey = lives{}, key
		}
		if index == arrivalPart {
			current.arrive(r.NextInt(), r.NextInt(), r.NextBool(), r.NextBool())
			continue
		}
		o, isRow, e := nextOrder(&r), r.NextBool(), c.entities[index]
		state := current.stateAt(o.arrived, e.layout)
		if isRow {
			c.record = o.appendTo(c.record[:0]).Int(index)
			for _, q := range e.queries {
				value, precision := plan.Evaluate(state, q, o.time)
				c.record = appendValue(append(c.record, byte(precision)), value)
			}
			if err := c.byTime.add(c.record); err != nil {
				return err
			}
		}
		aggregate.Of(state).Apply(&pb.Update{Samples: r})
	}
	return nil
}

// assemble joins each event with the features that follow it in byTime.
func (c *computation) assemble(ctx context.Context, yield func(*Row, error) bool) error {
	var row *Row
	for record, err := range c.byTime.All() {
		if err = cmp.Or(err, context.Cause(ctx)); err != nil {
			return err
		}
		r := extsort.Record(record)
		o, part := nextOrder(&r), r.NextInt()
		if part != eventPart {
			for _, i := range c.entities[part].columns {
				row.Precisions[i], row.Values[i] = aggregate.Precision(nextByte(&r)), nextValue(&r)
			}
			continue
		}
		if row != nil && !yield(c.derive(row), nil) {
			return nil
		}
		row = c.newRow(o, r)
	}
	if row != nil {
		yield(c.derive(row), nil)
	}
	return nil
}

func (c *computation) newRow(o order, r extsort.Record) *Row {
	n := len(c.Event.Columns)
	row := &Row{Event: Event{Type: c.Event.Name, Arrived: o.arrived, Owner: r.NextText(), Seq: uint64(o.seq)},
		Time: o.time, Values: make(plan.Row, n), Precisions: make([]aggregate.Precision, n)}
	if c.WithJSON {
		row.JSON = r.NextText()
	}
	for _, i := range c.fields {
		row.Values[i] = nextValue(&r)
	}
	return row
}

// derive adds the derived values. Each is as precise as its worst input.
func (c *computation) derive(row *Row) *Row {
	if slices.ContainsFunc(c.Columns, c.Event.IsDerived) {
		c.Event.Derive(row.Values)
	}
	for i := range row.Precisions {
		for _, input := range c.Event.Inputs(i) {
			row.Precisions[i] = max(row.Precisions[i], row.Precisions[input])
		}
	}
	return row
}
