package export

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"time"

	"github.com/parquet-go/parquet-go"

	"github.com/granary-dev/granary/persistence/archive"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

// readBytes is the size of a request to a store. A reader buffers that much for each column.
const readBytes = 256 << 10

// storedFile is a file of an earlier export.
type storedFile struct {
	*parquet.File
	name string
}

func openStored(ctx context.Context, store archive.Store, o archive.Object) (*storedFile, error) {
	f, err := parquet.OpenFile(objectReader{ctx, store, o.Name}, o.Size, parquet.SkipPageIndex(true),
		parquet.SkipMagicBytes(true), parquet.ReadBufferSize(readBytes))
	if err != nil {
		return nil, fmt.Errorf("cannot read %s in %v: %w", o.Name, store, err)
	}
	return &storedFile{f, o.Name}, nil
}

func (f *storedFile) columnNames() (names []string) {
	for _, field := range f.Schema().Fields() {
		names = append(names, field.Name())
	}
	return names
}

// encodingOf returns nil if the file lacks a column, or if no export writes its type.
func (f *storedFile) encodingOf(name string) *encoding {
	leaf, found := f.Schema().Lookup(name)
	for _, e := range append(slices.Clip(encodings), nanos) {
		if found && leaf.MaxRepetitionLevel == 0 && e.is(leaf.Node) {
			return e
		}
	}
	return nil
}

// values counts the values of a column that are not NULL.
func (f *storedFile) values(name string) (n int64) {
	leaf, found := f.Schema().Lookup(name)
	if !found {
		return 0
	}
	for _, group := range f.Metadata().RowGroups {
		chunk := &group.Columns[leaf.ColumnIndex].MetaData
		n += chunk.NumValues - chunk.Statistics.NullCount
	}
	return n
}

// each visits the rows, with only some columns.
func (f *storedFile) each(names []string, visit func(*sqlv1.Row) error) error {
	if f.NumRows() == 0 {
		return nil
	}
	chunks := parquet.MultiRowGroup(f.RowGroups()...).ColumnChunks()
	var readers []*columnReader
	for _, name := range names {
		leaf, _ := f.Schema().Lookup(name)
		r := &columnReader{encoding: f.encodingOf(name)}
		if r.encoding == nil {
			return fmt.Errorf("%s has no column %q of a type that exports write", f.name, name)
		}
		r.values = parquet.NewColumnChunkValueReader(chunks[leaf.ColumnIndex])
		defer r.values.Close()
		readers = append(readers, r)
	}
	for range f.NumRows() {
		row := &sqlv1.Row{Values: make([]*sqlv1.Value, len(readers))}
		for i, r := range readers {
			v, err := r.next()
			if err != nil {
				return fmt.Errorf("cannot read %s: %w", f.name, err)
			}
			row.Values[i] = v
		}
		err := visit(row)
		if err != nil {
			return err
		}
	}
	return nil
}

type columnReader struct {
	encoding *encoding
	values   parquet.ColumnChunkValueReader
	buffer   [1]parquet.Value
}

func (r *columnReader) next() (*sqlv1.Value, error) {
	n, err := r.values.ReadValues(r.buffer[:])
	if n == 0 {
		return nil, cmp.Or(err, io.ErrNoProgress)
	}
	return r.encoding.decode(r.buffer[0]), nil
}

// decode reverses [column.encode].
func (e *encoding) decode(v parquet.Value) *sqlv1.Value {
	const layout = time.DateTime + ".999999999"
	switch {
	case v.IsNull():
		return &sqlv1.Value{}
	case e == micros:
		return textValue(time.UnixMicro(v.Int64()).UTC().Format(layout))
	case e == nanos:
		return textValue(time.Unix(0, v.Int64()).UTC().Format(layout))
	case e.logical == sqlv1.ColumnType_COLUMN_TYPE_UNSIGNED && v.Int64() < 0:
		return textValue(strconv.FormatUint(v.Uint64(), 10))
	case e.logical == sqlv1.ColumnType_COLUMN_TYPE_BLOB:
		return &sqlv1.Value{Kind: &sqlv1.Value_Blob{Blob: bytes.Clone(v.ByteArray())}}
	case v.Kind() == parquet.ByteArray:
		return textValue(string(v.ByteArray()))
	case v.Kind() == parquet.Double:
		return &sqlv1.Value{Kind: &sqlv1.Value_Real{Real: v.Double()}}
	}
	return &sqlv1.Value{Kind: &sqlv1.Value_Integer{Integer: v.Int64()}} // also a boolean
}

func textValue(s string) *sqlv1.Value { return &sqlv1.Value{Kind: &sqlv1.Value_Text{Text: s}} }

type objectReader struct {
	ctx   context.Context
	store archive.Store
	name  string
}

func (r objectReader) ReadAt(p []byte, offset int64) (int, error) {
	body, err := r.store.Get(r.ctx, r.name, offset, int64(len(p)))
	if err != nil {
		return 0, err
	}
	defer body.Close()
	return io.ReadFull(body, p)
}
