package segment

import "sync"

// Vector is a series of similar numbers, with any bytes that belong to them. Without numbers it has no bytes.
type Vector struct {
	Numbers []uint64
	Data    []byte
}

// EncodeVectors returns a section with a column for each vector, for files that are derived from segments.
func EncodeVectors(vectors ...Vector) []byte {
	var p packer
	for _, v := range vectors {
		p.column(&column{numbers: v.Numbers, data: v.Data})
	}
	return p.finish()
}

// VectorDecoder reuses the memory of decoded vectors. The zero value is ready for use.
type VectorDecoder struct {
	bytes   scratch
	numbers arena[uint64]
}

var vectorDecoders = sync.Pool{New: func() any { return new(VectorDecoder) }}

// NewVectorDecoder returns a decoder that may already have its memory.
func NewVectorDecoder() *VectorDecoder { return vectorDecoders.Get().(*VectorDecoder) }

// Reset invalidates the decoded vectors and the buffers.
func (d *VectorDecoder) Reset() { d.bytes.used, d.numbers.used = 0, 0 }

// Release also invalidates the decoder.
func (d *VectorDecoder) Release() {
	const numberBytes = 8
	d.Reset()
	if max(len(d.bytes.buffer), numberBytes*len(d.numbers.buffer)) <= maxScratch {
		vectorDecoders.Put(d)
	}
}

// Buffer returns an empty slice with room for n bytes.
func (d *VectorDecoder) Buffer(n int) []byte { return d.bytes.take(n)[:0] }

// Decode reverses [EncodeVectors] for a known number of vectors, which have at most limit numbers in all.
func (d *VectorDecoder) Decode(section []byte, count, limit int) ([]Vector, error) {
	data, err := decompress(section, &d.bytes)
	if err != nil {
		return nil, err
	}
	all := make(vectors, count)
	return all, unpack(data, all, uint64(limit), &d.numbers)
}

type vectors []Vector

func (v vectors) code(c *codec) {
	for i := range v {
		col := c.column()
		v[i] = Vector{col.numbers, col.data}
		col.numbers, col.data = nil, nil
	}
}

func (vectors) memory() int { return 0 }
