package tabular

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"io"
	"slices"

	"github.com/andybalholm/brotli"
	"github.com/klauspost/compress/snappy"
	"github.com/klauspost/compress/zstd"
	"github.com/parquet-go/parquet-go/format"
	"github.com/pierrec/lz4/v4"
)

var errCorruptPage = unreadable(0, errors.New("a Parquet page is corrupt, or larger than its header says"))

// pageChecker proves that pages decompress to no more than their declared size. The library grows its buffer without a
// limit, and for corrupt LZ4 data it never stops.
type pageChecker struct {
	ctx          context.Context
	in           io.ReaderAt
	codec        format.CompressionCodec
	zstd         *zstd.Decoder
	stored, page []byte
}

func (p *pageChecker) close() {
	if p.zstd != nil {
		p.zstd.Close()
	}
}

func (p *pageChecker) check(h *format.PageHeader, end int64) error {
	length := int64(h.CompressedPageSize)
	if v2 := h.DataPageHeaderV2.V; h.Type == format.DataPageV2 {
		if v2.IsCompressed.Valid && !v2.IsCompressed.V {
			return nil
		}
		length -= int64(max(v2.RepetitionLevelsByteLength, 0)) + int64(max(v2.DefinitionLevelsByteLength, 0))
	}
	if p.codec == format.Uncompressed || length <= 0 {
		return nil
	}
	p.stored = slices.Grow(p.stored[:0], int(length))[:length]
	if _, err := p.in.ReadAt(p.stored, end-length); err != nil || !p.fits(max(int(h.UncompressedPageSize), 0)) {
		return errCorruptPage
	}
	return p.ctx.Err()
}

func (p *pageChecker) fits(size int) bool {
	streamFits := func(r io.Reader) bool {
		_, err := io.CopyN(io.Discard, r, int64(size)+1)
		return errors.Is(err, io.EOF)
	}
	buffer := func() []byte {
		p.page = slices.Grow(p.page[:0], size)
		return p.page[:size:size]
	}
	switch p.codec {
	case format.Snappy:
		n, err := snappy.DecodedLen(p.stored)
		return err == nil && n <= size
	case format.Gzip:
		r, err := gzip.NewReader(bytes.NewReader(p.stored))
		return err == nil && streamFits(r)
	case format.Brotli:
		return streamFits(brotli.NewReader(bytes.NewReader(p.stored)))
	case format.Lz4Raw:
		_, err := lz4.UncompressBlock(p.stored, buffer())
		return err == nil || size == 0 && bytes.Equal(p.stored, []byte{0})
	case format.Zstd:
		if p.zstd == nil {
			p.zstd, _ = zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecodeAllCapLimit(true)) // valid options
		}
		_, err := p.zstd.DecodeAll(p.stored, buffer()[:0])
		return err == nil
	}
	return true // the library reports an unsupported codec
}
