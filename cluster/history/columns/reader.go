package columns

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"

	"github.com/cespare/xxhash/v2"

	"github.com/granary-dev/granary/persistence/archive"
	"github.com/granary-dev/granary/persistence/archive/layout"
	"github.com/granary-dev/granary/persistence/segment"
	scanv1 "github.com/granary-dev/granary/proto/granary/scan/v1"
)

const (
	// extentBytes is the unit of requests to the store. The first one has all of a small copy.
	extentBytes = 128 << 10
	maxSection  = 256 << 20
)

var requests atomic.Uint64

// Requests returns how often this process has read a part of a copy from its store.
func Requests() uint64 { return requests.Load() }

// Reader reads parts of one copy, and keeps their bytes. It is meant for one page of a scan.
type Reader struct {
	store   archive.Store
	name    string
	extents map[int64][]byte
	index   scanv1.CopyIndex
	decoder *segment.VectorDecoder
	// filters is the offset of the first filter.
	filters int64
	// Bytes counts the decoded bytes.
	Bytes int
}

// Open reads the index of a segment's copy. A store that is a [segment.Repairer] learns of a missing or corrupt copy.
func Open(ctx context.Context, store archive.Store, of segment.Info) (*Reader, error) {
	r := &Reader{store: store, name: layout.ColumnsOf(of.Name), extents: map[int64][]byte{},
		decoder: segment.NewVectorDecoder()}
	return r, r.report(r.readIndex(ctx, of))
}

func (r *Reader) readIndex(ctx context.Context, of segment.Info) error {
	header, err := r.read(ctx, 0, headerBytes)
	if err != nil {
		return err
	}
	if string(header[:4]) != magic || binary.LittleEndian.Uint32(header[4:]) != format {
		return ErrCorrupt
	}
	index := &scanv1.CopySection{Size: binary.LittleEndian.Uint32(header[8:]),
		Checksum: binary.LittleEndian.Uint64(header[12:])}
	data, err := r.section(ctx, headerBytes, index)
	if err != nil {
		return err
	}
	r.filters = headerBytes + int64(index.Size)
	err = r.index.UnmarshalVTUnsafe(data)
	if err != nil || r.index.Segment != of.Checksum {
		return ErrCorrupt
	}
	return nil
}

// Groups returns the groups in journal order. Entries after the last one have no events.
func (r *Reader) Groups() []*scanv1.CopyGroup { return r.index.Groups }

// report returns the error of a read.
func (r *Reader) report(err error) error {
	if err == nil || errors.Is(err, archive.ErrUnavailable) {
		return err
	}
	if store, ok := r.store.(segment.Repairer); ok {
		store.Suspect(r.name)
	}
	return fmt.Errorf("%s: %w", r.name, err)
}

// section returns verified bytes, which must not be modified.
func (r *Reader) section(ctx context.Context, area int64, s *scanv1.CopySection) ([]byte, error) {
	offset := area + s.GetOffset()
	if offset < 0 || s.GetSize() > maxSection {
		return nil, ErrCorrupt
	}
	data, err := r.read(ctx, offset, int(s.GetSize()))
	if err == nil && xxhash.Sum64(data) != s.GetChecksum() {
		return nil, ErrCorrupt
	}
	return data, err
}

func (r *Reader) read(ctx context.Context, offset int64, size int) (data []byte, _ error) {
	for len(data) < size {
		extent, err := r.extent(ctx, offset/extentBytes)
		if err != nil {
			return nil, err
		}
		start := int(offset % extentBytes)
		if start >= len(extent) {
			return nil, ErrCorrupt
		}
		part := extent[start:min(len(extent), start+size-len(data))]
		if len(part) == size {
			return part, nil
		}
		data, offset = append(data, part...), offset+int64(len(part))
	}
	return data, nil
}

func (r *Reader) extent(ctx context.Context, n int64) ([]byte, error) {
	if data, ok := r.extents[n]; ok {
		return data, nil
	}
	requests.Add(1)
	body, err := r.store.Get(ctx, r.name, n*extentBytes, extentBytes)
	if err != nil {
		return nil, err
	}
	defer body.Close()
	buffer := buffers.Get().(*[extentBytes]byte)
	size, err := io.ReadFull(body, buffer[:])
	r.extents[n] = buffer[:size]
	ended := errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
	if ended && !errors.Is(err, archive.ErrUnavailable) {
		err = nil
	}
	return r.extents[n], err
}

// buffers keep a scan of many small copies from clearing and collecting an extent for each.
var buffers = sync.Pool{New: func() any { return new([extentBytes]byte) }}

// Close invalidates the groups and the tables.
func (r *Reader) Close() {
	for _, extent := range r.extents {
		buffers.Put((*[extentBytes]byte)(extent[:extentBytes]))
	}
	r.decoder.Release()
	r.extents, r.decoder = nil, nil
}

// ReleaseTables invalidates the tables, so that the next ones reuse their memory.
func (r *Reader) ReleaseTables() { r.decoder.Reset() }

func (r *Reader) cells(ctx context.Context, s *scanv1.CopySection, rows int) (*cells, error) {
	data, err := r.section(ctx, r.filters+r.index.FilterBytes, s)
	if err != nil {
		return nil, err
	}
	c, err := decodeCells(r.decoder, data, rows)
	if err != nil {
		return nil, err
	}
	r.Bytes += len(c.data) + rows
	return c, nil
}

func (r *Reader) numbers(ctx context.Context, s *scanv1.CopySection, rows int) ([]segment.Vector, error) {
	data, err := r.section(ctx, r.filters+r.index.FilterBytes, s)
	if err != nil {
		return nil, err
	}
	vectors, err := r.decoder.Decode(data, numberVectors, numberVectors*rows)
	for _, v := range vectors {
		if len(v.Numbers) != rows {
			return nil, ErrCorrupt
		}
	}
	r.Bytes += numberVectors * rows
	return vectors, err
}
