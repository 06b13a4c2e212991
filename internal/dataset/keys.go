package dataset

import (
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"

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
	var totals totalFinder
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
		case totals.isTotal(r, key):
			return nil, totalRowError(r.Line)
		case len(keys) == limit:
			return nil, fmt.Errorf("the file has more than %d keys", limit)
		}
		keys = append(keys, key)
	}
	if totals.suspect > 0 {
		return nil, totalRowError(totals.suspect)
	}
	return keys, nil
}

// ErrTotalRow is the error for a list of keys that has a total row.
var ErrTotalRow = errors.New("looks like a total row")

func totalRowError(line int) error { return fmt.Errorf("line %d %w", line, ErrTotalRow) }

// totalFinder recognizes the total rows of a list. A label alone does not suffice, because a shop can be named Total.
type totalFinder struct {
	// sums has the sum of each column so far, and rows the number of rows.
	sums []float64
	rows int
	// suspect is the line of the latest row if that has only a total's label and numbers.
	suspect int
}

func (f *totalFinder) isTotal(r *tabular.Row, key string) bool {
	f.sums = append(f.sums, make([]float64, max(0, len(r.Cells)-len(f.sums)))...)
	addsUp, texts := key == strconv.Itoa(f.rows), 0
	for i, cell := range r.Cells {
		n, isNumber := tabular.NumberOf(cell)
		if !isNumber && cell != "" {
			texts++
		}
		addsUp = addsUp || n != 0 && f.rows > 1 && isSum(n, f.sums[i])
		f.sums[i] += n
	}
	f.rows++
	f.suspect = 0
	if texts == 1 && tabular.IsTotalLabel(key) {
		f.suspect = r.Line
	}
	return addsUp && r.HasTotalLabel()
}
