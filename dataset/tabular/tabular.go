// Package tabular reads CSV, JSON, RSS, Excel and Parquet files as spreadsheets, banks, shops and databases save them.
//
// Invariant: a value with two plausible readings is settled by an option or by the rest of its column, or it is an
// error that names the command-line flag for that option.
package tabular

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"time"

	"github.com/granary-dev/granary/internal/excerpt"
)

// Options override what is otherwise detected.
type Options struct {
	// Map assigns columns to fields. "A+B" joins columns, and "" leaves the field out.
	Map map[string]string
	// Set assigns constant values to fields.
	Set map[string]string
	// Ignore lists columns that no field or check may use.
	Ignore []string
	// Where has the conditions of [Table.Where].
	Where []string
	// Sheet selects a sheet of a workbook, and Member a file in a ZIP archive or an array in a JSON object.
	Sheet, Member string
	// Columns names the columns of a file without a header.
	Columns []string
	// Plain reads a list with the one column of Columns: each line of a text, or each value of a JSON array, is a cell.
	Plain bool
	// Catalog says that the rows describe products, so the file may be a [Feed].
	Catalog bool
	// Null replaces the default spellings of a missing value.
	Null []string
	// Delimiter separates cells. It may be [Spaces].
	Delimiter string
	// Escape precedes a quote in a quoted cell: "quote", or also "backslash".
	Escape string
	// Encoding is a WHATWG label such as windows-1252.
	Encoding string
	// Decimal is "point" or "comma".
	Decimal string
	// DateOrder is "dmy", "mdy" or "ymd".
	DateOrder string
	// TimeUnit of numeric times is "s", "ms", "us", "ns", "days" (since 1970), "excel" or "yymmdd".
	TimeUnit string
	// Location applies to times whose row has no zone. The default is the zone in the header, or UTC.
	Location *time.Location
	// Depth is the number of levels of nested JSON objects whose members are all columns. The default is 4.
	Depth int
	// Progress is called now and then with the line reached. A file may be read more than once.
	Progress func(line int)
}

// Table is a file whose columns are matched to fields.
type Table struct {
	// Header has the names of all columns in the file.
	Header []string
	// Columns has one entry for each field, in order.
	Columns []*Column
	// Kept has the columns of [Table.Keep].
	Kept []*Column
	// Where selects the rows that the user wants. [Table.Rows] does not apply it.
	Where Filter
	// Part names the sheet, file or array that is read, and OtherParts those that are not.
	Part       string
	OtherParts []string
	// List names the JSON array that has the rows. If the outer objects are the rows, Lists names their arrays.
	List  string
	Lists []string
	// Lines says that the cells are the unparsed lines of Options.Plain.
	Lines bool
	// Unterminated says, once the rows have been read, that delimited text ends without a line break.
	Unterminated bool
	// Feed is nil for other files.
	Feed *Feed

	ctx     context.Context
	options Options
	fields  []Field
	// read makes one pass over the rows.
	read       func(yield func(*Row) bool) error
	delimiter  string // empty for other formats than delimited text
	alignment  alignment
	headerLine int
	isJSON     bool
	isXML      bool
	keptByName map[string]*Column
	feed       *feedReader
	// computed counts the last columns of Header, which are added to a feed.
	computed int
	// paths has the path of each column of a JSON or Parquet file.
	paths [][]string
	// leaves has the leaf of each column of a Parquet file. For a list that is one column, it is the first.
	leaves []*parquetLeaf
	// hashed has the spare columns before [Table.Keep] merges the leaves of each Parquet list.
	hashed []*Column
	// usable is Header with the names of Options.Ignore left empty.
	usable []string
	names  nameIndex // of usable
	zones  map[string]*time.Location
	// from1904 is set for a workbook that counts its days from that year.
	from1904 bool
	// totalRows is nil until a row may be a total.
	totalRows map[int]total
}

// Open detects the format and the header of a file. The context also ends later reads.
func Open(ctx context.Context, in io.ReaderAt, fields []Field, o Options) (*Table, error) {
	fields, err := configure(fields, o)
	if err != nil {
		return nil, err
	}
	t, err := Table{ctx: ctx, options: o, fields: fields, zones: map[string]*time.Location{}}.openFile(in)
	switch {
	case err != nil:
		return nil, err
	case t.options.Sheet != "":
		return nil, errors.New("the file is not an Excel workbook; remove --sheet")
	case t.options.Member != "":
		return nil, errors.New("the file is neither a ZIP archive nor a JSON object with arrays; remove --member")
	}
	t.Where, err = t.NewFilter("--where", o.Where)
	return t, cmp.Or(t.checkHeader(), err)
}

// Rows yields the data rows, each valid until the next. An error ends the file; see [Row.Err] for a bad row.
func (t *Table) Rows() iter.Seq2[*Row, error] {
	return func(yield func(*Row, error) bool) {
		var stopped error
		rows, more := 0, true
		err := t.read(func(r *Row) bool {
			if rows++; rows%progressRows == 0 {
				stopped = t.ctx.Err()
				t.progress(r.Line)
			}
			more = stopped != nil || yield(r, nil)
			return stopped == nil && more
		})
		if err = cmp.Or(stopped, err); err != nil && more {
			yield(nil, err)
		}
	}
}

const progressRows = 16384

func (t *Table) progress(line int) {
	if t.options.Progress != nil {
		t.options.Progress(line)
	}
}

// FirstValue returns the first value of a column that is not missing, or "".
func (t *Table) FirstValue(c *Column) string {
	for text := range t.values(c) {
		return text
	}
	return ""
}

// anyValue reports whether a column has a matching value.
func (t *Table) anyValue(c *Column, matches func(string) bool) bool {
	for text := range t.values(c) {
		if matches(text) {
			return true
		}
	}
	return false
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
