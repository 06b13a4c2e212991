package segment

import (
	"encoding/binary"
	"math/bits"
	"slices"

	"github.com/klauspost/compress/zstd"
)

const (
	// maxSection exceeds a block that ends with the largest Raft entry.
	maxSection = 512 << 20
	// ownFrame is the size from which a stream gains from entropy tables of its own.
	ownFrame = 96
)

// EncodeAll and DecodeAll run on the caller's goroutine. The options are constant and valid.
var (
	compressor, _ = zstd.NewWriter(nil, zstd.WithEncoderCRC(false),
		zstd.WithWindowSize(1<<20), zstd.WithAllLitEntropyCompression(true), zstd.WithEncoderLevel(zstd.SpeedFastest))
	decompressor, _ = zstd.NewReader(nil, zstd.WithDecoderMaxMemory(maxSection), zstd.WithDecoderConcurrency(0))
)

// The first use creates a channel, which must not belong to one simulation's synctest bubble.
func init() { compressor.EncodeAll([]byte{0}, nil) }

// compress returns the stored form of an outline or a part.
func compress(data []byte) []byte {
	return compressor.EncodeAll(data, binary.AppendUvarint(make([]byte, 0, len(data)/2), uint64(len(data))))
}

// Encodings of a column's numbers. The last two occur only in format 1.
const (
	asValues = iota
	asDeltas
	asDictionary
	asCopy
)

// encode returns the stored form of an index page or the footer.
func encode(v contents) []byte { return new(codec).encode(v) }

// encode leaves the memory of its columns to the next call.
func (c *codec) encode(v contents) []byte {
	v.code(c)
	var p packer
	for _, col := range c.columns[:c.used] {
		p.column(col)
		col.numbers, col.data, col.children = col.numbers[:0], col.data[:0], nil
	}
	c.used = 0
	return p.finish()
}

func (p *packer) finish() []byte {
	sizes := binary.AppendUvarint(binary.AppendUvarint(nil, uint64(len(p.header))), uint64(len(p.short)))
	first := slices.Concat(sizes, p.header, p.short)
	return append(compressor.EncodeAll(first, binary.AppendUvarint(nil, uint64(len(first)+p.long))), p.frames...)
}

type packer struct {
	header, short, frames []byte
	long                  int // uncompressed size of the frames
	scratch               []uint64
	plane                 []byte
}

func (p *packer) column(c *column) {
	if p.put(uint64(len(c.numbers))); len(c.numbers) == 0 {
		return
	}
	p.numbers(c.numbers)
	if p.put(uint64(len(c.data))); len(c.data) > 0 {
		p.put(1) // the stride
		p.stream(c.data)
	}
}

func (p *packer) put(values ...uint64) {
	for _, v := range values {
		p.header = binary.AppendUvarint(p.header, v)
	}
}

func (p *packer) stream(data []byte) {
	if len(data) < ownFrame {
		p.short = append(p.short, data...)
	} else {
		p.frames, p.long = compressor.EncodeAll(data, p.frames), p.long+len(data)
	}
}

func zigzag(v uint64) uint64   { return v<<1 ^ uint64(int64(v)>>63) }
func unzigzag(v uint64) uint64 { return v>>1 ^ -(v & 1) }

func (p *packer) numbers(numbers []uint64) {
	low, high := int64(numbers[0]), int64(numbers[0])
	for _, v := range numbers {
		low, high = min(low, int64(v)), max(high, int64(v))
	}
	base := uint64(low)
	if low == high {
		p.put(asValues, base, 0, 0)
		return
	}
	values, saved, previous := p.scratch[:0], 0, uint64(0)
	for _, v := range numbers {
		v -= base
		saved += bits.Len64(v) - bits.Len64(zigzag(v-previous))
		values, previous = append(values, v), v
	}
	encoding := uint64(asValues)
	if saved > 3*len(values) {
		encoding = asDeltas
		previous = 0
		for i, v := range values {
			values[i], previous = zigzag(v-previous), v
		}
	}
	width := (bits.Len64(slices.Max(values)) + 7) / 8
	p.put(encoding, base, 1, uint64(width))
	p.scratch, p.plane = values, slices.Grow(p.plane[:0], len(values))[:len(values)]
	for shift := 0; shift < 8*width; shift += 8 {
		for i, v := range values {
			p.plane[i] = byte(v >> shift)
		}
		p.stream(p.plane)
	}
}
