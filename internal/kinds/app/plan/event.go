package plan

import (
	"fmt"
	"strconv"
	"time"

	"github.com/granary-dev/granary/internal/kinds/app/aggregate"
	"github.com/granary-dev/granary/internal/kinds/rule"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const (
	// Unowned stands for the entity in the keys of the grains that store events without an owner.
	Unowned = "_events"
	// unownedGrains spreads those events over the shards.
	unownedGrains = 1024
)

// Event is a type of event.
type Event struct {
	*appv1.EventSpec
	// Targets are the entities whose key the event has.
	Targets []*Target
	// Columns are the event's fields, the features of its targets, and its derived values, in that order.
	Columns []Column

	app      string
	fields   map[string]int
	id, time int // indexes of fields, or -1
	owners   []*Target
	derived  []*rule.Expression
}

// Column describes one value of a [Row].
type Column struct {
	// Name is as in expressions.
	Name string
	Type appv1.Type
	List bool
}

// Row has a value for each field of an event, or for each of its columns. A value is nil, or of a type that
// [aggregate.Evaluate] returns.
type Row []any

// Target is an entity as one type of event sees it.
type Target struct {
	*Entity
	// FirstColumn is the index of its first feature among the event's columns.
	FirstColumn int

	key     []int
	sources []source
}

// source fills a series.
type source struct {
	*pb.SeriesSpec
	field int // or -1
	where *rule.Expression
}

// ID returns the event's id, or "".
func (e *Event) ID(row Row) string {
	if e.id < 0 || row[e.id] == nil {
		return ""
	}
	return keyText(row[e.id])
}

// Time returns the event time in Unix microseconds, or arrived if the event has none.
func (e *Event) Time(row Row, arrived int64) int64 {
	if e.time < 0 || row[e.time] == nil {
		return arrived
	}
	return row[e.time].(time.Time).UnixMicro()
}

// OwnerKey returns the key of the grain that stores an event. spread chooses one for an event without an owner.
func (e *Event) OwnerKey(row Row, spread uint64) string {
	for _, t := range e.owners {
		if key := t.GrainKey(row); key != "" {
			return key
		}
	}
	return e.app + "/" + Unowned + "/" + strconv.FormatUint(spread%unownedGrains, 10)
}

// Widen returns a row of all columns, with only the fields set.
func (e *Event) Widen(row Row) Row { return append(row, make(Row, len(e.Columns)-len(row))...) }

// Derive computes the derived values of a row of all columns.
func (e *Event) Derive(row Row) {
	for i, expression := range e.derived {
		row[len(row)-len(e.derived)+i] = expression.Evaluate(row)
	}
}

// Sample adds an event to the series that were added after an apply time. With 0, those are all.
func (t *Target) Sample(b *aggregate.Builder, row Row, at, after int64) {
	for _, s := range t.sources {
		var value any
		if s.field >= 0 {
			value = row[s.field]
		}
		if s.Since > after && (s.field < 0 || value != nil) && (s.where == nil || s.where.Evaluate(row) == true) {
			b.Add(s.Shape.Id, aggregate.NewSample(s.Shape, at, value))
		}
	}
}

// Route returns what each entity takes from a stored event, for the series that were added after an apply time. It
// also returns the event time.
func (a *App) Route(event *pb.Event, arrived, after int64) (deliveries []*pb.Delivery, at int64) {
	type collected struct {
		key string
		aggregate.Builder
	}
	all := make([]collected, 0, 4)
	at = arrived
	for _, v := range [...]*Version{a.Active, a.Pending} {
		if v == a.Pending { // it shares its older series with the active version
			after = max(after, a.Active.Applied)
		}
		e := v.Event(event.Type)
		if e == nil || v.Applied <= after {
			continue
		}
		row := e.Read(event.Json)
		own := e.Time(row, arrived)
		if e == a.Event(event.Type) {
			at = own
		}
		for _, t := range e.Targets {
			key := t.GrainKey(row)
			if key == "" {
				continue
			}
			i := 0
			for i < len(all) && all[i].key != key {
				i++
			}
			if i == len(all) {
				all = append(all, collected{key: key})
			}
			t.Sample(&all[i].Builder, row, own, after)
		}
	}
	for _, c := range all {
		if c.Update != nil {
			deliveries = append(deliveries, &pb.Delivery{Key: c.key, Update: c.Update})
		}
	}
	return deliveries, at
}

// Evaluate returns a feature as [aggregate.Evaluate] does, and also knows what its backfill missed.
func Evaluate(e *pb.Entity, q *pb.Query, at int64) (any, aggregate.Precision) {
	value, precision := aggregate.Evaluate(e, q, at)
	if MissesHistory(q, at) {
		precision = aggregate.Incomplete
	}
	return value, precision
}

// MissesHistory reports whether a window reaches history that had expired before its backfill.
func MissesHistory(q *pb.Query, at int64) bool {
	return q.IncompleteBefore != 0 && (q.Window == 0 || at-q.Window < q.IncompleteBefore)
}

// FieldError says why an event is refused.
type FieldError struct {
	// Field is empty if the fault is not in one.
	Field, Reason string
}

func (e *FieldError) Error() string {
	if e.Field == "" {
		return e.Reason
	}
	return e.Field + ": " + e.Reason
}

func fieldError(field, format string, args ...any) *FieldError {
	return &FieldError{field, fmt.Sprintf(format, args...)}
}
