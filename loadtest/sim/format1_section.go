package sim

import (
	"encoding/binary"
	"slices"

	"github.com/klauspost/compress/zstd"
)

var compressor = must(zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithEncoderLevel(zstd.SpeedFastest)))

// The first use creates a channel, which must not belong to one simulation's synctest bubble.
func init() { compressor.EncodeAll([]byte{0}, nil) }

// section of a segment has columns in the order of their first use.
type section struct {
	order   []string
	numbers map[string][]uint64
	data    map[string][]byte
}

func newSection(columns ...string) *section {
	return &section{columns, map[string][]uint64{}, map[string][]byte{}}
}

func (s *section) put(column string, numbers ...uint64) {
	if !slices.Contains(s.order, column) {
		s.order = append(s.order, column)
	}
	s.numbers[column] = append(s.numbers[column], numbers...)
}

func (s *section) text(column, v string) {
	s.put(column, uint64(len(v)))
	s.data[column] = append(s.data[column], v...)
}

// encode stores every number in 8 bytes.
func (s *section) encode() []byte {
	var header, short, long []byte
	stream := func(data []byte) {
		if len(data) < 96 {
			short = append(short, data...)
		} else {
			long = append(long, data...)
		}
	}
	for _, column := range s.order {
		numbers, data := s.numbers[column], s.data[column]
		if header = varints(header, len(numbers)); len(numbers) == 0 {
			continue
		}
		for shift := 0; shift < 64; shift += 8 {
			plane := make([]byte, len(numbers))
			for i, v := range numbers {
				plane[i] = byte(v >> shift)
			}
			stream(plane)
		}
		if header = varints(header, 0, 0, 1, 8, len(data)); len(data) > 0 {
			header = varints(header, 1)
			stream(data)
		}
	}
	plain := slices.Concat(varints(nil, len(header), len(short)), header, short, long)
	return compressor.EncodeAll(plain, varints(nil, len(plain)))
}

func varints(dst []byte, numbers ...int) []byte {
	for _, n := range numbers {
		dst = binary.AppendUvarint(dst, uint64(n))
	}
	return dst
}
