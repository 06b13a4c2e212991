package dataset

import (
	"slices"

	"github.com/granary-dev/granary/dataset/tabular"
)

// UsualNames returns the normalized names of the columns that hold a field of a transaction, such as "amount".
func UsualNames(field string) []string {
	i := slices.IndexFunc(transactionFields, func(f tabular.Field) bool { return f.Name == field })
	return append([]string{field}, transactionFields[i].Aliases...)
}

// Column returns the column that a field or label gets without --map, or nil if it gets none or several.
func (s *AppSchema) Column(t *tabular.Table, field string) *tabular.Column {
	if slices.Contains(s.Labels, field) {
		return t.Find(s.labelField(field))
	}
	fields, _ := s.fields() // only a factor can be invalid
	return t.Find(s.wanted(fields[slices.IndexFunc(fields, func(f *appField) bool { return f.Name == field })]))
}
