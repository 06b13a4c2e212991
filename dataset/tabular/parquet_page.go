package tabular

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"sync"

	"github.com/andybalholm/brotli"
	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/snappy"
	"github.com/klauspost/compress/zstd"
	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"
	"github.com/pierrec/lz4/v4"
)

var (
	errCorruptPage = unreadable(0, errors.New("a Parquet page is corrupt, or larger than its header says"))

	// zstdDecoder starts no goroutine, so it needs no Close.
	zstdDecoder = sync.OnceValue(func() *zstd.Decoder {
		d, _ := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecodeAllCapLimit(true)) // valid options
		return d
	})
)

// pageCursor passes over the page headers of a column in one row group.
type pageCursor struct {
	in      io.ReaderAt
	codec   format.CompressionCodec
	at, end int64
}

func pagesOf(in io.ReaderAt, chunk *format.ColumnMetaData) pageCursor {
	at := cmp.Or(chunk.DictionaryPageOffset, chunk.DataPageOffset)
	return pageCursor{in, chunk.Codec, at, at + chunk.TotalCompressedSize}
}

func (p *pageCursor) more() bool { return p.at < p.end }

// next returns a header, and moves to the end of its page.
func (p *pageCursor) next() (*format.PageHeader, error) {
	// Most headers are short, but their statistics may hold whole values.
	for limit := int64(256); ; limit *= 16 {
		var h format.PageHeader
		n, err := decodeThrift(p.in, p.at, min(p.end-p.at, limit), &h)
		if err != nil && limit < min(p.end-p.at, maxPageHeaderBytes) {
			continue
		}
		p.at += n + int64(h.CompressedPageSize)
		if err != nil || h.CompressedPageSize < 0 || h.UncompressedPageSize < 0 || p.at > p.end {
			return nil, errCorruptParquet
		}
		return &h, nil
	}
}

// pageStream reads as a column chunk without compression. The library's own decompression grows its buffer without a
// limit, never stops on corrupt LZ4 data, refuses pages without values, and uses one codec for all row groups.
type pageStream struct {
	pages  pageCursor
	offset int64
	unread []byte
}

// ReadAt serves only the library's buffered reader: it must be called in order, and stops at the end of a page.
func (s *pageStream) ReadAt(to []byte, offset int64) (n int, err error) {
	if offset != s.offset { // the library is looking for a dictionary that the chunk lacks
		return 0, errCorruptPage
	}
	for len(s.unread) == 0 {
		if !s.pages.more() {
			return 0, io.EOF
		}
		s.unread, err = s.nextPage()
		if err != nil {
			return 0, err
		}
	}
	n = copy(to, s.unread)
	s.offset, s.unread = s.offset+int64(n), s.unread[n:]
	if len(s.unread) == 0 {
		s.unread = nil // the library has its own copy
	}
	return n, nil
}

// nextPage returns a page with its header, or nothing for one without rows, on which the library may panic.
func (s *pageStream) nextPage() ([]byte, error) {
	h, err := s.pages.next()
	if err != nil {
		return nil, err
	}
	v2 := h.DataPageHeaderV2.V
	if h.Type == format.IndexPage || h.Type == format.DataPageV2 && v2.NumValues == 0 ||
		h.Type == format.DataPage && h.DataPageHeader.V.NumValues == 0 {
		return nil, nil
	}
	data := make([]byte, h.CompressedPageSize)
	n, _ := s.pages.in.ReadAt(data, s.pages.at-int64(len(data)))
	if n < len(data) || h.CRC != 0 && uint32(h.CRC) != crc32.ChecksumIEEE(data) {
		return nil, errCorruptPage
	}
	// The levels of a version 2 page are never compressed.
	var levels int64
	if h.Type == format.DataPageV2 {
		levels = int64(v2.RepetitionLevelsByteLength) + int64(v2.DefinitionLevelsByteLength)
	}
	if levels < 0 || levels > int64(len(data)) {
		return nil, errCorruptPage
	}
	values := data[levels:]
	if len(values) > 0 && (!v2.IsCompressed.Valid || v2.IsCompressed.V) {
		values, err = decompress(s.pages.codec, values, int(h.UncompressedPageSize))
		if err != nil {
			return nil, err
		}
	}
	size := int32(levels) + int32(len(values))
	h.CRC, h.CompressedPageSize, h.UncompressedPageSize = 0, size, size
	header, err := thrift.Marshal(new(thrift.CompactProtocol), h)
	return bytes.Join([][]byte{header, data[:levels], values}, nil), err
}

// decompress fails if the result is longer than limit.
func decompress(codec format.CompressionCodec, stored []byte, limit int) (page []byte, err error) {
	if codec == format.Uncompressed {
		return stored, nil
	}
	page = make([]byte, limit)
	switch codec {
	case format.Snappy:
		if n, _ := snappy.DecodedLen(stored); n > limit {
			return nil, errCorruptPage
		}
		page, err = snappy.Decode(page, stored)
	case format.Gzip:
		var r io.Reader
		r, err = gzip.NewReader(bytes.NewReader(stored))
		if err == nil {
			page, err = readWithin(page, r)
		}
	case format.Brotli:
		page, err = readWithin(page, brotli.NewReader(bytes.NewReader(stored)))
	case format.Zstd:
		page, err = zstdDecoder().DecodeAll(stored, page[:0])
	case format.Lz4:
		page, err = hadoopLZ4(page, stored)
	case format.Lz4Raw:
		page, err = blockLZ4(page, stored)
	}
	if err != nil {
		return nil, errCorruptPage
	}
	return page, nil
}

func readWithin(buffer []byte, r io.Reader) ([]byte, error) {
	page := bytes.NewBuffer(buffer[:0])
	// Hiding ReadFrom keeps a full buffer from growing.
	n, err := io.Copy(struct{ io.Writer }{page}, io.LimitReader(r, int64(len(buffer))+1))
	if n > int64(len(buffer)) {
		return nil, errCorruptPage
	}
	return page.Bytes(), err
}

func blockLZ4(buffer, block []byte) ([]byte, error) {
	if bytes.Equal(block, []byte{0}) { // an empty block, which the library refuses
		return nil, nil
	}
	n, err := lz4.UncompressBlock(block, buffer)
	return buffer[:n], err
}

// hadoopLZ4 reads blocks that each follow their two sizes. Other writers give the same codec to one bare block.
func hadoopLZ4(buffer, stored []byte) ([]byte, error) {
	n, rest := 0, stored
	for len(rest) >= 8 {
		size, end := int64(binary.BigEndian.Uint32(rest)), 8+int64(binary.BigEndian.Uint32(rest[4:]))
		if end > int64(len(rest)) {
			break
		}
		block, err := blockLZ4(buffer[n:], rest[8:end])
		if err != nil || int64(len(block)) != size {
			break
		}
		n, rest = n+len(block), rest[end:]
	}
	if len(rest) > 0 {
		return blockLZ4(buffer, stored)
	}
	return buffer[:n], nil
}
