package dataset

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/tidwall/gjson"

	"github.com/granary-dev/granary/dataset/tabular"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/internal/excerpt"
	"github.com/granary-dev/granary/internal/extsort"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// mayMerge reports whether a row may be one line item. A JSON object or a record has its whole list.
func (a *appParser) mayMerge() bool {
	isList := func(s *appSource) bool { return s.field.Type == appv1.Type_TYPE_LIST && s.column.Present() }
	return !a.whole && !a.declared.Replaces && slices.ContainsFunc(a.sources, isList)
}

// partOf returns the id of a bad row, so that its order is not stored without it. It returns nil if that is unknown.
func (a *appParser) partOf(bad *tabular.Row) extsort.Record {
	idField := spec.Find(a.declared.Fields, a.declared.Id)
	if idField == nil || !a.mayMerge() {
		return nil
	}
	inputs := spec.WithInputs(a.declared.EventSpec, idField)
	r, text := *bad, "{}"
	r.Err = nil
	for _, s := range a.sources {
		if !slices.Contains(inputs, s.field.Field) {
			continue
		}
		value := s.field.json(&r, s.column)
		if value != "" {
			text = WithValue(text, s.path, value)
		}
	}
	id := a.routed.ID(a.routed.Read(text))
	if id == "" || r.Err != nil {
		return nil
	}
	return extsort.Record{}.Text(id)
}

// merge makes one event of an order that has a row for each line item.
func (a *appParser) merge(rows []AppEvent) (extsort.Record, error) {
	i := slices.IndexFunc(a.sources, func(s *appSource) bool { return len(s.lineItems(rows)) > 1 })
	if i < 0 || !a.mayMerge() {
		return nil, nil
	} else if len(rows) > maxMergedRows {
		return nil, fmt.Errorf("over %d rows have this id; check the column of %s", maxMergedRows, a.declared.Id)
	}
	list, first := a.sources[i], rows[0]
	items := "[" + strings.Join(list.lineItems(rows), ",") + "]"
	first.JSON = WithValue(first.JSON, list.path, items)
	content, counted := first.Content, map[int64]bool{first.Content: true}
	for _, row := range rows[1:] {
		row.JSON = WithValue(row.JSON, list.path, items)
		if difference := a.difference(first, row); difference != "" {
			return nil, fmt.Errorf("lines %d and %d have %s of one %s, but differ in %s", first.Line, row.Line,
				list.field.Name, a.declared.Name, difference)
		}
		if !counted[row.Content] {
			counted[row.Content] = true
			content += row.Content
		}
	}
	if _, fault := a.declared.Check(first.JSON, time.Now()); fault != nil {
		return nil, fmt.Errorf("the %d rows with this id make an invalid event: %w", len(rows), fault)
	}
	if !a.merged {
		a.merged = true
		a.Warn(fmt.Sprintf("rows with one id, such as lines %d and %d, become one event with all their %s; its other "+
			"values are those of the first row, so an amount must be the total", first.Line, rows[1].Line, list.field.Name))
	}
	return extsort.Record{}.Text(first.ID).Text(first.Owner).Int(content).Text(first.JSON).Text(first.truths), nil
}

// lineItems returns the different elements of a list field as JSON, or nil if a row has more than one.
func (s *appSource) lineItems(rows []AppEvent) (items []string) {
	if s.field.Type != appv1.Type_TYPE_LIST {
		return nil
	}
	for _, row := range rows {
		list := (&jsonNode{text: row.JSON}).at(s.path)
		if list == nil {
			continue
		}
		switch elements := gjson.Parse(list.text).Array(); {
		case len(elements) > 1:
			return nil
		case len(elements) == 1 && !slices.Contains(items, elements[0].Raw):
			items = append(items, elements[0].Raw)
		}
	}
	return items
}

// difference names a stored value of a later row that the first row lacks, with the remedy. It returns "" if none does.
func (a *appParser) difference(first, later AppEvent) string {
	x, y := a.declared.Read(first.JSON), a.declared.Read(later.JSON)
	for _, f := range a.fields {
		i := spec.Index(a.declared.Fields, f.Name)
		if y[i] != nil && !reflect.DeepEqual(x[i], y[i]) {
			return fmt.Sprintf("%s; pass --map %[1]s=COLUMN with a value for the whole event, such as its total, or "+
				"--map %[1]s= to leave it out", f.Name)
		}
	}
	if first.truths != later.truths {
		return "a label; give them the same"
	} else if a.declared.StoreDeclared {
		return ""
	}
	members := gjson.Parse(first.JSON).Map()
	for name, value := range gjson.Parse(later.JSON).ForEach {
		if value.String() != "" && value.Raw != members[name.Str].Raw {
			return fmt.Sprintf("%q; pass --ignore for its column, or remove store: all from the event",
				excerpt.Of(name.Str))
		}
	}
	return ""
}
