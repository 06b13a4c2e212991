package segment

import (
	"encoding/binary"
	"errors"

	"github.com/klauspost/compress/zstd"
)

const (
	// maxSection exceeds a block that ends with the largest Raft entry.
	maxSection = 512 << 20
	// ownFrame is the size from which a column gains from entropy tables of its own.
	ownFrame = 256
)

var errMalformed = errors.New("malformed section")

// EncodeAll and DecodeAll run on the caller's goroutine. The options are constant and valid.
var (
	compressor, _ = zstd.NewWriter(nil, zstd.WithEncoderCRC(false), zstd.WithEncoderConcurrency(2),
		zstd.WithWindowSize(1<<20), zstd.WithAllLitEntropyCompression(true))
	decompressor, _ = zstd.NewReader(nil, zstd.WithDecoderMaxMemory(maxSection))
)

// The first use creates a channel, which must not belong to one simulation's synctest bubble.
func init() { compressor.EncodeAll([]byte{0}, nil) }

// codec reads or writes one section. Its functions take pointers and work in both directions, so the two cannot
// disagree.
//
// A section is a series of Zstandard frames. Together they hold the number of columns and their lengths as varints,
// then the columns shorter than ownFrame, then the others. Columns are ordered by their first use.
type codec struct {
	reading bool
	bad     bool
	columns []*column
	used    int // columns handed out while reading
	items   int // list items that the section can still hold
}

// column is a series of similar values.
type column struct {
	*codec
	data     []byte
	previous uint64
}

// column returns the next column.
func (c *codec) column() *column {
	if c.used == len(c.columns) {
		c.columns = append(c.columns, &column{codec: c})
		c.bad = c.bad || c.reading
	}
	c.used++
	return c.columns[c.used-1]
}

func (c *codec) compress() []byte {
	shared := binary.AppendUvarint(nil, uint64(len(c.columns)))
	for _, col := range c.columns {
		shared = binary.AppendUvarint(shared, uint64(len(col.data)))
	}
	for _, col := range c.columns {
		if len(col.data) < ownFrame {
			shared = append(shared, col.data...)
		}
	}
	out := compressor.EncodeAll(shared, nil)
	for _, col := range c.columns {
		if len(col.data) >= ownFrame {
			out = compressor.EncodeAll(col.data, out)
		}
	}
	return out
}

// readColumns returns a codec over a decompressed section.
func readColumns(data []byte) *codec {
	c := &codec{reading: true, items: len(data)}
	all := &column{codec: c, data: data}
	var lengths []uint64
	each(all, &lengths, func(n *uint64) {
		number(all, n)
		c.columns = append(c.columns, &column{codec: c})
	})
	for _, small := range []bool{true, false} {
		for i, n := range lengths {
			if n < ownFrame == small {
				c.columns[i].data = all.take(n)
			}
		}
	}
	c.require(len(all.data) == 0)
	return c
}

func (c *codec) require(ok bool) bool {
	c.bad = c.bad || !ok
	return ok
}

// finish checks that reading succeeded and consumed every column.
func (c *codec) finish() error {
	for _, col := range c.columns {
		c.require(len(col.data) == 0)
	}
	if c.bad {
		return errMalformed
	}
	return nil
}

func (c *column) take(n uint64) (data []byte) {
	if c.require(n <= uint64(len(c.data))) {
		data, c.data = c.data[:n:n], c.data[n:]
	}
	return data
}

type integer interface {
	~uint8 | ~uint32 | ~uint64 | ~int | ~int64
}

// number codes a varint.
func number[T integer](c *column, v *T) {
	if !c.reading {
		c.data = binary.AppendUvarint(c.data, uint64(*v))
	} else if u, n := binary.Uvarint(c.data); c.require(n > 0) {
		*v, c.data = T(u), c.data[n:]
	}
}

// relative codes a number as its zigzag distance from an expected value.
func relative[T integer](c *column, v *T, expected T) {
	d := int64(*v) - int64(expected)
	u := uint64(d<<1 ^ d>>63)
	number(c, &u)
	*v = expected + T(u>>1^-(u&1))
}

// delta codes a number relative to the previous one in its column.
func delta[T integer](c *column, v *T) {
	relative(c, v, T(c.previous))
	c.previous = uint64(*v)
}

// each codes the length of a list and calls code for its items. Every item must take at least one byte.
func each[T any](c *column, items *[]T, code func(*T)) {
	n := uint64(len(*items))
	if number(c, &n); c.reading {
		if *items = (*items)[:0]; !c.require(n <= uint64(c.items)) {
			return
		}
		c.items -= int(n)
	}
	for i := uint64(0); i < n && !c.bad; i++ {
		if c.reading {
			*items = append(*items, *new(T))
		}
		code(&(*items)[i])
	}
}

func (c *column) flag(v *bool) {
	var n byte
	if *v {
		n = 1
	}
	number(c, &n)
	*v = n != 0
}

// raw codes n bytes. When reading, the result aliases the section.
func (c *column) raw(v *[]byte, n uint64) {
	if c.reading {
		*v = c.take(n)
	} else {
		c.data = append(c.data, *v...)
	}
}

func (c *column) bytes(v *[]byte) {
	n := uint64(len(*v))
	number(c, &n)
	c.raw(v, n)
}

func (c *column) text(v *string) {
	data := []byte(*v)
	if c.bytes(&data); c.reading {
		*v = string(data)
	}
}
