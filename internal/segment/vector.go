package segment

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

// DecodeVectors reverses [EncodeVectors] for a known number of vectors, which have at most limit numbers in all.
func DecodeVectors(section []byte, count, limit int) ([]Vector, error) {
	data, err := decompress(section, nil)
	if err != nil {
		return nil, err
	}
	all := make(vectors, count)
	return all, unpack(data, all, uint64(limit))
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
