package plan

import (
	"strings"

	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// These keep the samples of an event within the size of a turn.
const (
	// maxElements applies to a list whose elements are aggregated.
	maxElements = 1000
	// maxListBytes applies to the samples from all lists of an event.
	maxListBytes = 64 << 10
)

// input returns what a series takes from a row: nil, a value, or a []any of values.
func (s *source) input(row Row) any {
	switch {
	case s.field < 0:
		return nil
	case s.event.Replaces && s.field == len(s.event.Fields)-1: // an absent delisted is false
		return row[s.field] == true
	}
	return keyColumn{s.field, s.feature.Member}.ValueIn(row)
}

// ElementsOf takes a list, a single value or nil.
func ElementsOf(value any) []any {
	if list, ok := value.([]any); ok || value == nil {
		return list
	}
	return []any{value}
}

// keyColumn is a column, or one member of the objects in its list.
type keyColumn struct {
	Column int
	member string
}

// keyColumn finds a column or FIELD.MEMBER. The column is -1 if there is neither.
func (e *Event) keyColumn(name string) keyColumn {
	if i := spec.Index(e.Columns, name); i >= 0 {
		return keyColumn{Column: i}
	}
	field, member, _ := strings.Cut(name, ".")
	return keyColumn{spec.Index(e.Fields, field), member}
}

// ValueIn returns nil, a value, or a []any of values.
func (k keyColumn) ValueIn(row Row) any {
	if k.member == "" || row[k.Column] == nil {
		return row[k.Column]
	}
	values := []any{}
	for _, object := range row[k.Column].([]any) {
		if value := object.(map[string]any)[k.member]; value != nil {
			values = append(values, value)
		}
	}
	return values
}

// skips reports whether a row has nothing for the series.
func (s *source) skips(row Row) bool {
	if s.event.Replaces && s.feature.Whole && s.feature.Aggregate == appv1.Aggregate_AGGREGATE_LAST {
		return false
	}
	return s.field >= 0 && row[s.field] == nil || s.event.Delists(row)
}

// sample adds the plain samples of a row. A list that is too long counts as absent: only a backfill can meet one.
func (s *source) sample(b *aggregate.Builder, row Row, fact Fact, at int64) {
	value, complete := s.input(row), true
	if s.feature.Decided {
		value, complete = s.decided(fact)
	}
	if !complete && fact.Adjustments == nil {
		b.Add(s.Shape.Id, fact.signed(aggregate.NewGap(at)))
	}
	switch list, isList := value.([]any); {
	case s.feature.Decided && value == nil:
	case s.feature.Whole:
		b.Add(s.Shape.Id, aggregate.NewWhole(at, s.event.ID(row), value))
	case !isList:
		s.add(b, aggregate.NewSample(s.Shape, at, value), fact)
	case len(list) <= maxElements:
		for _, element := range list {
			s.add(b, aggregate.NewSample(s.Shape, at, element), fact)
		}
	}
}

// checkElements refuses a new event with lists that its features cannot take in full.
func (e *Event) checkElements(row Row) *FieldError {
	var b aggregate.Builder
	for _, t := range e.Targets {
		for i := range t.sources {
			s := &t.sources[i]
			list, isList := s.input(row).([]any)
			if !isList || s.kind != aggregate.Plain {
				continue
			}
			name := e.Fields[s.field].Name
			if len(list) > maxElements && !s.feature.Whole {
				return fieldError(name, "has %d elements, but %s.%s takes at most %d; split the event", len(list), s.Entity,
					s.feature.Name, maxElements)
			}
			s.sample(&b, row, Fact{}, 0)
			if len(b.Update.GetSamples()) > maxListBytes {
				return fieldError(name, "the event's lists add over %d KiB to features; split the event", maxListBytes>>10)
			}
		}
	}
	return nil
}
