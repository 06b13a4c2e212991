package export

import (
	"fmt"
	"strings"

	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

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
