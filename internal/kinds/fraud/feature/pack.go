package feature

import (
	"encoding/binary"
	"math"
)

// Sizes of the packed inputs in bytes.
const (
	AccountBytes  = 21
	MerchantBytes = 8
)

// offsets locates the inputs in their packed form, which accounts keep for every charge. A count takes one byte and
// stops at 255. Other values are little-endian bfloat16, accurate to 0.8 %.
var offsets = func() (at [Count + 1]int) {
	for id := FirstInput; id < Count; id++ {
		at[id+1] = at[id] + 1
		if All[id].Type == Double || id == Amount || id == MerchantRisk {
			at[id+1]++
		}
	}
	return at
}()

// Pack appends the model inputs in the range [from, to).
func (v *Vector) Pack(dst []byte, from, to ID) []byte {
	for id := from; id < to; id++ {
		if offsets[id+1]-offsets[id] == 1 {
			dst = append(dst, byte(min(v[id], math.MaxUint8)))
		} else {
			dst = binary.LittleEndian.AppendUint16(dst, uint16(math.Float32bits(v[id])>>16))
		}
	}
	return dst
}

// At returns one of the packed model inputs, or 0 if they end before it.
func At(inputs []byte, id ID) float32 {
	switch from, to := offsets[id], offsets[id+1]; {
	case to > len(inputs):
		return 0
	case to-from == 1:
		return float32(inputs[from])
	default:
		return math.Float32frombits(uint32(binary.LittleEndian.Uint16(inputs[from:])) << 16)
	}
}

// Unpack returns the vector of packed model inputs.
func Unpack(inputs []byte) (v Vector) {
	for id := FirstInput; id < Count; id++ {
		v[id] = At(inputs, id)
	}
	return v
}
