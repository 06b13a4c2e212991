// Package training computes point-in-time training sets: each event with the features that its entities had just
// before it. It needs no cluster, and uses the code that computes live values.
//
// A live row sees what had arrived before it, as its decision did. A past row, which was sent as history or imported
// long after its time, sees what precedes it in event time.
//
// Samples are sorted by entity key and one of those times, and the features that they give are sorted by event time.
// Labels meet their events in a sort by id. The sorts spill to temporary files, and one entity is in memory at a time.
// [Query.RowsOf] does this only for the features that decisions have not journaled.
//
// Invariant: the result does not depend on the order in which the events are read.
package training

import (
	"cmp"
	"context"
	"iter"
	"math"
	"slices"
	"strings"

	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/eval"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/internal/bloom"
	"github.com/granary-dev/granary/internal/extsort"
	"github.com/granary-dev/granary/internal/pace"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Event is a stored event.
type Event struct {
	Type, JSON string
	// Arrived is in Unix microseconds. GivenTime is [pb.Event.Time].
	Arrived, GivenTime int64
	// Owner and Seq identify the event. After Arrived, they order events of the same time.
	Owner string
	Seq   uint64
	// History says that the event was sent as history, so it took place whatever its outcome.
	History bool
	// Live says that it was decided in its order of arrival, however late it was. Imports and older releases omit it.
	Live bool
	// Judgment is the event's decision, if it had one. Its values replace the computed ones of the same definition.
	Judgment *pb.Judgment
	// Backfilled and served are as in [eval.Recorded].
	Backfilled, served []byte
	// Supplied has the values that the decision lacks for some series, from [eval.Recorded.Supply].
	Supplied []byte
	// Corrected says that a row has lost some of the values that it needs to [Corrections].
	Corrected bool
	// Ranked is the event's list, if it got one. Its items become events with a Position, from 1. A [Row] lacks it.
	Ranked   *pb.Ranked
	Position int
	// RowLabels are the false labels that its own record holds.
	RowLabels []*pb.RowLabel
	// Lost has its [plan.LostEntities].
	Lost []string
}

// FallbackTime returns the event time unless the JSON has one.
func (e Event) FallbackTime() int64 { return cmp.Or(e.GivenTime, e.Arrived) }

// IsLive reports whether an event at an event time saw what had arrived before it. The rows of an import arrive in no
// useful order, and long after their time.
func (e Event) IsLive(at int64) bool {
	return e.Live || !e.History && e.Arrived-at <= plan.MaxAhead.Microseconds()
}

// Row is an event with its features.
type Row struct {
	Event
	// Time is the event time in Unix microseconds.
	Time int64
	// Row has all of [plan.Event.Columns]. Only the selected ones are valid.
	eval.Row
	// ID is the event's own or generated id, or "".
	ID string
	// Labels has the latest value of each of [plan.Event.Labels], or nil. Changes has the values that they took, in order.
	Labels, Changes []*pb.Label
	// Received has all values that other events have given, in order of arrival.
	Received []*pb.Label
	// Lives has, for each role whose entity has a time to live, the journal time at which the key's life began.
	// [Query.RowsOf] sets it only with ByArrival, for the entities of selected features that count decisions.
	Lives map[string]int64
	// Periods has that of each column with since. It is set when Lives is.
	Periods map[int]aggregate.Period
	// Gone has the grain keys of the event that were since deleted in another generation.
	Gone []string

	now int64 // as in computation
	// replayed is set for a live row if no window reaches expired history.
	replayed bool
	// waiting is set while the row lacks the features of a second read.
	waiting bool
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
	// WithLabels gives each row its labels, also those from after To.
	WithLabels bool
	// From and To select the rows by event time, from From up to but excluding To. A bound of 0 is absent.
	From, To int64
	// Times, if set, has the only event times of rows. [Query.RowsOf] then computes only the keys of those rows.
	Times map[int64]bool
	// ByArrival orders the live rows as they were decided, instead of by event time.
	ByArrival bool
	// Unordered lets [Query.RowsOf] yield a journaled row as soon as it is read.
	Unordered bool
	// WithAges keeps it from doing so before it knows whether the row is [Row.Mature], even if the row has its labels.
	WithAges bool
	// Workers, if set, reads the rows for [Query.RowsOf]. Partial says that it leaves out some owners.
	Workers Workers
	Partial bool
	// Lists are for the derived values that were never recorded. They may be nil.
	Lists *plan.Lists
	// Recomputed has the ids of the columns whose stored values are ignored.
	Recomputed []uint32

	// ExpiredBefore, if set, returns a time before which events of a series may be missing, or 0. Windows that reach it
	// are incomplete. It is called after the events have been read, because they may expire meanwhile.
	ExpiredBefore func(*pb.SeriesSpec) int64
	// Deleted, if set, returns when a grain key was last deleted, or 0. Events that arrived until then lack that key.
	Deleted func(key string) int64
	// Reserve, if set, is called before temporary space is used, and with a negative size to release it.
	Reserve func(bytes int64) error
	// Progress, if set, is called for each record that is read or taken from a sort.
	Progress func()

	corrections Corrections // or nil
	// keys, if set, has the grain keys of all rows.
	keys map[string]bool
}

// Rows reads the app's events of all types, and then yields the rows in order of event time or
// [Query.ByArrival]. The caller may keep them.
func (q Query) Rows(ctx context.Context, events iter.Seq2[Event, error]) iter.Seq2[*Row, error] {
	return func(yield func(*Row, error) bool) {
		c := newComputation(ctx, q)
		defer c.close()
		err := c.read(ctx, events, c.addGiven, c.addClaims, c.addToJoin, c.addToEntities, func(e *parsed) error {
			c.noteTime(e)
			c.dropOutdated(e)
			return c.addRow(e, false)
		})
		if err == nil {
			err = c.replay(ctx)
		}
		if err == nil {
			err = c.assemble(ctx, yield)
		}
		if err != nil {
			yield(nil, err)
		}
	}
}

// replay adds the labels and features of the rows to byTime. Each sort is discarded as soon as it has been used.
func (c *computation) replay(ctx context.Context) error {
	c.noteExpiry()
	for _, phase := range []func(context.Context) error{c.join, c.replayVisitors, c.replayByTime, c.replayByArrival} {
		err := phase(ctx)
		if err != nil {
			return err
		}
	}
	return nil
}

// step accounts for one record. It returns the error of reading it, or else that of the context.
func (c *computation) step(ctx context.Context, err error) error {
	pace.Yield(ctx)
	if c.Progress != nil {
		c.Progress()
	}
	if err == nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// These sort before the indexes of entities.
const eventPart, rereadPart, labelsPart, arrivalPart = -3, -2, -1, -1

type computation struct {
	Query
	// fields and entities have what the selected columns need, and series fills those entities' features.
	fields   []int
	entities []*entity
	series   eval.Series
	// computes says that they need a computed field, whose precision depends on all fields.
	computes bool
	// marked has the types of events whose labels those series need.
	marked map[string]bool
	// renews says that marks also keep one of the entities or visitors alive.
	renews bool
	// visitors has the entities by which they pair.
	visitors map[string]bool
	// now is the latest time of an event of the rows' type, or of a label for one that has a time of its own. Unlike the
	// wall clock, it leaves the end of an imported history immature.
	now int64
	// labelled has the ids of the labels in byID, and joined those of the events. With onlyJoined, no event follows.
	labelled, joined bloom.Filter
	onlyJoined       bool
	// firstJoined is the earliest arrival of those events.
	firstJoined int64
	// uses has those of all events.
	uses use
	// needed has the selected columns and their inputs.
	needed  []bool
	journal eval.Journal
	// needsByType has what the computation reads of each type of event.
	needsByType map[*plan.Event]*Needs
	// parts has the entities whose features are in byTime. Those of this computation start at firstPart.
	parts     []*entity
	firstPart int64
	// depth is the greatest that a feature has needed.
	depth depth

	// byKey has: grain key, and either a contact or the index of the entity with
	// the order, the event's arrival, the use, and samples.
	// byArrival has: grain key, life, arrival, rank, the seq of an own event, order, the index of the entity, whether the
	// event is a row, and samples.
	// byTime has: a rowRecord, and eventPart with the event, labelsPart with its labels, or the index of an entity with
	// its key if it has several roles, its life if it has a time to live, and its features. A rereadPart is empty.
	// byID has: id, type of event, and the labels or the event.
	byKey, byArrival, byTime, byID, byVisitor, byAlias *extsort.Sorter
	record, value                                      extsort.Record
}

// entity is one that the rows' type of event names.
type entity struct {
	name   string
	layout *pb.Layout
	roles  []*plan.Target
	// features has the indexes of those that some role needs, and the queries an element for each.
	features                 []int
	pastQueries, liveQueries []*pb.Query
}

func (e *entity) expires() bool { return e.roles[0].TtlMicros != 0 }

func newComputation(ctx context.Context, q Query) *computation {
	c := &computation{Query: q, series: eval.Series{}, marked: map[string]bool{}, visitors: map[string]bool{},
		firstJoined: math.MaxInt64}
	c.byKey, c.byArrival, c.byTime = q.newSorter(ctx), q.newSorter(ctx), q.newSorter(ctx)
	c.byID, c.byVisitor, c.byAlias = q.newSorter(ctx), q.newSorter(ctx), q.newSorter(ctx)
	needed := make([]bool, len(q.Event.Columns))
	for _, i := range q.Columns {
		needed[i] = true
	}
	for i := len(needed) - 1; i >= 0; i-- {
		for _, input := range q.Event.Inputs(i) {
			needed[input] = needed[input] || needed[i]
		}
	}
	for i := range q.Event.Fields {
		c.computes = c.computes || needed[i] && !q.Event.IsRead(i)
	}
	for _, declared := range q.App.Active.Entities {
		c.addEntity(declared, needed)
	}
	for i := range q.Event.Fields {
		if needed[i] || c.computes {
			c.fields = append(c.fields, i)
		}
	}
	c.needed, c.parts = needed, c.entities
	c.noteNeeds()
	return c
}

func (c *computation) close() {
	for _, s := range []*extsort.Sorter{c.byKey, c.byArrival, c.byTime, c.byID, c.byVisitor, c.byAlias} {
		s.Close()
	}
}

// addEntity adds an entity if one of its columns is needed. Several roles also need their keys, to tell them apart.
func (c *computation) addEntity(declared *plan.Entity, needed []bool) {
	e := &entity{name: declared.Name, layout: c.App.Layout(declared.GrainName())}
	e.roles = slices.DeleteFunc(slices.Clone(c.Event.Targets), func(t *plan.Target) bool { return t.Name != e.name })
	for i, query := range declared.Queries {
		if !slices.ContainsFunc(e.roles, func(t *plan.Target) bool { return needed[t.FirstColumn+i] }) {
			continue
		}
		c.series.Add(query)
		e.features = append(e.features, i)
		e.pastQueries = append(e.pastQueries, query)
		e.liveQueries = append(e.liveQueries, declared.QueriesFor(false)[i])
		if by := declared.Features[i].By; by != "" {
			visitor := c.App.Active.Entity(spec.EntityOf(c.App.Active.Spec, by).Name)
			c.visitors[visitor.Name] = true
			c.markRenewals(visitor)
		}
		if query.Labels || query.Adjusted {
			c.marked[declared.Features[i].Event] = true
		}
	}
	if e.features == nil {
		return
	}
	c.entities = append(c.entities, e)
	c.markRenewals(declared)
	for _, t := range e.roles {
		for _, field := range t.KeyFields {
			needed[field] = needed[field] || len(e.roles) > 1
		}
	}
}

// markRenewals adds the types of events whose marks renew an entity, whichever of its features are selected.
func (c *computation) markRenewals(declared *plan.Entity) {
	if declared.TtlMicros == 0 {
		return
	}
	c.renews = true
	for i, query := range declared.Queries {
		if query.Labels || query.Adjusted {
			c.marked[declared.Features[i].Event] = true
		}
	}
	for _, o := range c.App.Active.Owners {
		for _, role := range o.Entities {
			if spec.EntityOf(c.App.Active.Spec, role).GetName() == declared.Name {
				c.marked[o.Event] = true
			}
		}
	}
}

// noteTime advances the time by which labels mature.
func (c *computation) noteTime(e *parsed) {
	if e.declared == c.Event {
		c.now = max(c.now, e.time)
	}
}

// addToEntities adds an event to byKey and byVisitor.
func (c *computation) addToEntities(e *parsed) error {
	from := contribution{event: e.order, order: e.order, owner: e.Owner, use: c.useOf(e.Event, e.declared, e.order),
		fact: e.Fact()}
	from.fact.Gone = e.gone
	c.uses |= from.use
	for _, t := range e.declared.Targets {
		err := cmp.Or(c.contribute(t, e.fields, from), c.addVisits(t, e.fields, from))
		if err != nil {
			return err
		}
	}
	return nil
}

func (c *computation) useOf(e Event, declared *plan.Event, o order) use {
	u := liveSamples // even an event that follows all rows may have arrived before one
	if !c.late(o) {
		u |= pastSamples
	}
	if e.Judgment != nil {
		u |= decided
	}
	switch {
	case !c.isRow(declared, o):
		return u
	case o.live:
		return u | liveRow
	}
	return u | pastRow
}

func (c *computation) isRow(declared *plan.Event, o order) bool {
	return declared == c.Event && o.time >= c.From && !c.late(o) && (c.Times == nil || c.Times[o.time])
}

// late reports whether an event follows all rows.
func (c *computation) late(o order) bool { return c.To != 0 && o.time >= c.To }

// addRow adds an event to byTime if it is a row. A waiting one needs a rereadPart.
func (c *computation) addRow(e *parsed, waiting bool) error {
	if !c.isRow(e.declared, e.order) {
		return nil
	}
	c.record = c.rowRecord(e.order).Int(eventPart).Bool(waiting).Text(e.Owner).Text(e.id)
	c.record = appendJudgment(c.record, e.Judgment).Bool(e.History).Bool(e.Live).Bool(e.Corrected)
	c.record = c.record.Text(string(e.Backfilled)).Text(string(e.served)).Int(e.GivenTime).Text(strings.Join(e.Lost, " "))
	c.record = appendRowLabels(c.record, e.RowLabels).Int(int64(len(e.gone)))
	for _, key := range e.gone {
		c.record = c.record.Text(key)
	}
	if c.WithJSON {
		c.record = c.record.Text(e.JSON)
	}
	for _, i := range c.fields {
		c.record = appendValue(c.record, e.fields[i])
	}
	return c.byTime.Add(c.record)
}

// contribution is an event, or the mark of its label, on the way to its entities.
type contribution struct {
	// order is that of the event, unless there is a label.
	event, order order
	fact         plan.Fact
	owner        string
	use          use
	// rowOnly leaves out the samples.
	rowOnly bool
}

func (c *computation) addSamples(t *plan.Target, fields plan.Row, from contribution) error {
	o, arrived, u := from.order, from.event.arrived, from.use
	index := slices.IndexFunc(c.entities, func(e *entity) bool { return e.name == t.Name })
	if index < 0 || t.Repeats(fields) {
		return nil
	}
	key := t.GrainKey(fields)
	if key == "" || c.deletedSince(key, arrived) || slices.Contains(from.fact.Gone, key) {
		return nil
	}
	if c.keys != nil && !c.keys[key] {
		return nil
	}
	var needed *pb.Update
	reaches := false
	if !from.rowOnly {
		needed, reaches = c.series.Samples(t, fields, from.fact, from.event.time)
	}
	if key == from.owner {
		u |= owned
	}
	renews := u.has(liveSamples) && (reaches || ownerHash(key) == o.owner)
	replayed := u.has(pastRow|liveRow) || needed != nil
	if t.TtlMicros != 0 && (renews || replayed) {
		c.record = contact{u.contactTime(o, arrived), arrived, t.TtlMicros, renews, replayed}.
			appendTo(c.record[:0].Text(key))
		if err := c.byKey.Add(c.record); err != nil {
			return err
		}
	}
	if !replayed {
		return nil
	}
	c.record = o.appendTo(c.record[:0].Text(key).Int(int64(index))).Int(arrived)
	c.record = append(append(c.record, byte(u)), needed.GetSamples()...)
	return c.byKey.Add(c.record)
}

func (c *computation) seriesOf(id uint32) *pb.SeriesSpec {
	all := c.App.Active.Series
	return all[slices.IndexFunc(all, func(s *pb.SeriesSpec) bool { return s.Shape.Id == id })]
}

// noteExpiry makes the queries report the history that is missing.
func (c *computation) noteExpiry() {
	if c.ExpiredBefore == nil {
		return
	}
	for _, e := range c.entities {
		for i, q := range e.pastQueries {
			before := q.IncompleteBefore
			for _, id := range plan.SeriesOf(q) {
				before = max(before, c.ExpiredBefore(c.seriesOf(id)))
			}
			e.pastQueries[i] = plan.MissingBefore(q, before)
			e.liveQueries[i] = plan.MissingBefore(e.liveQueries[i], before)
		}
	}
}
