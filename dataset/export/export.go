// Package export writes SQL results as Parquet.
//
// A SQLite column may hold a different type in every row, and a Parquet column has one type. Rows are therefore spooled
// to disk, and each column gets a type that holds all of its values exactly, except that timestamps are
// microseconds by default, and that integers are rounded in a column that also has reals.
package export

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/klauspost/compress/s2"
	"github.com/parquet-go/parquet-go"

	"github.com/granary-dev/granary/internal/extsort"
	"github.com/granary-dev/granary/internal/sqlvalue"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

// The writer holds one row group in memory. A group ends at the first of these limits.
const (
	groupRows  = 128 << 10
	groupBytes = 32 << 20
)

// batchRows are passed to the Parquet library at once, because each call has a cost for every column.
// A large row ends its batch, so that pages stay small.
const batchRows, largeRowBytes = 64, 16 << 10

const progressRows = 16 << 10

// Spool collects the rows of one result.
type Spool struct {
	columns []*column
	file    *os.File
	buffer  *s2.Writer
	rows    int64
	// encoded is reused for each row. In the file, a row follows its size as a varint.
	encoded []byte
}

// NewSpool returns an empty spool. The columns named in types must have that type. Timestamps are truncated to
// microseconds, the finest unit that Spark reads, unless nanoseconds is set.
func NewSpool(columns []*sqlv1.Column, types map[string]sqlv1.ColumnType, nanoseconds bool) (*Spool, error) {
	names := sqlvalue.UniqueNames(columns)
	for name := range types {
		if !slices.Contains(names, name) {
			return nil, fmt.Errorf("the result has no column %q; it has %s", name, strings.Join(names, ", "))
		}
	}
	var typed []*column
	for i, name := range names {
		typed = append(typed, newColumn(name, columns[i].GetType(), types[name], nanoseconds))
	}
	return newSpool(typed)
}

func newSpool(columns []*column) (*Spool, error) {
	file, err := extsort.TempFile()
	if err != nil {
		return nil, err
	}
	return &Spool{columns: columns, file: file, buffer: s2.NewWriter(file, s2.WriterConcurrency(1))}, nil
}

// Add appends a row with one value per column. It fails as soon as no type holds all values of a column.
func (s *Spool) Add(row *sqlv1.Row) error {
	s.rows++
	for i, c := range s.columns {
		if err := c.observe(row.Values[i]); err != nil {
			return fmt.Errorf("column %q, row %d: %w", c.name, s.rows, err)
		}
	}
	size := row.SizeVT()
	header := binary.AppendUvarint(s.encoded[:0], uint64(size))
	s.encoded = slices.Grow(header, size)[:len(header)+size]
	_, err := row.MarshalToSizedBufferVT(s.encoded)
	if err == nil {
		_, err = s.buffer.Write(s.encoded)
	}
	return err
}

// Rows returns the number of rows added.
func (s *Spool) Rows() int64 { return s.rows }

// Columns returns the names and types that the file will have.
func (s *Spool) Columns() (all []*sqlv1.Column) {
	for _, c := range s.columns {
		all = append(all, &sqlv1.Column{Name: c.name, Type: c.encoding().logical})
	}
	return all
}

// Truncated returns how many timestamps lose digits, by column name.
func (s *Spool) Truncated() map[string]int64 {
	counts := map[string]int64{}
	for _, c := range s.columns {
		if c.truncated > 0 {
			counts[c.name] = c.truncated
		}
	}
	return counts
}

// Rounded returns how many integers lose digits, by column name.
func (s *Spool) Rounded() map[string]int64 {
	counts := map[string]int64{}
	for _, c := range s.columns {
		if c.encoding() == rounded {
			counts[c.name] = c.inexact
		}
	}
	return counts
}

// WriteParquet writes all rows, and reports how many are done from time to time.
func (s *Spool) WriteParquet(ctx context.Context, out io.Writer, progress func(rows int64)) error {
	w := newWriter(out, s.columns)
	err := s.each(ctx, progress, w.add)
	if err != nil {
		return err
	}
	return w.Close()
}

// each visits the rows in order.
func (s *Spool) each(ctx context.Context, progress func(rows int64), visit func(*sqlv1.Row) error) error {
	if err := s.buffer.Flush(); err != nil {
		return err
	}
	if _, err := s.file.Seek(0, io.SeekStart); err != nil {
		return err
	}
	in := s2.NewReader(s.file)
	for n := range s.rows {
		if n%progressRows == 0 {
			progress(n)
		}
		row, err := s.read(in)
		err = cmp.Or(ctx.Err(), err)
		if err == nil {
			err = visit(row)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (s *Spool) read(in *s2.Reader) (*sqlv1.Row, error) {
	size, err := binary.ReadUvarint(in)
	if err != nil {
		return nil, err
	}
	s.encoded = slices.Grow(s.encoded[:0], int(size))[:size]
	_, err = io.ReadFull(in, s.encoded)
	if err != nil {
		return nil, err
	}
	return sqlvalue.DecodeRow(s.encoded)
}

// writer writes one Parquet file.
type writer struct {
	*parquet.Writer
	columns []*column
	// batch has the rows that the library has yet to get. They refer to the texts of the added rows.
	batch    []parquet.Row
	values   []parquet.Value
	buffered int
}

func newWriter(out io.Writer, columns []*column) *writer {
	// More readers support version 1 pages and plain strings than the library's defaults.
	w := parquet.NewWriter(out, schemaOf(columns), parquet.Compression(&parquet.Zstd), parquet.DataPageVersion(1),
		parquet.MaxRowsPerRowGroup(groupRows), parquet.DefaultEncodingFor(parquet.ByteArray, &parquet.Plain))
	return &writer{Writer: w, columns: columns, values: make([]parquet.Value, batchRows*len(columns))}
}

// add keeps the row's values, which must not change afterwards.
func (w *writer) add(row *sqlv1.Row) error {
	values := w.values[len(w.batch)*len(w.columns):][:len(w.columns)]
	for i, c := range w.columns {
		values[i] = c.encode(row.Values[i], i)
	}
	w.batch = append(w.batch, values)
	size := row.SizeVT()
	w.buffered += size
	if len(w.batch) < batchRows && size < largeRowBytes && w.buffered < groupBytes {
		return nil
	}
	err := w.writeBatch()
	if err != nil || w.buffered < groupBytes {
		return err
	}
	w.buffered = 0
	return w.Flush()
}

func (w *writer) writeBatch() error {
	_, err := w.WriteRows(w.batch)
	w.batch = w.batch[:0]
	return err
}

// Close completes the file.
func (w *writer) Close() error {
	err := w.writeBatch()
	if err != nil {
		return err
	}
	return w.Writer.Close()
}

// Close discards the rows.
func (s *Spool) Close() error { return s.file.Close() }

const schemaName = "granary"

func schemaOf(columns []*column) *parquet.Schema {
	root := orderedGroup{Group: parquet.Group{}}
	for _, c := range columns {
		node := parquet.Optional(c.encoding().node)
		root.Group[c.name] = node
		root.fields = append(root.fields, parquet.Group{c.name: node}.Fields()...)
	}
	return parquet.NewSchema(schemaName, root)
}

// orderedGroup keeps the order of its fields, which [parquet.Group] sorts by name.
type orderedGroup struct {
	parquet.Group
	fields []parquet.Field
}

func (g orderedGroup) Fields() []parquet.Field { return g.fields }
