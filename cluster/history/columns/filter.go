package columns

import (
	"bytes"

	"github.com/cespare/xxhash/v2"
	"github.com/parquet-go/parquet-go/bloom"

	scanv1 "github.com/granary-dev/granary/proto/granary/scan/v1"
)

// filterBits for each value give about 1% of false positives.
const filterBits = 10

// A value can be written in many ways, such as "\u0061", 7.0 and " 7". A filter therefore also says whether its column
// has any such form, which may equal every text or every integer.
const (
	oddText    = 0x9e3779b97f4a7c15
	oddInteger = 0xc2b2ae3d27d4eb4f
)

// form is how a member's value is written.
type form uint8

const (
	// noValue is what no string or integer field can read.
	noValue form = iota
	// plainInteger and plainText are read as they are written, without quotes.
	plainInteger
	plainText
	odd
)

func formOf(cell []byte) (_ form, text []byte) {
	if len(cell) == 0 || cell[0] == 'n' || cell[0] == '[' || cell[0] == '{' {
		return noValue, nil
	}
	quoted := len(cell) > 2 && cell[0] == '"'
	if quoted {
		cell = cell[1 : len(cell)-1]
	}
	switch {
	case isInteger(cell):
		return plainInteger, cell
	case quoted && bytes.IndexByte(cell, '\\') < 0 && len(bytes.TrimSpace(cell)) == len(cell):
		return plainText, cell
	}
	return odd, nil
}

// isInteger reports whether a text is the shortest form of an integer.
func isInteger(text []byte) bool {
	digits := bytes.TrimPrefix(text, []byte("-"))
	for _, c := range digits {
		if c < '0' || c > '9' {
			return false
		}
	}
	return len(digits) > 0 && (digits[0] != '0' || len(text) == 1)
}

// mayEqual reports whether a field that is read from a cell may have the value.
func mayEqual(cell []byte, e *scanv1.Equality) bool {
	f, text := formOf(cell)
	return f == odd || f == plainText && e.Integer || f != noValue && bytes.Equal(text, e.Text)
}

func newFilter(c *cells) []byte {
	filter := make(bloom.SplitBlockFilter, bloom.NumSplitBlocksOf(int64(len(c.ends)+2), filterBits))
	for i := range c.ends {
		switch f, text := formOf(c.cell(i)); f {
		case noValue:
		case plainInteger:
			filter.Insert(xxhash.Sum64(text))
		case plainText:
			filter.Insert(xxhash.Sum64(text))
			filter.Insert(oddInteger)
		case odd:
			filter.Insert(oddText)
			filter.Insert(oddInteger)
		}
	}
	return filter.Bytes()
}

func openFilter(data []byte) bloom.SplitBlockFilter {
	filter := make(bloom.SplitBlockFilter, len(data)/bloom.BlockSize) // data may not be aligned
	copy(filter.Bytes(), data)
	return filter
}

// mayHave is [mayEqual] for any cell of a filter's column.
func mayHave(filter bloom.SplitBlockFilter, e *scanv1.Equality) bool {
	unknown := uint64(oddText)
	if e.Integer {
		unknown = oddInteger
	}
	return len(filter) == 0 || filter.Check(unknown) || filter.Check(xxhash.Sum64(e.Text))
}
