package backtest

import (
	"slices"
	"strings"

	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
)

// replacedColumns returns the ids of the columns that only one of two versions decides by, if the file has a new one.
// The new column is computed from today's history and lists. The others must be too, or the report would blame the edit
// for every erasure and changed row since the decisions.
func replacedColumns(active, file *plan.Version, event string) (ids []uint32) {
	before, after := usedColumns(active, event), usedColumns(file, event)
	for id, name := range after {
		if e := active.Event(name); e == nil || e.ColumnByID(id) < 0 {
			ids = append(ids, id)
		}
	}
	if ids == nil {
		return nil
	}
	for id := range before {
		if after[id] == "" {
			ids = append(ids, id)
		}
	}
	return ids
}

// replacedNames lists the active version's columns among the [replacedColumns].
func (q *Query) replacedNames() string {
	var names []string
	active := q.Active.Event(q.Event.Name)
	for _, id := range q.recomputed {
		if column := active.ColumnByID(id); column >= 0 {
			names = append(names, active.Columns[column].Name)
		}
	}
	slices.Sort(names)
	return strings.Join(names, ", ")
}

// usedColumns maps the ids of the features and derived values that live rules depend on to their types of event.
func usedColumns(v *plan.Version, event string) map[uint32]string {
	used := map[uint32]string{}
	var use func(e *plan.Event, name string)
	use = func(e *plan.Event, name string) {
		column := spec.Index(e.Columns, name)
		if column < len(e.Fields) || used[e.Columns[column].ID] != "" {
			return
		}
		used[e.Columns[column].ID] = e.Name
		for _, input := range e.Inputs(column) {
			use(e, e.Columns[input].Name)
		}
		if f := e.FeatureAt(column); f.GetDecided() {
			use(v.Event(f.Event), f.Field.Name)
		}
	}
	e := v.Event(event)
	for i, rule := range e.Decider.Rules {
		if rule.Shadow {
			continue
		}
		reads := e.Decider.Reads(i)
		names := spec.Names(reads.Columns)
		for _, m := range reads.Models {
			names = append(names, m.Inputs...)
		}
		for _, name := range names {
			use(e, name)
		}
	}
	return used
}
