package columns

import (
	"encoding/binary"

	"github.com/granary-dev/granary/persistence/segment"
)

// tailBytes at the end of a cell are stored as a number, so that similar digits and exponents compress together.
const tailBytes = 8

// cells is a column.
type cells struct {
	data []byte
	// ends has the end of each cell in data.
	ends []uint32
	// choices has the cell of each row, if the cells are a dictionary.
	choices []uint64
}

func (c *cells) cell(i int) []byte {
	start := uint32(0)
	if i > 0 {
		start = c.ends[i-1]
	}
	return c.data[start:c.ends[i]:c.ends[i]]
}

// at returns the cell of a row.
func (c *cells) at(row int) []byte { return c.cell(c.numberAt(row)) }

// numberAt returns the number of a row's cell.
func (c *cells) numberAt(row int) int {
	if c.choices != nil {
		return int(c.choices[row])
	}
	return row
}

// pad gives the rows before one an empty cell, unless they have one.
func (c *cells) pad(row int) {
	for len(c.ends) < row {
		c.ends = append(c.ends, uint32(len(c.data)))
	}
}

// add appends to the cell of the last row, or starts that of a later one.
func (c *cells) add(row int, data []byte) {
	c.pad(row + 1)
	c.data = append(c.data, data...)
	c.ends[row] = uint32(len(c.data))
}

// dictionary returns the column with each distinct cell once, or itself if most cells differ.
func (c *cells) dictionary() *cells {
	d, numbers := &cells{choices: make([]uint64, len(c.ends))}, map[string]uint64{}
	for row := range c.ends {
		cell := c.cell(row)
		number, known := numbers[string(cell)]
		if !known {
			number = uint64(len(numbers))
			numbers[string(cell)] = number
			d.add(int(number), cell)
		}
		if len(numbers) > 1+min(len(c.ends)/2, 256+row*3/4) {
			return c
		}
		d.choices[row] = number
	}
	return d
}

func (c *cells) encode() []byte {
	heads, tails := segment.Vector{Numbers: make([]uint64, len(c.ends))}, make([]uint64, len(c.ends))
	for i := range c.ends {
		cell := c.cell(i)
		head := max(0, len(cell)-tailBytes)
		heads.Numbers[i] = uint64(len(cell))
		heads.Data = append(heads.Data, cell[:head]...)
		for _, b := range cell[head:] {
			tails[i] = tails[i]<<8 | uint64(b)
		}
	}
	return segment.EncodeVectors(heads, segment.Vector{Numbers: tails}, segment.Vector{Numbers: c.choices})
}

func decodeCells(d *segment.VectorDecoder, section []byte, rows int) (*cells, error) {
	vectors, err := d.Decode(section, 3, 3*rows)
	if err != nil {
		return nil, err
	}
	lengths, heads, tails := vectors[0].Numbers, vectors[0].Data, vectors[1].Numbers
	c := &cells{data: d.Buffer(len(heads) + tailBytes*len(lengths)), ends: make([]uint32, len(lengths)),
		choices: vectors[2].Numbers}
	if len(tails) != len(lengths) || !c.covers(rows) {
		return nil, ErrCorrupt
	}
	data := c.data
	for i, length := range lengths {
		tail := min(length, tailBytes)
		head := length - tail
		if head > uint64(len(heads)) {
			return nil, ErrCorrupt
		}
		if head > 0 {
			data, heads = append(data, heads[:head]...), heads[head:]
		}
		end := len(data) + int(tail)
		data = binary.BigEndian.AppendUint64(data, tails[i]<<(8*(tailBytes-tail)))[:end]
		c.ends[i] = uint32(end)
	}
	c.data = data
	return c, nil
}

// covers reports whether each of some rows has a cell.
func (c *cells) covers(rows int) bool {
	if c.choices == nil {
		return len(c.ends) == rows
	}
	for _, choice := range c.choices {
		if choice >= uint64(len(c.ends)) {
			return false
		}
	}
	return len(c.choices) == rows
}
