package scan

import (
	"context"
	"iter"
	"slices"

	"github.com/granary-dev/granary/internal/entry"
)

// bufferPageBytes bounds what a scan of a [Buffer] decodes at once.
const bufferPageBytes = 64 << 10

// Buffer holds copies of one table's rows in compact form. The zero value is empty.
type Buffer struct {
	pages       [][]byte
	open        entry.Builder
	rows, bytes int
}

// Add copies a row and returns its size.
func (b *Buffer) Add(row *Row) int {
	if b.open.Len() == 0 {
		b.open.Reset(row.Time)
	}
	before := b.open.Size()
	appendRow(&b.open, row)
	size := b.open.Size() - before
	if b.rows, b.bytes = b.rows+1, b.bytes+size; b.open.Size() >= bufferPageBytes {
		b.seal()
	}
	return size
}

func (b *Buffer) seal() {
	if b.open.Len() > 0 {
		b.pages, b.open = append(b.pages, b.open.Close(entry.Header{})), entry.Builder{}
	}
}

// DeleteFunc removes the rows that del selects.
func (b *Buffer) DeleteFunc(del func(*Row) bool) error {
	b.seal()
	var kept Buffer
	for _, page := range b.pages {
		rows, err := decodeRows(page)
		if err != nil {
			return err
		}
		for i := range rows {
			if !del(&rows[i]) {
				kept.Add(&rows[i])
			}
		}
	}
	*b = kept
	return nil
}

// Len returns the number of rows.
func (b *Buffer) Len() int { return b.rows }

// Size returns the sum of the rows' sizes.
func (b *Buffer) Size() int { return b.bytes }

// Scan implements [Scanner], whatever table the request names. It does not project.
func (b *Buffer) Scan(_ context.Context, r Request) iter.Seq2[[]Row, error] {
	b.seal()
	return func(yield func([]Row, error) bool) {
		for _, page := range b.pages {
			rows, err := decodeRows(page)
			if !yield(slices.DeleteFunc(rows, func(row Row) bool { return !r.selects(&row) }), err) || err != nil {
				return
			}
		}
	}
}
