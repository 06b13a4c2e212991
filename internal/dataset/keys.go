package dataset

import (
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"

	"github.com/granary-dev/granary/internal/dataset/tabular"
)

// notOneKey matches a line with other delimiters than a comma, or with a comment.
var notOneKey = regexp.MustCompile(`[;|]|(^| )#`)

// ReadKeys reads up to limit keys of an entity or field from a column of a file. Without a column, the file has one key
// on each line and no header. A key that is misread would match no event, so anything else is refused.
func ReadKeys(ctx context.Context, in io.ReaderAt, name, column string, limit int) (keys []string, _ error) {
	const field = "listed key"
	o := tabular.Options{Null: []string{""}} // NA is also a country
	if column == "" {
		o.Columns, o.Delimiter = []string{field}, ","
	} else {
		o.Map = map[string]string{field: column}
	}
	t, err := tabular.Open(ctx, in, []tabular.Field{{Name: field, Optional: true}}, o)
	if err != nil {
		return nil, err
	}
	c, headers := t.Columns[0], []string{tabular.Normalize(name), tabular.Normalize(name) + "id", "id", "key"}
	if !c.Present() {
		return nil, errors.New("the file has the columns " + tabular.List(t.Header))
	}
	for r, err := range t.Rows() {
		if err != nil {
			return nil, err
		} else if r.Err == nil && r.Missing(c) {
			continue
		}
		key := r.ID(c, maxKeyBytes)
		switch {
		case column == "" && len(r.Cells) > 1 && r.Err != nil, column == "" && notOneKey.MatchString(key):
			return nil, fmt.Errorf("line %d has several values or a comment", r.Line)
		case column == "" && keys == nil && slices.Contains(headers, tabular.Normalize(key)):
			return nil, fmt.Errorf("line %d looks like a header", r.Line)
		case r.Err != nil:
			return nil, r.Err
		case len(keys) == limit:
			return nil, fmt.Errorf("the file has more than %d keys", limit)
		}
		keys = append(keys, key)
	}
	return keys, nil
}
