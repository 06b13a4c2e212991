package segment

import "encoding/binary"

const (
	// maxNumbers bounds the memory for decoding a section.
	maxNumbers = 32 << 20
	// decoderSlack lets the decompressor copy whole words.
	decoderSlack = 16
)

// decompress never returns nil without an error.
func decompress(data []byte, mem *scratch) ([]byte, error) {
	size, n := binary.Uvarint(data)
	if n <= 0 || size > maxSection {
		return nil, errMalformed
	}
	return decompressor.DecodeAll(data[n:], mem.take(int(size) + decoderSlack)[:0])
}

func unpack(data []byte, v contents, limit uint64, memory *arena[uint64]) error {
	c := &codec{reading: true}
	u := newUnpacker(c, data)
	u.memory = memory
	for len(u.header) > 0 && !c.bad {
		col := &column{codec: c}
		if count := u.get(); count > 0 && c.require(count <= limit) {
			u.fill(col, count)
			limit -= count
		}
		c.columns = append(c.columns, col)
	}
	if c.require(len(u.short)+len(u.long) == 0 && !c.bad) {
		v.code(c)
	}
	return c.finish()
}

type unpacker struct {
	*codec
	header, short, long []byte
	memory              *arena[uint64]
}

func newUnpacker(c *codec, data []byte) *unpacker {
	u := &unpacker{codec: c, header: data}
	headerSize, shortSize := u.get(), u.get()
	u.long = u.header
	u.header = u.take(&u.long, headerSize)
	u.short = u.take(&u.long, shortSize)
	return u
}

func (u *unpacker) get() uint64 {
	v, n := binary.Uvarint(u.header)
	if u.require(n > 0) {
		u.header = u.header[n:]
	}
	return v
}

func (u *unpacker) take(from *[]byte, n uint64) (data []byte) {
	if u.require(n <= uint64(len(*from))) {
		data, *from = (*from)[:n:n], (*from)[n:]
	}
	return data
}

func (u *unpacker) stream(n uint64) []byte {
	if n < ownFrame {
		return u.take(&u.short, n)
	}
	return u.take(&u.long, n)
}

func (u *unpacker) fill(c *column, count uint64) {
	switch encoding := u.get(); encoding {
	case asCopy:
		back, n := u.get(), uint64(len(u.columns))
		if u.require(back-1 < n && uint64(len(u.columns[n-back].numbers)) == count) {
			*c = *u.columns[n-back]
		}
		return
	case asDictionary:
		c.numbers = u.dictionary(count)
	default:
		c.numbers = u.numbers(encoding, count)
	}
	if size := u.get(); size > 0 {
		c.data = u.data(size)
	}
}

func (u *unpacker) data(size uint64) []byte {
	stride, planes := u.get(), u.stream(size)
	if stride == 1 || !u.require(stride > 0 && size%stride == 0 && !u.bad) {
		return planes
	}
	data := make([]byte, size)
	for offset := range stride {
		for i, b := range u.take(&planes, size/stride) {
			data[uint64(i)*stride+offset] = b
		}
	}
	return data
}

func (u *unpacker) dictionary(count uint64) []uint64 {
	var distinct [256]uint64
	for i := range min(u.get(), uint64(len(distinct))) {
		distinct[i] = u.get()
	}
	values := u.memory.take(int(count))
	for i, b := range u.stream(count) {
		values[i] = distinct[b]
	}
	return values
}

func (u *unpacker) numbers(encoding, count uint64) []uint64 {
	base, unit, width := u.get(), u.get(), u.get()
	if !u.require(encoding <= asDeltas && width <= 8) {
		return nil
	}
	values := u.memory.take(int(count))
	clear(values)
	for plane := range width {
		addPlane(values, u.stream(count), 8*plane)
	}
	switch {
	case encoding == asDeltas:
		var sum uint64
		for i, delta := range values {
			sum += unzigzag(delta)
			values[i] = base + sum*unit
		}
	case base != 0 || unit != 1 && width > 0:
		for i, v := range values {
			values[i] = base + v*unit
		}
	}
	return values
}

// addPlane sets one byte of each number.
func addPlane(values []uint64, plane []byte, shift uint64) {
	values = values[:len(plane)]
	for i, b := range plane {
		values[i] |= uint64(b) << (shift % 64)
	}
}
