package entry

import (
	"encoding/binary"
	"fmt"
	"slices"
)

// AppendExcerpt appends some records of the entry at an index, with their ordinals, in a form that outlives the entry.
// It needs at least one record and resets the builder.
func (b *Builder) AppendExcerpt(dst []byte, index uint64, records ...Record) []byte {
	b.Reset(records[0].Time)
	dst = binary.AppendUvarint(dst, uint64(len(records)))
	for i := range records {
		dst = binary.AppendUvarint(dst, uint64(records[i].Ordinal))
		b.Append(&records[i])
	}
	return append(dst, b.Close(Header{Index: index})...)
}

// OpenExcerpt checks an excerpt. The directory addresses its records by their original ordinals.
func OpenExcerpt(data []byte) (*Directory, error) {
	head := decoder{buf: data}
	ordinals := make([]uint32, head.count(1))
	for i := range ordinals {
		ordinals[i] = head.u32()
	}
	d, err := NewDirectory(head.buf)
	if err != nil {
		return nil, err
	}
	if head.bad || len(ordinals) == 0 || len(ordinals) != d.reader.Count || !slices.IsSorted(ordinals) {
		return nil, fmt.Errorf("excerpt: %w: bad ordinals", ErrCorrupt)
	}
	d.reader.ordinals = ordinals
	return d, nil
}

// All returns a reader at the first record.
func (d *Directory) All() *Reader {
	r := d.reader
	return &r
}

// ordinal returns the ordinal of the i-th stored record.
func (r *Reader) ordinal(i int) uint32 {
	if r.ordinals != nil {
		return r.ordinals[i]
	}
	return uint32(i)
}
