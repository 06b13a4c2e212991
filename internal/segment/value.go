package segment

import (
	"encoding/binary"
	"slices"
	"strconv"

	"google.golang.org/protobuf/encoding/protowire"
)

// Forms of a key, id or payload. The writer guesses the form from the bytes, without a schema. A wrong guess costs
// only space.
const (
	formBytes    uint8 = iota
	formNumbered       // a prefix and a decimal number
	formMessage        // protobuf fields, in a column each
	formWords          // a short vector of 32-bit values, in a column each
)

const (
	maxDepth    = 4
	maxTag      = 64 << 3
	maxDigits   = 18
	maxNumbered = 64
	maxWords    = 64
	// maxColumns bounds the memory for payloads that have no common structure.
	maxColumns = 4096
)

func (c *column) writeValue(v []byte, depth int) {
	form, digits := guessForm(v, depth)
	if c.used > maxColumns {
		form = formBytes
	}
	c = branch(c, &form)
	switch form {
	case formBytes:
		c.bytes(&v)
	case formNumbered:
		prefix, n := v[:len(v)-digits], uint64(0)
		for _, d := range v[len(prefix):] {
			n = 10*n + uint64(d-'0')
		}
		c.bytes(&prefix)
		number(c.at(0), &n)
	case formMessage:
		c.writeMessage(v, depth)
	case formWords:
		n := len(v) / 4
		number(c, &n)
		for i := range n {
			word := binary.LittleEndian.Uint32(v[4*i:])
			number(c.at(i), &word)
		}
	}
}

// appendValue reads what writeValue wrote.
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

func guessForm(v []byte, depth int) (form uint8, digits int) {
	switch {
	case isText(v):
		for digits < min(len(v), maxDigits) && v[len(v)-1-digits]-'0' <= 9 {
			digits++
		}
		for digits > 1 && v[len(v)-digits] == '0' {
			digits--
		}
		if digits > 0 && len(v) <= maxNumbered {
			return formNumbered, digits
		}
	case depth < maxDepth && isMessage(v):
		return formMessage, 0
	case len(v)%4 == 0 && len(v) <= 4*maxWords:
		return formWords, 0
	}
	return formBytes, 0
}

func isText(v []byte) bool {
	for _, b := range v {
		if b < ' ' || b > '~' {
			return false
		}
	}
	return true
}

func isMessage(v []byte) bool {
	for len(v) > 0 {
		var ok bool
		if _, _, _, v, ok = nextField(v); !ok {
			return false
		}
	}
	return true
}

// shortestVarint accepts only the encoding that the reader will reproduce.
func shortestVarint(v []byte) (n uint64, rest []byte, ok bool) {
	n, size := binary.Uvarint(v)
	if size <= 0 || size > 1 && v[size-1] == 0 {
		return 0, nil, false
	}
	return n, v[size:], true
}

// nextField returns a field's tag and its number or data.
func nextField(v []byte) (tag, n uint64, data, rest []byte, ok bool) {
	tag, v, ok = shortestVarint(v)
	switch typ := protowire.Type(tag & 7); {
	case !ok || tag < 8 || tag >= maxTag:
	case typ == protowire.VarintType:
		n, rest, ok = shortestVarint(v)
		return tag, n, nil, rest, ok
	case typ == protowire.Fixed32Type && len(v) >= 4:
		return tag, uint64(binary.LittleEndian.Uint32(v)), nil, v[4:], true
	case typ == protowire.Fixed64Type && len(v) >= 8:
		return tag, binary.LittleEndian.Uint64(v), nil, v[8:], true
	case typ == protowire.BytesType:
		if n, v, ok = shortestVarint(v); ok && n <= uint64(len(v)) {
			return tag, 0, v[:n], v[n:], true
		}
	}
	return 0, 0, nil, nil, false
}

// writeMessage writes the tags to c, ending with 0.
func (c *column) writeMessage(v []byte, depth int) {
	for {
		tag, n, data, rest, _ := nextField(v)
		switch number(c, &tag); {
		case tag == 0:
			return
		case protowire.Type(tag&7) == protowire.BytesType:
			c.at(int(tag)).writeValue(data, depth+1)
		default:
			number(c.at(int(tag)), &n)
		}
		v = rest
	}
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
