package tabular

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"unicode/utf8"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"
)

// parquetFile gives the library a footer without codecs, and each page after decompressing it; see [pageStream].
type parquetFile struct {
	in     io.ReaderAt
	footer *format.FileMetaData
	plain  *parquet.File
	leaves []*parquetLeaf
	lists  []*parquetList
}

func (t Table) openParquet(in io.ReaderAt, size, stored int64) (*Table, error) {
	file := &parquetFile{in: in}
	err := catchPanic(func() (err error) {
		file.footer, err = checkParquet(t.ctx, in, size, stored)
		if err != nil {
			return err
		}
		file.plain, err = openPlain(file.footer)
		if err != nil {
			return unreadable(0, err)
		}
		file.readSchema(&t)
		return nil
	})
	if err != nil {
		return nil, err
	}
	t.read = func(yield func(*Row) bool) error {
		r, more := t.newTypedRow(), true
		r.values = make([][]parquet.Value, len(file.leaves))
		for i := range file.footer.RowGroups {
			if err := file.readGroup(i, r, func() bool { more = yield(r); return more }); err != nil || !more {
				return err
			}
		}
		return nil
	}
	return t.bind()
}

// catchPanic reports the library's panics on corrupt files as errors.
func catchPanic(call func() error) (err error) {
	defer func() {
		if cause := recover(); cause != nil {
			err = unreadable(0, fmt.Errorf("corrupt Parquet data: %v", cause))
		}
	}()
	return call()
}

// openPlain opens a file that has only a footer. Its column chunks start at 0 and are not compressed.
func openPlain(footer *format.FileMetaData) (*parquet.File, error) {
	plain := format.FileMetaData{Schema: footer.Schema}
	for _, group := range footer.RowGroups {
		chunk := format.ColumnChunk{MetaData: format.ColumnMetaData{TotalCompressedSize: math.MaxInt64}}
		plain.RowGroups = append(plain.RowGroups,
			format.RowGroup{NumRows: group.NumRows, Columns: slices.Repeat([]format.ColumnChunk{chunk}, len(group.Columns))})
	}
	encoded, err := thrift.Marshal(new(thrift.CompactProtocol), &plain)
	if err != nil {
		return nil, err
	}
	data := append(binary.LittleEndian.AppendUint32(encoded, uint32(len(encoded))), "PAR1"...)
	return parquet.OpenFile(bytes.NewReader(data), int64(len(data)),
		parquet.SkipMagicBytes(true), parquet.SkipPageIndex(true), parquet.SkipBloomFilters(true))
}

type plainChunk struct {
	*parquet.FileColumnChunk
	pages pageCursor
}

func (c plainChunk) Pages() parquet.Pages { return c.PagesFrom(&pageStream{pages: c.pages}) }

func (f *parquetFile) chunk(group, leaf int) parquet.ColumnChunk {
	chunk := f.plain.RowGroups()[group].ColumnChunks()[leaf].(*parquet.FileColumnChunk)
	return plainChunk{chunk, pagesOf(f.in, &f.footer.RowGroups[group].Columns[leaf].MetaData)}
}

type plainGroup struct {
	parquet.RowGroup
	chunks []parquet.ColumnChunk
}

func (g plainGroup) ColumnChunks() []parquet.ColumnChunk { return g.chunks }

// readGroup fills r with each row of a row group.
func (f *parquetFile) readGroup(index int, r *Row, yield func() bool) error {
	group := plainGroup{RowGroup: f.plain.RowGroups()[index]}
	var rows parquet.Rows
	err := catchPanic(func() error {
		for leaf := range f.leaves {
			group.chunks = append(group.chunks, f.chunk(index, leaf))
		}
		rows = parquet.NewRowGroupRowReader(group)
		return nil
	})
	if err != nil {
		return err
	}
	defer rows.Close()
	buffer := make([]parquet.Row, 1)
	for range group.NumRows() {
		err := catchPanic(func() error {
			n, err := rows.ReadRows(buffer)
			if n == 0 || err != nil && !errors.Is(err, io.EOF) || !r.takeValues(f.leaves, buffer[0]) {
				return unreadable(r.Line, errors.Join(err, errors.New("corrupt Parquet data")))
			}
			r.reset(r.Line + 1)
			f.setCells(r)
			return nil
		})
		if err != nil || !yield() {
			return err
		}
	}
	return nil
}

// takeValues reports false if a leaf has no value, or one that repeats at a level that the leaf lacks.
func (r *Row) takeValues(leaves []*parquetLeaf, row parquet.Row) bool {
	for i, leaf := range leaves {
		n := 0
		for n < len(row) && row[n].Column() == i && row[n].RepetitionLevel() <= leaf.depth {
			n++
		}
		if n == 0 {
			return false
		}
		r.values[i], row = row[:n], row[n:]
	}
	return len(row) == 0
}

func (f *parquetFile) setCells(r *Row) {
	size := 0
	for i, leaf := range f.leaves {
		var items []any
		for _, v := range r.values[i] {
			if v.IsNull() {
				continue
			}
			text, typed := leaf.text(v)
			size += len(text) + 1
			switch {
			case size > maxRowBytes:
				r.Fail(nil, rowTooLong)
				return
			case leaf.list == nil:
				r.Cells[leaf.cell], r.typed[leaf.cell] = text, typed
			case !leaf.onlyInList:
				items = append(items, jsonValue(text, typed))
			}
		}
		if items != nil {
			list, _ := json.Marshal(items) // typed items are valid JSON
			r.Cells[leaf.cell], r.typed[leaf.cell] = string(list), true
		}
	}
	for _, list := range f.lists {
		if list.isColumn {
			r.Cells[list.cell], r.typed[list.cell] = r.listJSON(r.table.usableLeaves(list), (*parquetLeaf).declared), true
		}
	}
}

// hasBinary reports whether any value of a leaf is not UTF-8. Errors are left to the main pass over the file.
func (f *parquetFile) hasBinary(t *Table, leaf int) (found bool) {
	isBinary := func(v parquet.Value) bool { return !v.IsNull() && !utf8.Valid(v.ByteArray()) }
	buffer := make([]parquet.Value, 256)
	for group := range f.footer.RowGroups {
		_ = catchPanic(func() (err error) {
			values := parquet.NewColumnChunkValueReader(f.chunk(group, leaf))
			defer values.Close()
			for !found && err == nil && t.ctx.Err() == nil {
				var n int
				n, err = values.ReadValues(buffer)
				found = slices.ContainsFunc(buffer[:n], isBinary)
			}
			return nil
		})
	}
	return found
}
