package dataset

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/granary-dev/granary/dataset/tabular"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/internal/excerpt"
	"github.com/granary-dev/granary/internal/extsort"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// describeForFeeds says which column of a shop's export a field of a catalogue takes.
func (s *AppSchema) describeForFeeds(f *appField, w *tabular.Field) {
	items, _ := s.declared.Subject()
	if items == nil {
		return
	}
	w.Subject = len(items.KeyFields) == 1 && s.declared.Fields[items.KeyFields[0]] == f.Field
	switch name := tabular.Normalize(f.Name); {
	case slices.Contains([]string{"stock", "instock", "available", "availability"}, name):
		w.Computed = map[appv1.Type]string{appv1.Type_TYPE_INT: tabular.FeedStock,
			appv1.Type_TYPE_DOUBLE: tabular.FeedStock, appv1.Type_TYPE_BOOL: tabular.FeedSellable}[f.Type]
	case (name == "category" || name == "categories") && f.Element == appv1.Type_TYPE_STRING:
		w.Computed = tabular.FeedCategories
	case name == "category" && f.Type == appv1.Type_TYPE_STRING:
		w.Computed = tabular.FeedCategory
	case isSalePrice(f.Field):
		w.Computed = tabular.FeedSalePrice
	case name == "price" && !slices.ContainsFunc(s.declared.Fields, isSalePrice):
		w.Computed = tabular.FeedPrice
	case f.Name == spec.Delisted:
		w.Computed = tabular.FeedHidden
	case name == "parent" && f.Type == appv1.Type_TYPE_STRING && !w.Subject:
		w.Computed = tabular.FeedGroup
	}
}

func isSalePrice(f *appv1.Field) bool { return tabular.Normalize(f.Name) == "saleprice" }

// catalogCheck finds the rows of a catalogue that would lose values unnoticed.
type catalogCheck struct {
	// items is nil for other events.
	items      *plan.Target
	attributes []plan.Attribute
	// lacking has the fields without a column that only some rows would clear.
	lacking []lackingField
	// keys has the key, time, line and content of each row without an id.
	keys extsort.Sorter
	// keyless counts the rows without a key, of which the first is in firstKeyless.
	keyless, firstKeyless int
	err                   error
}

type lackingField struct {
	attributes []plan.Attribute
	// report is called for the first row that clears the field.
	report func(*tabular.Row)
}

// deferClearing returns false if every row clears a field that has no column. Otherwise the rows decide.
func (c *catalogCheck) deferClearing(field int, report func(*tabular.Row)) bool {
	reading := slices.DeleteFunc(slices.Clone(c.attributes), func(a plan.Attribute) bool { return a.Index != field })
	if len(reading) == 0 { // only a whole record needs the field
		reading = slices.DeleteFunc(slices.Clone(c.attributes), func(a plan.Attribute) bool { return !a.Delisting })
	}
	if len(reading) == 0 || slices.ContainsFunc(reading, func(a plan.Attribute) bool { return a.Where == "" }) {
		return false
	}
	c.lacking = append(c.lacking, lackingField{reading, report})
	return true
}

func (c *catalogCheck) checkClearing(r *tabular.Row, row plan.Row) {
	c.lacking = slices.DeleteFunc(c.lacking, func(f lackingField) bool {
		clears := slices.ContainsFunc(f.attributes, func(a plan.Attribute) bool { return a.Replaces(row) })
		if clears {
			f.report(r)
		}
		return clears
	})
}

func (c *catalogCheck) addKey(row plan.Row, at int64, line int, content int64) {
	if c.items == nil || c.err != nil {
		return
	}
	key := plan.ItemKey(c.items, row)
	if key == "" {
		c.keyless++
		c.firstKeyless = cmp.Or(c.firstKeyless, line)
		return
	}
	c.err = c.keys.Add(extsort.Record{}.Text(key).Int(at).Int(int64(line)).Int(content))
}

// countReplaced counts the rows that a later one with the same key and time replaces with other values.
func (c *catalogCheck) countReplaced(warn func(string)) (replaced int, _ error) {
	type keyedRow struct {
		key               string
		at, line, content int64
	}
	var previous keyedRow
	var example string
	for data, err := range c.keys.All() {
		if err != nil {
			return 0, err
		}
		r := extsort.Record(data)
		row := keyedRow{r.NextText(), r.NextInt(), r.NextInt(), r.NextInt()}
		if row.key == previous.key && row.at == previous.at && row.content != previous.content {
			replaced++
			if replaced == 1 {
				example = fmt.Sprintf("%q in lines %d and %d", excerpt.Of(row.key), previous.line, row.line)
			}
		}
		previous = row
	}
	if c.keyless > 0 {
		warn(fmt.Sprintf("rows without a key describe no %s: %d, the first in line %d", c.items.Role, c.keyless,
			c.firstKeyless))
	}
	if replaced > 0 {
		warn(fmt.Sprintf("repeated keys, such as %s: only the last row of each %s counts (%d replaced); if the "+
			"rows are variants, choose the column that tells them apart with --map", example, c.items.Role, replaced))
	}
	return replaced, c.err
}
