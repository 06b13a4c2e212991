// Package tabular reads CSV, TSV and JSON Lines as spreadsheets, banks and databases save them.
//
// Invariant: a value with two plausible readings is settled by an option or by the rest of its column, or it is an
// error that names the command-line flag for that option.
package tabular

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"strings"
	"time"

	"github.com/granary-dev/granary/internal/excerpt"
)

// Options override what is otherwise detected.
type Options struct {
	// Map assigns columns to fields. "A+B" joins columns, and "" leaves the field out.
	Map map[string]string
	// Set assigns constant values to fields.
	Set map[string]string
	// Columns names the columns of a file without a header.
	Columns []string
	// Null replaces the default spellings of a missing value.
	Null []string
	// Delimiter separates cells.
	Delimiter string
	// Encoding is a WHATWG label such as windows-1252.
	Encoding string
	// Decimal is "point" or "comma".
	Decimal string
	// DateOrder is "dmy", "mdy" or "ymd".
	DateOrder string
	// TimeUnit of numeric times is "s", "ms", "us", "ns" or "excel".
	TimeUnit string
	// Location applies to times without an offset. The default is UTC.
	Location *time.Location
	// Progress is called now and then with the line reached. A file may be read more than once.
	Progress func(line int)
}

// Table is a file whose columns are matched to fields.
type Table struct {
	// Header has the names of all columns in the file.
	Header []string
	// Columns has one entry for each field, in order.
	Columns []*Column

	ctx        context.Context
	in         io.ReaderAt
	options    Options
	delimiter  string // empty for JSON Lines
	headerLine int
	zones      map[string]*time.Location
}

// Open detects the format and the header of a file. The context also ends later reads.
func Open(ctx context.Context, in io.ReaderAt, fields []Field, o Options) (*Table, error) {
	if o.Location == nil {
		o.Location = time.UTC
	}
	t := &Table{ctx: ctx, in: in, options: o, zones: map[string]*time.Location{}}
	fields, err := configure(fields, o)
	if err != nil {
		return nil, err
	}
	switch head, err := t.head(); {
	case err != nil:
		return nil, err
	case firstLine(head) == "":
		return nil, errors.New("the file is empty")
	case strings.Contains(firstLine(head), "\x00"):
		return nil, errors.New("the file is not text; save it as CSV or JSON Lines")
	case jsonArray.MatchString(firstLine(head)):
		return nil, errors.New("the file is a JSON array; convert it to JSON Lines with: jq -c '.[]'")
	case jsonObject.MatchString(firstLine(head)):
		if err := t.collectKeys(); err != nil {
			return nil, err
		}
	default:
		t.findHeader(head, fields)
	}
	return t, t.bind(fields)
}

// Rows yields the data rows, each valid until the next. An error ends the file; see [Row.Err] for a bad row.
func (t *Table) Rows() iter.Seq2[*Row, error] {
	return func(yield func(*Row, error) bool) {
		read := t.delimitedRows
		if t.delimiter == "" {
			read = t.jsonRows
		}
		lines, err := t.lines()
		if err == nil {
			err = read(lines, func(r *Row) bool { return yield(r, nil) })
		}
		if err != nil {
			yield(nil, err)
		}
	}
}

// values yields what a column holds, to infer its format. Errors are left to the main pass over the file.
func (t *Table) values(c *Column) iter.Seq[string] {
	return func(yield func(string) bool) {
		for r, err := range t.Rows() {
			if err == nil && r.Err == nil && !r.Missing(c) && !yield(r.cell(c)) {
				return
			}
		}
	}
}

// RowError describes a bad row.
type RowError struct {
	Line    int    `json:"line"`
	Column  string `json:"column,omitempty"`
	Problem string `json:"problem"`
	// NeedsOption means that the file needs an option, so skipping the row is no remedy.
	NeedsOption bool `json:"-"`
}

func (e *RowError) Error() string {
	if e.Column == "" {
		return fmt.Sprintf("line %d: %s", e.Line, e.Problem)
	}
	return fmt.Sprintf("line %d, column %s: %s", e.Line, excerpt.Of(e.Column), e.Problem)
}
