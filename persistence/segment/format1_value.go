package segment

import (
	"encoding/binary"
	"slices"
	"strconv"

	"google.golang.org/protobuf/encoding/protowire"
)

// Forms of a key, id or payload in format 1.
const (
	formBytes    uint8 = iota
	formNumbered       // a prefix and a decimal number
	formMessage        // protobuf fields, in a column each
	formWords          // a short vector of 32-bit values, in a column each
)

const (
	maxDepth = 4
	maxTag   = 64 << 3
	maxWords = 64
)

func (c *column) appendValue(dst []byte, depth int) []byte {
	var form uint8
	var data []byte
	var n uint64
	c = branch(c, &form)
	switch {
	case form == formBytes:
		c.bytes(&data)
		return append(dst, data...)
	case form == formNumbered:
		c.bytes(&data)
		number(c.at(0), &n)
		return strconv.AppendUint(append(dst, data...), n, 10)
	case form == formMessage && depth < maxDepth:
		return c.appendMessage(dst, depth)
	}
	if number(c, &n); c.require(form == formWords && n <= maxWords) {
		for i := range int(n) {
			var word uint32
			number(c.at(i), &word)
			dst = binary.LittleEndian.AppendUint32(dst, word)
		}
	}
	return dst
}

func (c *column) appendMessage(dst []byte, depth int) []byte {
	for {
		var tag, n uint64
		if number(c, &tag); tag == 0 || !c.require(tag < maxTag) {
			return dst
		}
		field, typ := c.at(int(tag)), protowire.Type(tag&7)
		if dst = binary.AppendUvarint(dst, tag); typ != protowire.BytesType {
			number(field, &n)
		}
		switch typ {
		case protowire.BytesType:
			start := len(dst)
			dst = field.appendValue(dst, depth+1)
			var length [binary.MaxVarintLen64]byte
			dst = slices.Insert(dst, start, binary.AppendUvarint(length[:0], uint64(len(dst)-start))...)
		case protowire.Fixed32Type:
			dst = binary.LittleEndian.AppendUint32(dst, uint32(n))
		case protowire.Fixed64Type:
			dst = binary.LittleEndian.AppendUint64(dst, n)
		default:
			dst = binary.AppendUvarint(dst, n)
		}
	}
}
