package backup

import (
	"cmp"
	"context"
	"errors"
	"io"

	"github.com/cespare/xxhash/v2"
	"github.com/klauspost/compress/zstd"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/granary-dev/granary/persistence"
	"github.com/granary-dev/granary/persistence/archive"
)

const (
	// chunkBytes is the average size of a chunk before compression.
	chunkBytes = 1 << 20
	// maxChunkBytes leaves room for the largest journal entry.
	maxChunkBytes = 1<<30 + 64*chunkBytes
)

// The decoder has a channel, which must not belong to one test's synctest bubble. Its options are valid.
var decoder, _ = zstd.NewReader(nil, zstd.WithDecoderMaxMemory(maxChunkBytes))

func newEncoder() *zstd.Encoder {
	z, _ := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(chunkBytes)) // valid options
	return z
}

// chunker groups pairs into chunks. Boundaries depend on the keys and not on offsets, so a changed or inserted pair
// leaves the other chunks as they were in the previous backup.
type chunker struct {
	put func(Chunk, []byte) error
	// ends are log indexes at which the previous backup ended a chunk.
	ends map[uint64]bool

	chunks []Chunk
	open   Chunk
	buf    []byte
	// encoder is nil until the first chunk.
	encoder *zstd.Encoder
}

func (c *chunker) add(p persistence.Pair) error {
	c.buf = protowire.AppendBytes(protowire.AppendBytes(c.buf, p.Key), p.Value)
	c.open.First, c.open.Last = cmp.Or(c.open.First, p.LogIndex()), p.LogIndex()
	boundary := xxhash.Sum64(p.Key)%chunkBytes < uint64(len(p.Key)+len(p.Value))
	if boundary || c.ends[c.open.Last] || len(c.buf) >= 8*chunkBytes {
		return c.flush()
	}
	return nil
}

func (c *chunker) flush() error {
	if len(c.buf) == 0 {
		return nil
	}
	if c.encoder == nil {
		c.encoder = newEncoder()
	}
	chunk, data := c.open, c.encoder.EncodeAll(c.buf, nil)
	chunk.SHA256, chunk.Size = checksum(data), int64(len(data))
	c.chunks, c.open, c.buf = append(c.chunks, chunk), Chunk{}, c.buf[:0]
	return c.put(chunk, data)
}

// read returns up to limit bytes of an object.
func (r *Repository) read(ctx context.Context, name string, limit int64) ([]byte, error) {
	body, err := r.Store.Get(ctx, name, 0, -1)
	if err != nil {
		return nil, err
	}
	defer body.Close()
	return io.ReadAll(io.LimitReader(body, limit))
}

func (r *Repository) readChunk(ctx context.Context, c Chunk) ([]persistence.Pair, error) {
	data, err := r.read(ctx, c.object(), c.Size+1)
	switch {
	case errors.Is(err, archive.ErrNotFound):
		return nil, &Damage{Object: c.object(), Problem: "missing"}
	case err != nil:
		return nil, err
	case checksum(data) != c.SHA256:
		return nil, &Damage{Object: c.object(), Problem: "checksum mismatch"}
	}
	pairs, err := decodeChunk(data)
	if err != nil {
		return nil, &Damage{Object: c.object(), Problem: err.Error()}
	}
	r.advance(0, c.Size)
	return pairs, ctx.Err()
}

func decodeChunk(data []byte) ([]persistence.Pair, error) {
	data, err := decoder.DecodeAll(data, nil)
	if err != nil {
		return nil, err
	}
	var pairs []persistence.Pair
	for len(data) > 0 {
		key, k := protowire.ConsumeBytes(data)
		value, v := protowire.ConsumeBytes(data[max(k, 0):])
		if k < 0 || v < 0 {
			return nil, errors.New("truncated key or value")
		}
		pairs, data = append(pairs, persistence.Pair{Key: key, Value: value}), data[k+v:]
	}
	return pairs, nil
}
