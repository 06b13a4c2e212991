package tabular

import (
	"slices"
	"strings"
)

// pathName is the name of the column with a nested member.
func pathName(path []string) string { return strings.Join(path, ".") }

// findPaths prefers a column with the exact name of any path to one with a similar name.
func (x nameIndex) findPaths(paths ...[]string) []int {
	for _, path := range paths {
		if found := x[0][pathName(path)]; len(found) > 0 {
			return found
		}
	}
	for _, path := range paths {
		if found := x.find(pathName(path)); len(found) > 0 {
			return found
		}
	}
	return nil
}

// IsJSON reports whether the rows are JSON objects.
func (t *Table) IsJSON() bool { return t.isJSON }

// Path returns the members and indexes that lead to a column of a JSON or Parquet file. It returns nil for other
// formats, for joined columns, and for a leaf of a list in Parquet.
func (t *Table) Path(c *Column) []string {
	if c.list != nil {
		return c.list.path
	}
	if t.paths == nil || len(c.indexes) != 1 {
		return nil
	}
	return t.paths[c.indexes[0]]
}

// AtPath returns the column with a nested member, or nil. Except in JSON, card_number also stands for card.number.
func (t *Table) AtPath(path []string) *Column {
	found := t.names.findPaths(path)
	if len(found) != 1 || t.isJSON && !slices.Equal(t.paths[found[0]], path) {
		return nil
	}
	return t.column(found[0])
}

// IgnoredPaths returns the paths of the columns in Options.Ignore.
func (t *Table) IgnoredPaths() (paths [][]string) {
	for i, path := range t.paths {
		if t.usable[i] != t.Header[i] && path != nil {
			paths = append(paths, path)
		}
	}
	return paths
}

// wantedNames returns the names of the nested members that the fields read, and of their parents.
func (t *Table) wantedNames() map[string]bool {
	wanted := map[string]bool{}
	for _, f := range t.fields {
		for _, path := range append(slices.Clip(f.Paths), strings.Split(f.mapped, ".")) {
			for i := range path {
				wanted[pathName(path[:i+1])] = true
			}
		}
	}
	return wanted
}

// fieldsForJSON returns the fields as they match the members of JSON objects.
func (t *Table) fieldsForJSON() []Field {
	fields := slices.Clone(t.fields)
	for i := range fields {
		fields[i].inJSON = true
	}
	return fields
}

// EnvelopeRow returns the name of the member with the changed row if the names are those of a Debezium change record,
// and otherwise "".
func EnvelopeRow(names []string) string {
	for _, prefix := range []string{"", "payload."} {
		isInSource := func(name string) bool { return strings.HasPrefix(name, prefix+"source.") }
		if slices.Contains(names, prefix+"after") && slices.Contains(names, prefix+"op") &&
			slices.ContainsFunc(names, isInSource) {
			return prefix + "after"
		}
	}
	return ""
}
