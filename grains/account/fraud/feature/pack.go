package feature

import (
	"encoding/binary"
	"math"
	"slices"
)

// Layout is the order in which model inputs are packed. Accounts keep theirs for every charge, so they are small: a
// count of version 1 takes one byte and stops at 255, and other values are little-endian bfloat16, accurate to 0.8%.
// Layouts are stored formats, and each starts with that of version 1.
type Layout []ID

// The layouts of an account's charge, of a merchant's history and of a training example.
var (
	AccountV1  = span(Amount, MerchantRisk)
	MerchantV1 = span(MerchantRisk, CountV1)
	ExampleV1  = span(Amount, CountV1)

	Account  = slices.Concat(AccountV1, Layout{Spent1d, Attempts1h}, span(CountV1, MerchantCharges))
	Merchant = slices.Concat(MerchantV1, span(MerchantCharges, Count))
	Example  = slices.Concat(ExampleV1, Account[len(AccountV1):], Merchant[len(MerchantV1):])
)

// OfMerchant is the stored order of the merchant's features in an assessment. Those about frauds are mostly 0, so they
// are last.
var OfMerchant = slices.Concat(Layout{MerchantAmountRatio}, Merchant[len(MerchantV1):], MerchantV1)

func span(from, to ID) (l Layout) {
	for id := from; id < to; id++ {
		l = append(l, id)
	}
	return l
}

// missing is the NaN that stands for an input that an earlier version did not record.
const missing = 0xffff

var widths = func() (w [Count]int) {
	for id := range Count {
		w[id] = 2
		if id > Amount && id < CountV1 && id != MerchantRisk && All[id].Type != Double {
			w[id] = 1
		}
	}
	return w
}()

// coarse has the mantissa bits that an input drops. A merchant records every change, so its inputs must seldom change.
var coarse = [Count]uint16{MerchantCharges: 0x3f, MerchantAgeHours: 0x7f, MerchantCharges7d: 0x7f}

// Size returns the number of packed bytes.
func (l Layout) Size() (n int) {
	for _, id := range l {
		n += widths[id]
	}
	return n
}

// Pack appends inputs, rounded down.
func (v *Vector) Pack(dst []byte, l Layout) []byte {
	for _, id := range l {
		if widths[id] == 1 {
			dst = append(dst, byte(min(v[id], math.MaxUint8)))
			continue
		}
		bits := uint16(math.Float32bits(v[id]) >> 16)
		if bits != missing {
			bits &^= coarse[id]
		}
		dst = binary.LittleEndian.AppendUint16(dst, bits)
	}
	return dst
}

// Unpack sets inputs. Those beyond the end of the data are missing.
func (v *Vector) Unpack(data []byte, l Layout) {
	for _, id := range l {
		v[id] = read(data, widths[id])
		data = data[min(len(data), widths[id]):]
	}
}

func read(data []byte, width int) float32 {
	switch {
	case len(data) >= 2 && width == 2:
		return math.Float32frombits(uint32(binary.LittleEndian.Uint16(data)) << 16)
	case len(data) >= 1 && width == 1:
		return float32(data[0])
	}
	return math.Float32frombits(missing << 16)
}

var offsets = func() (at [Count]int) {
	for i, id := range AccountV1 {
		at[id] = AccountV1[:i].Size()
	}
	return at
}()

// At returns one input of [AccountV1] from an account's packed inputs, or 0 if they end before it.
func At(inputs []byte, id ID) float32 {
	if offsets[id]+widths[id] > len(inputs) {
		return 0
	}
	return read(inputs[offsets[id]:], widths[id])
}

// Widen appends extra missing bytes to each record of a size.
func Widen(records []byte, size, extra int) (wide []byte) {
	padding := slices.Repeat([]byte{missing & 0xff}, extra)
	for record := range slices.Chunk(records, size) {
		wide = append(append(wide, record...), padding...)
	}
	return wide
}
