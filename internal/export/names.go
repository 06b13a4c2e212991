package export

import (
	"cmp"
	"fmt"
	"strings"

	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

// UniqueNames returns the names of columns, with a suffix on each repetition: key, key_2. Like SQL, it ignores case.
func UniqueNames(columns []*sqlv1.Column) []string {
	names, owners := make([]string, len(columns)), map[string]int{}
	claim := func(i int) bool {
		name := strings.ToLower(names[i])
		if _, taken := owners[name]; !taken {
			owners[name] = i
		}
		return owners[name] == i
	}
	for i, c := range columns { // first, so that no suffixed name displaces a given one
		names[i] = cmp.Or(c.GetName(), "column")
		claim(i)
	}
	for i, name := range names {
		for n := 2; !claim(i); n++ {
			names[i] = fmt.Sprintf("%s_%d", name, n)
		}
	}
	return names
}

// TypeName returns a type as users write it, such as "integer".
func TypeName(t sqlv1.ColumnType) string {
	if t == sqlv1.ColumnType_COLUMN_TYPE_UNSPECIFIED {
		return "any"
	}
	return strings.ToLower(strings.TrimPrefix(t.String(), "COLUMN_TYPE_"))
}

// ParseType is the inverse of [TypeName] for the types that a file can hold.
func ParseType(name string) (sqlv1.ColumnType, error) {
	for _, e := range encodings {
		if strings.EqualFold(name, TypeName(e.logical)) {
			return e.logical, nil
		}
	}
	return 0, fmt.Errorf("unknown type %q: want integer, unsigned, real, boolean, text, timestamp, json or blob", name)
}
