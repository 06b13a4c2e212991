package segment

import (
	"bytes"
	"encoding/binary"
	"math/bits"
	"slices"

	"github.com/cespare/xxhash/v2"
	"github.com/klauspost/compress/zstd"
)

const (
	// maxSection exceeds a block that ends with the largest Raft entry.
	maxSection = 512 << 20
	// ownFrame is the size from which a stream gains from entropy tables of its own.
	ownFrame   = 96
	hashFactor = 0x9e3779b97f4a7c15
)

// EncodeAll and DecodeAll run on the caller's goroutine. The options are constant and valid.
var (
	compressor, _ = zstd.NewWriter(nil, zstd.WithEncoderCRC(false), zstd.WithEncoderConcurrency(2),
		zstd.WithWindowSize(1<<20), zstd.WithAllLitEntropyCompression(true), zstd.WithEncoderLevel(zstd.SpeedFastest))
	decompressor, _ = zstd.NewReader(nil, zstd.WithDecoderMaxMemory(maxSection))
)

// The first use creates a channel, which must not belong to one simulation's synctest bubble.
func init() { compressor.EncodeAll([]byte{0}, nil) }

// Encodings of a column's numbers.
const (
	asValues = iota
	asDeltas
	asDictionary
	asCopy
)

// encode returns the stored form of a section.
func encode(v contents) []byte {
	var c codec
	defer c.release()
	v.code(&c)
	p := packer{earlier: map[uint64]int{}}
	for i := range c.columns {
		p.column(c.columns, i)
	}
	sizes := binary.AppendUvarint(binary.AppendUvarint(nil, uint64(len(p.header))), uint64(len(p.short)))
	first := slices.Concat(sizes, p.header, p.short)
	return append(compressor.EncodeAll(first, binary.AppendUvarint(nil, uint64(len(first)+p.long))), p.frames...)
}

type packer struct {
	header, short, frames []byte
	long                  int            // uncompressed size of the frames
	earlier               map[uint64]int // columns by the hash of their values
	scratch               []uint64
	plane                 []byte
}

func (p *packer) column(columns []*column, i int) {
	c := columns[i]
	if p.put(uint64(len(c.numbers))); len(c.numbers) == 0 || p.copied(columns, i) {
		return
	}
	p.numbers(c.numbers)
	if p.put(uint64(len(c.data))); len(c.data) == 0 {
		return
	}
	// The numbers are lengths. A common divisor suggests arrays of fixed-size records.
	stride := int(divisor(c.numbers, 0))
	if stride < 8 || len(c.data)/stride < max(4*ownFrame, 2*len(c.numbers)) {
		p.put(1)
		p.stream(c.data)
		return
	}
	p.put(uint64(stride))
	for offset := range stride {
		p.plane = p.plane[:0]
		for i := offset; i < len(c.data); i += stride {
			p.plane = append(p.plane, c.data[i])
		}
		p.stream(p.plane)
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

// copied refers to an earlier column with the same values, such as an event's field that each turn passes on.
func (p *packer) copied(columns []*column, i int) bool {
	hash := xxhash.Sum64(columns[i].data)
	for _, v := range columns[i].numbers {
		hash = (hash + v + 1) * hashFactor
	}
	j, ok := p.earlier[hash]
	if p.earlier[hash] = i; !ok || !slices.Equal(columns[i].numbers, columns[j].numbers) ||
		!bytes.Equal(columns[i].data, columns[j].data) {
		return false
	}
	p.put(asCopy, uint64(i-j))
	return true
}

func zigzag(v uint64) uint64   { return v<<1 ^ uint64(int64(v)>>63) }
func unzigzag(v uint64) uint64 { return v>>1 ^ -(v & 1) }

// divisor returns the greatest common divisor of the distances from base.
func divisor(numbers []uint64, base uint64) (unit uint64) {
	for i := 0; i < len(numbers) && unit != 1; i++ {
		a, b := numbers[i]-base, unit
		for b != 0 {
			a, b = b, a%b
		}
		unit = a
	}
	return unit
}

// dictionary stores one byte per number if there are few distinct ones.
func (p *packer) dictionary(numbers []uint64) bool {
	var slots [1 << 10]uint16 // positions in distinct, from 1
	distinct := make([]uint64, 0, 256)
	p.plane = p.plane[:0]
	for _, v := range numbers {
		slot := int(v * hashFactor >> 54)
		for slots[slot] != 0 && distinct[slots[slot]-1] != v {
			slot = (slot + 1) % len(slots)
		}
		if slots[slot] == 0 {
			if len(distinct) == min(cap(distinct), len(numbers)/4) {
				return false
			}
			distinct = append(distinct, v)
			slots[slot] = uint16(len(distinct))
		}
		p.plane = append(p.plane, byte(slots[slot]-1))
	}
	p.put(asDictionary, uint64(len(distinct)))
	p.put(distinct...)
	p.stream(p.plane)
	return true
}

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
	if uint64(high-low) > 255 && p.dictionary(numbers) {
		return
	}
	unit := divisor(numbers, base)
	values, saved, previous := p.scratch[:0], 0, uint64(0)
	for _, v := range numbers {
		if v -= base; unit != 1 {
			v /= unit
		}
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
	p.put(encoding, base, unit, uint64(width))
	p.scratch, p.plane = values, slices.Grow(p.plane[:0], len(values))[:len(values)]
	for shift := 0; shift < 8*width; shift += 8 {
		for i, v := range values {
			p.plane[i] = byte(v >> shift)
		}
		p.stream(p.plane)
	}
}
