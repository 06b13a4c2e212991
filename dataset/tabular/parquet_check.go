package tabular

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"
)

const (
	maxFooterBytes     = 64 << 20
	maxPageHeaderBytes = 16 << 20
	maxPageValues      = 1 << 24
	// maxOpenBytes limits the largest pages and the dictionaries of all columns, which a reader holds at once.
	maxOpenBytes   = 1 << 30
	maxSchemaDepth = 100
	maxThriftDepth = 32
	maxThriftItems = 1 << 20
)

var errCorruptParquet = unreadable(0, errors.New("corrupt or encrypted Parquet metadata"))

// checkParquet returns the footer. It checks the sizes that a file declares, which the library allocates unchecked:
// a footer of 9 bytes makes it ask for 192 GiB, and no recover catches that.
func checkParquet(ctx context.Context, in io.ReaderAt, size, stored int64) (*format.FileMetaData, error) {
	var trailer [8]byte
	_, err := in.ReadAt(trailer[:], size-8)
	length := int64(binary.LittleEndian.Uint32(trailer[:]))
	if err != nil || string(trailer[4:]) != "PAR1" || length > size-8 {
		return nil, unreadable(0, errors.New("the Parquet footer is missing"))
	}
	if length > maxFooterBytes {
		return nil, errors.New("the Parquet footer is larger than 64 MiB; write the file with fewer row groups")
	}
	var footer format.FileMetaData
	if _, err := decodeThrift(in, size-8-length, length, &footer); err != nil {
		return nil, err
	}
	if columns, ok := countLeaves(footer.Schema); !ok || footer.EncryptionAlgorithm.Value != nil {
		return nil, errCorruptParquet
	} else if columns > maxColumns {
		return nil, errors.New("the file has more than 16,384 columns; remove unused ones")
	}
	var expanded uint64
	for _, group := range footer.RowGroups {
		var open int64
		for _, chunk := range group.Columns {
			total, held, err := checkChunk(pagesOf(in, &chunk.MetaData))
			if err = cmp.Or(err, ctx.Err()); err != nil {
				return nil, err
			}
			expanded, open = expanded+uint64(total), open+held
		}
		if open > maxOpenBytes {
			return nil, errors.New("the Parquet pages need more than 1 GiB of memory; write the file with smaller pages")
		}
		// Run-length encoding makes rows free, so they count too.
		if expanded += uint64(max(group.NumRows, 0)); expandsTooMuch(expanded, uint64(stored)) {
			return nil, errExpands
		}
	}
	return &footer, nil
}

// countLeaves reports false for a schema that is too deep, or that declares more elements than it has.
func countLeaves(schema []format.SchemaElement) (leaves int, ok bool) {
	var pending []int32 // children still to come, for each open group
	for i, e := range schema {
		for len(pending) > 0 && pending[len(pending)-1] == 0 {
			pending = pending[:len(pending)-1]
		}
		if len(pending) > 0 {
			pending[len(pending)-1]--
		}
		switch children := e.NumChildren.V; {
		case children < 0, int(children) >= len(schema)-i, len(pending) > maxSchemaDepth, e.TypeLength.V > maxRowBytes:
			return 0, false
		case children == 0:
			leaves++
		default:
			pending = append(pending, children)
		}
	}
	return leaves, true
}

// checkChunk returns the decompressed size of a column's pages in one row group, and how much of it is held at once.
func checkChunk(pages pageCursor) (total, held int64, err error) {
	if codec := pages.codec; codec == format.LZO || codec < 0 || codec > format.Lz4Raw {
		return 0, 0, fmt.Errorf("the Parquet codec %s is not supported; write the file with Snappy or zstd", codec)
	}
	var dictionary, largest int64
	for pages.more() {
		h, err := pages.next()
		if err != nil {
			return 0, 0, err
		}
		values := max(h.DataPageHeader.V.NumValues, h.DataPageHeaderV2.V.NumValues, h.DictionaryPageHeader.V.NumValues)
		size := int64(max(h.UncompressedPageSize, h.CompressedPageSize))
		if values > maxPageValues {
			return 0, 0, fmt.Errorf("a Parquet page has %d values; write the file with smaller pages", values)
		}
		if total += size; h.Type == format.DictionaryPage {
			dictionary += size
		} else {
			largest = max(largest, size+4*int64(values))
		}
	}
	return total, dictionary + largest, nil
}

// decodeThrift decodes a struct of at most limit bytes, and returns its size.
func decodeThrift(in io.ReaderAt, at, limit int64, to any) (int64, error) {
	data := make([]byte, limit)
	n, _ := in.ReadAt(data, at) // a short read fails below
	var protocol thrift.CompactProtocol
	r := protocol.NewReaderFromBytes(data[:n])
	if skipThrift(r, thrift.STRUCT, 0) != nil || thrift.NewDecoder(protocol.NewReaderFromBytes(data)).Decode(to) != nil {
		return 0, errCorruptParquet
	}
	return int64(r.BytesRead()), nil
}

// skipThrift passes over a value without allocating, which proves that its lists and strings are as long as declared.
func skipThrift(r thrift.Reader, t thrift.Type, depth int) (err error) {
	if depth > maxThriftDepth {
		return errCorruptParquet
	}
	switch t {
	case thrift.TRUE, thrift.FALSE, thrift.I8:
		_, err = r.ReadInt8()
	case thrift.I16, thrift.I32, thrift.I64:
		_, err = r.ReadInt64()
	case thrift.DOUBLE:
		_, err = r.ReadFloat64()
	case thrift.BINARY:
		_, err = r.ReadBytes()
	case thrift.LIST:
		var list thrift.List
		if list, err = r.ReadList(); list.Size > maxThriftItems {
			return errCorruptParquet
		}
		for i := int32(0); i < list.Size && err == nil; i++ {
			err = skipThrift(r, list.Type, depth+1)
		}
	case thrift.STRUCT:
		for err == nil {
			var f thrift.Field
			if f, err = r.ReadField(); err != nil || f.Type == thrift.STOP {
				break
			}
			if f.Type != thrift.TRUE && f.Type != thrift.FALSE { // a field's type is its boolean value
				err = skipThrift(r, f.Type, depth+1)
			}
		}
	default:
		return errCorruptParquet
	}
	return err
}
