// Package rows reads named columns from a file in any format that `granary import` reads.
//
// Deprecated: Use the Open functions of the packages transactions and ratings.
package rows

import (
	"context"
	"fmt"
	"io"
	"iter"
	"os"
	"strconv"

	"github.com/granary-dev/granary/internal/dataset/tabular"
)

// File is an open file.
type File struct {
	name    string
	columns []string
	spool   *os.File
	table   *tabular.Table
	next    func() (*tabular.Row, error, bool)
	stop    func()
	line    int
}

// Open opens a file that has the columns.
func Open(path string, columns []string) (*File, error) {
	in, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer in.Close()
	return Read(path, in, columns)
}

// Read is like [Open]. The name is for error messages.
func Read(name string, in io.Reader, columns []string) (f *File, err error) {
	var fields []tabular.Field
	for _, column := range columns {
		fields = append(fields, tabular.Field{Name: column})
	}
	f = &File{name: name, columns: columns}
	if f.spool, err = tabular.Spool(in); err != nil {
		return nil, err
	}
	if f.table, err = tabular.Open(context.Background(), f.spool, fields, tabular.Options{}); err != nil {
		f.spool.Close()
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	f.next, f.stop = iter.Pull2(f.table.Rows())
	return f, nil
}

// Close closes the file. It does not close what was given to [Read].
func (f *File) Close() error {
	f.stop()
	return f.spool.Close()
}

// Next returns the next row, or [io.EOF].
func (f *File) Next() (Row, error) {
	r, err, ok := f.next()
	if !ok {
		return Row{}, io.EOF
	}
	if err == nil && r.Err != nil {
		err = r.Err
	}
	if err != nil {
		return Row{}, fmt.Errorf("%s: %w", f.name, err)
	}
	f.line = r.Line
	row := Row{columns: f.columns}
	for _, c := range f.table.Columns {
		row.Fields = append(row.Fields, r.Text(c))
	}
	return row, nil
}

// Wrong says what is wrong with the latest row, and where it is.
func (f *File) Wrong(err error) error { return fmt.Errorf("%s: line %d: %w", f.name, f.line, err) }

// Row is one line. It remembers the first number that was none.
type Row struct {
	// Fields in the order of the columns.
	Fields  []string
	columns []string
	err     error
}

// Number is the field as a whole number of so many bits; 0 if it is none, which Err then tells.
func (r *Row) Number(column, bits int) uint64 {
	n, err := strconv.ParseUint(r.Fields[column], 10, bits)
	if err != nil && r.err == nil {
		r.err = fmt.Errorf("%s: %w", r.columns[column], err)
	}
	return n
}

// Err tells which number was none.
func (r *Row) Err() error { return r.err }
