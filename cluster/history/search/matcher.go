package search

import (
	"bytes"
	"encoding/binary"
	"slices"
)

const (
	// gramBytes is the width of the pieces by which needles are indexed.
	gramBytes = 4
	// filterBits is the logarithm of the size of the filter, which must stay in the CPU's cache.
	filterBits = 18
)

// matcher finds any of many needles, at a cost that hardly depends on their number.
//
// It tests one gram every stride bytes. Each needle is indexed under its last stride grams, so one of those is tested
// wherever the needle lies. The last ones are used because ids tend to share their start.
type matcher struct {
	short  [][]byte // below gramBytes
	stride int
	filter [1 << filterBits / 64]uint64
	grams  map[uint32][]anchor
}

// anchor is a needle with the offset of one of its grams.
type anchor struct {
	needle []byte
	offset int
}

func newMatcher(needles [][]byte) *matcher {
	m := &matcher{stride: gramBytes, grams: map[uint32][]anchor{}}
	for _, n := range needles {
		if len(n) >= gramBytes {
			m.stride = min(m.stride, len(n)-gramBytes+1)
		} else if len(n) > 0 {
			m.short = append(m.short, n)
		}
	}
	for _, n := range needles {
		for i := 0; i < m.stride && len(n) >= gramBytes; i++ {
			offset := len(n) - gramBytes - i
			gram := binary.LittleEndian.Uint32(n[offset:])
			m.filter[slot(gram)/64] |= 1 << (slot(gram) % 64)
			m.grams[gram] = append(m.grams[gram], anchor{n, offset})
		}
	}
	return m
}

func slot(gram uint32) uint32 { return gram * 0x9e3779b1 >> (32 - filterBits) }

func (m *matcher) matches(data []byte) bool {
	for i := 0; len(m.grams) > 0 && i+gramBytes <= len(data); i += m.stride {
		gram := binary.LittleEndian.Uint32(data[i:])
		if s := slot(gram); m.filter[s/64]&(1<<(s%64)) == 0 {
			continue
		}
		for _, a := range m.grams[gram] {
			if i >= a.offset && bytes.HasPrefix(data[i-a.offset:], a.needle) {
				return true
			}
		}
	}
	return slices.ContainsFunc(m.short, func(n []byte) bool { return bytes.Contains(data, n) })
}
