package plan

import (
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/grains/compute/rule"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// Attribute is a feature that has the latest value of a field of a catalogue.
type Attribute struct {
	*appv1.Feature
	// Index is that of the field in a row.
	Index int
	where *rule.Expression // or nil
	event *Event
}

// AttributesOf returns the items that an event describes, and their attributes. It returns nil without replaces.
func AttributesOf(e *Event) (items *Target, all []Attribute) {
	items, _ = e.Subject()
	if items == nil {
		return nil, nil
	}
	for _, f := range items.Features {
		isLatest := f.Whole && f.Aggregate == appv1.Aggregate_AGGREGATE_LAST
		if !isLatest || f.Event != e.Name || f.Role != "" && f.Role != items.Role {
			continue
		}
		a := Attribute{Feature: f, Index: spec.Index(e.Fields, f.Field.Name), event: e}
		if f.Where != "" {
			a.where, _ = rule.NewExpression(f.Where, spec.FieldVariables(e.EventSpec)) // the event has been compiled
		}
		all = append(all, a)
	}
	return items, all
}

// Takes reports whether a row sets or clears the attribute.
func (a Attribute) Takes(row Row) bool {
	return a.where == nil || a.event.Delists(row) || a.where.Evaluate(row) == true
}

// Replaces reports whether a row does so without delisting its item.
func (a Attribute) Replaces(row Row) bool { return a.Takes(row) && !a.event.Delists(row) }

// ItemKey returns the key of a row's item, or "".
func ItemKey(items *Target, row Row) string {
	return strings.TrimPrefix(items.GrainKey(row), items.Prefix)
}

// IgnoresNull reports whether an event sets the attribute's field to null, and its where keeps the old value.
func (a Attribute) IgnoresNull(json string, row Row) bool {
	isNull := func(path []string) bool {
		value := gjson.Parse(json)
		for _, name := range path {
			value = value.Get(gjson.Escape(name))
		}
		return value.Raw == "null"
	}
	return !a.Delisting && a.Index >= 0 && row[a.Index] == nil && !a.Takes(row) &&
		slices.ContainsFunc(spec.Paths(a.event.Fields[a.Index]), isNull)
}
