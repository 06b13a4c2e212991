package segment

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"iter"
	"sort"

	"github.com/cespare/xxhash/v2"

	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence/archive"
)

// extentBytes is the unit of requests to the store. A request costs far more than its bytes, and neighboring sections
// are often read together.
const extentBytes = 512 << 10

// Reader reads parts of one segment on demand. It is safe for concurrent use.
type Reader struct {
	store archive.Store
	cache *Cache
	info  Info
	*footer
	footerOffset int64
}

// Open reads the footer of the segment with the name, size and checksum in info. cache may be nil.
func Open(ctx context.Context, store archive.Store, info Info, cache *Cache) (*Reader, error) {
	if cache == nil {
		cache = NewCache(8 * extentBytes)
	}
	r := &Reader{store: store, cache: cache, info: info}
	at, err := r.readTrailer(ctx)
	if err != nil {
		return nil, err
	}
	if r.footer, err = load(ctx, r, at.section, &footer{format: at.format}); err != nil {
		return nil, err
	}
	r.footerOffset = at.offset
	r.info = r.describe(info.Name, info.Size, info.Checksum)
	return r, nil
}

// footerRef is what the trailer says about the footer.
type footerRef struct {
	format uint32
	section
}

func (r *Reader) readTrailer(ctx context.Context) (footer footerRef, err error) {
	trailer := section{offset: r.info.Size - trailerBytes, size: trailerBytes}
	if footer, ok := r.cache.get(r.key(trailer.offset, true)).(footerRef); ok {
		return footer, nil
	}
	data, err := r.read(ctx, trailer)
	if err != nil {
		return footer, err
	}
	le := binary.LittleEndian
	if string(data[:4]) != magic || le.Uint64(data[20:]) != r.info.Checksum {
		return footer, r.damaged("its trailer does not match the manifest")
	}
	if footer.format = le.Uint32(data[4:]); footer.format != columnFormat && footer.format != rowFormat {
		r.cache.Forget(r.info.Name)
		if err := Verify(ctx, r.store, r.info); err != nil {
			return footer, err
		}
		return footer, fmt.Errorf("segment %s has format %d: %w", r.info.Name, footer.format, entry.ErrTooNew)
	}
	footer.size, footer.checksum = le.Uint32(data[8:]), le.Uint64(data[12:])
	footer.offset = trailer.offset - int64(footer.size)
	r.cache.put(r.key(trailer.offset, true), footer, 0)
	return footer, nil
}

func (r *Reader) key(offset int64, decoded bool) cacheKey {
	return cacheKey{object: r.info.Name, checksum: r.info.Checksum, offset: offset, decoded: decoded}
}

// Repairer is a store that can replace a damaged object with another copy. A [Reader] reports damage to it.
type Repairer interface{ Suspect(name string) }

// damaged also drops the object from the cache, so that the next read sees a repair.
func (r *Reader) damaged(format string, args ...any) error {
	if store, ok := r.store.(Repairer); ok {
		store.Suspect(r.info.Name)
	}
	r.cache.Forget(r.info.Name)
	return r.info.damaged(format, args...)
}

// read returns the unverified bytes of a section.
func (r *Reader) read(ctx context.Context, s section) ([]byte, error) {
	if s.offset < 0 || s.end() > r.info.Size || s.size > maxSection {
		return nil, r.damaged("invalid section of %d bytes at offset %d", s.size, s.offset)
	}
	if s.size > extentBytes {
		return r.fetch(ctx, s.offset, int64(s.size))
	}
	data := make([]byte, 0, s.size)
	for start := s.offset - s.offset%extentBytes; start < s.end(); start += extentBytes {
		extent, ok := r.cache.get(r.key(start, false)).([]byte)
		if length := min(extentBytes, r.info.Size-start); !ok || int64(len(extent)) != length {
			var err error
			if extent, err = r.fetch(ctx, start, length); err != nil {
				return nil, err
			}
			r.cache.put(r.key(start, false), extent, len(extent))
		}
		data = append(data, extent[max(s.offset-start, 0):min(s.end()-start, extentBytes)]...)
	}
	return data, nil
}

func (r *Reader) fetch(ctx context.Context, offset, length int64) ([]byte, error) {
	body, err := r.info.get(ctx, r.store, offset, length)
	if err != nil {
		return nil, err
	}
	defer body.Close()
	data := make([]byte, length)
	_, err = io.ReadFull(body, data)
	if !errors.Is(err, archive.ErrUnavailable) && (errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)) {
		return nil, r.damaged("it is shorter than %d bytes", r.info.Size)
	}
	return data, err
}

// expand reads, checks and decompresses a section.
func (r *Reader) expand(ctx context.Context, s section, mem *scratch) ([]byte, error) {
	if err := ctx.Err(); err != nil {
		return nil, archive.Failure(r.store, r.info.Name, err)
	}
	data, err := r.read(ctx, s)
	if err != nil {
		return nil, err
	}
	if xxhash.Sum64(data) != s.checksum {
		return nil, r.damaged("checksum mismatch at offset %d", s.offset)
	}
	if data, err = decompress(data, mem); err != nil {
		return nil, r.damaged("offset %d: %w", s.offset, err)
	}
	return data, nil
}

// load returns a section from the cache, or decodes it into v.
func load[T contents](ctx context.Context, r *Reader, s section, v T) (T, error) {
	if cached, ok := r.cache.get(r.key(s.offset, true)).(T); ok {
		return cached, nil
	}
	data, err := r.expand(ctx, s, nil)
	if err != nil {
		return v, err
	}
	if err := unpack(data, v, maxNumbers, nil); err != nil {
		return v, r.damaged("offset %d: %w", s.offset, err)
	}
	r.cache.put(r.key(s.offset, true), v, v.memory())
	return v, nil
}

// Info describes the segment.
func (r *Reader) Info() Info { return r.info }

// Blocks describes the blocks. The result must not be modified.
func (r *Reader) Blocks() []Block { return r.blocks }

// BlockOf returns the number of the first block that ends at or after an index.
func (r *Reader) BlockOf(index uint64) int {
	return sort.Search(len(r.blocks), func(i int) bool { return r.blocks[i].Last >= index })
}

// Entries yields the entries from an index on. Their data stays valid and must not be modified.
func (r *Reader) Entries(ctx context.Context, from uint64) iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		for n := r.BlockOf(from); n < len(r.blocks); n++ {
			entries, err := r.ReadBlock(ctx, n, Selection{})
			if err != nil {
				yield(Entry{}, err)
				return
			}
			for _, e := range entries {
				if e.Index >= from && !yield(e, nil) {
					return
				}
			}
		}
	}
}

// Kinds returns the kinds of the segment's grains, sorted.
func (r *Reader) Kinds() []string { return r.union(func(b *Block) []string { return b.Kinds }) }

// Streams returns the streams with messages in the segment, sorted.
func (r *Reader) Streams() []string { return r.union(func(b *Block) []string { return b.Streams }) }

func (r *Reader) union(names func(*Block) []string) (set []string) {
	for i := range r.blocks {
		for _, name := range names(&r.blocks[i]) {
			set = insert(set, name)
		}
	}
	return set
}
