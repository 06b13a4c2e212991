package trees

import (
	"bytes"
	"encoding/json"
	"math"
	"strconv"
)

const (
	maxNesting = 32
	maxString  = 1 << 20
)

// ubjsonWidths has the size in bytes of each type of number.
var ubjsonWidths = [256]int{'i': 1, 'U': 1, 'I': 2, 'l': 4, 'L': 8, 'd': 4, 'D': 8}

// ubjson translates Universal Binary JSON (ubjson.org), as XGBoost writes it, to XGBoost's JSON. Every value consumes
// input, so a count in the file cannot cause more work than the file's size allows.
type ubjson struct {
	in, out []byte
	err     error
}

func ubjsonToJSON(data []byte) ([]byte, error) {
	u := ubjson{in: data}
	u.value(u.marker(), 0)
	if len(bytes.TrimSpace(u.in)) > 0 {
		u.fail("data follows the model")
	}
	return u.out, u.err
}

func (u *ubjson) fail(reason string) {
	if u.err == nil {
		u.err = corrupt("UBJSON: %s", reason)
	}
	u.in = nil
}

func (u *ubjson) take(n int) (taken []byte) {
	if n > len(u.in) {
		u.fail("truncated")
		return nil
	}
	taken, u.in = u.in[:n], u.in[n:]
	return taken
}

// bits reads n bytes in big-endian order.
func (u *ubjson) bits(n int) (x uint64) {
	for _, b := range u.take(n) {
		x = x<<8 | uint64(b)
	}
	return x
}

func (u *ubjson) marker() byte { return byte(u.bits(1)) }

// skip consumes the next byte if it is the given marker.
func (u *ubjson) skip(marker byte) (found bool) {
	u.in, found = bytes.CutPrefix(u.in, []byte{marker})
	return found
}

func (u *ubjson) integer(marker byte) int64 {
	width := ubjsonWidths[marker]
	if width == 0 || marker == 'd' || marker == 'D' {
		u.fail("unexpected type " + strconv.QuoteRuneToASCII(rune(marker)))
	}
	if marker == 'U' {
		return int64(u.bits(1))
	}
	shift := 64 - 8*width
	return int64(u.bits(width)<<shift) >> shift
}

func (u *ubjson) length(limit int64) int {
	n := u.integer(u.marker())
	if n < 0 || n > limit {
		u.fail("length out of range")
		return 0
	}
	return int(n)
}

func (u *ubjson) float(x float64, bits int) {
	switch {
	case math.IsInf(x, 1):
		u.out = append(u.out, "Infinity"...)
	case math.IsInf(x, -1):
		u.out = append(u.out, "-Infinity"...)
	default:
		u.out = strconv.AppendFloat(u.out, x, 'g', -1, bits)
	}
}

func (u *ubjson) value(marker byte, depth int) {
	switch marker {
	case 'Z':
		u.out = append(u.out, "null"...)
	case 'T', 'F':
		u.out = strconv.AppendBool(u.out, marker == 'T')
	case 'd':
		u.float(float64(math.Float32frombits(uint32(u.bits(4)))), 32)
	case 'D':
		u.float(math.Float64frombits(u.bits(8)), 64)
	case 'S':
		quoted, _ := json.Marshal(string(u.take(u.length(maxString)))) // cannot fail for a string
		u.out = append(u.out, quoted...)
	case '[':
		u.container('[', ']', depth+1)
	case '{':
		u.container('{', '}', depth+1)
	default:
		u.out = strconv.AppendInt(u.out, u.integer(marker), 10)
	}
	if len(u.out) > maxFile && u.err == nil {
		u.err = errFileSize
	}
}

func (u *ubjson) container(opening, closing byte, depth int) {
	if depth > maxNesting {
		u.fail("nested too deeply")
	}
	element, count := byte(0), -1
	if u.skip('$') {
		if element = u.marker(); ubjsonWidths[element] == 0 {
			u.fail("a typed container does not hold numbers")
		}
	}
	if u.skip('#') {
		count = u.length(maxFile)
	}
	u.out = append(u.out, opening)
	for i := 0; u.err == nil && i != count && (count >= 0 || !u.skip(closing)); i++ {
		if i > 0 {
			u.out = append(u.out, ',')
		}
		if opening == '{' {
			u.value('S', depth)
			u.out = append(u.out, ':')
		}
		marker := element
		if marker == 0 {
			marker = u.marker()
		}
		u.value(marker, depth)
	}
	u.out = append(u.out, closing)
}
