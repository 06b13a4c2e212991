package tabular

import "strings"

// Find returns the column that a field would get, or nil if it would get none or several.
func (t *Table) Find(f Field) *Column {
	f.inJSON = t.isJSON
	found, join := f.find(t.names)
	if len(found) == 0 || len(found) > 1 && !join {
		return nil
	}
	var names []string
	for _, i := range found {
		names = append(names, t.Header[i])
	}
	return &Column{Name: strings.Join(names, "+"), indexes: found}
}

// Named is like [Table.Find], for a column's name in Options.Map.
func (t *Table) Named(name string) *Column { return t.Find(Field{Explicit: true, mapped: name}) }
