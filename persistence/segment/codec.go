package segment

import "errors"

var errMalformed = errors.New("malformed section")

// codec reads or writes the columns of one section. Its functions take pointers and work in both directions, so the
// two cannot disagree. Columns have no names: they are stored in the order of their first use.
type codec struct {
	reading bool
	bad     bool
	columns []*column
	used    int
}

// column is a series of similar values. It is also a node in a tree of columns, which grows as values need it.
type column struct {
	*codec
	numbers  []uint64
	data     []byte
	children []*column
	names    []string // of format 1
}

// column returns the next column.
func (c *codec) column() *column {
	if c.used == len(c.columns) {
		c.columns = append(c.columns, &column{codec: c})
		c.require(!c.reading)
	}
	c.used++
	return c.columns[c.used-1]
}

func (c *codec) require(ok bool) bool {
	if !ok {
		c.bad = true
	}
	return ok
}

// finish checks that reading succeeded and consumed every column.
func (c *codec) finish() error {
	for _, col := range c.columns {
		c.require(len(col.data) == 0 && len(col.numbers) == 0)
	}
	if c.bad {
		return errMalformed
	}
	return nil
}

// at returns a child column.
func (c *column) at(i int) *column {
	if i < len(c.children) && c.children[i] != nil {
		return c.children[i]
	}
	return c.addChild(i)
}

func (c *column) addChild(i int) *column {
	if i >= len(c.children) {
		c.children = append(c.children, make([]*column, i+1-len(c.children))...)
	}
	c.children[i] = c.column()
	return c.children[i]
}

type integer interface {
	~uint8 | ~uint32 | ~uint64 | ~int | ~int64
}

func number[T integer](c *column, v *T) {
	if !c.reading {
		c.numbers = append(c.numbers, uint64(*v))
	} else if c.require(len(c.numbers) > 0) {
		*v, c.numbers = T(c.numbers[0]), c.numbers[1:]
	}
}

// relative codes a number as its distance from an expected value.
func relative[T integer](c *column, v *T, expected T) {
	d := int64(*v) - int64(expected)
	number(c, &d)
	*v = expected + T(d)
}

// each codes the length of a list and calls code for its items, which must code at least one number.
func each[T any](c *column, items *[]T, code func(*T)) {
	n := len(*items)
	if number(c, &n); c.reading {
		*items = (*items)[:0]
	}
	for i := 0; i < n && !c.bad; i++ {
		if c.reading {
			*items = append(*items, *new(T))
		}
		code(&(*items)[i])
	}
}

func (c *column) flag(v *bool) {
	n := bit(*v, 1)
	number(c, &n)
	*v = n != 0
}

func bit(set bool, mask uint8) uint8 {
	if set {
		return mask
	}
	return 0
}

// bytes codes a value as it is, in a column that holds nothing else. When reading, the result aliases the section.
func (c *column) bytes(v *[]byte) {
	n := uint64(len(*v))
	if number(c, &n); !c.reading {
		c.data = append(c.data, *v...)
	} else if c.require(n <= uint64(len(c.data))) {
		*v, c.data = c.data[:n:n], c.data[n:]
	}
}

func (c *column) text(v *string) {
	if !c.reading {
		c.numbers, c.data = append(c.numbers, uint64(len(*v))), append(c.data, *v...)
		return
	}
	var data []byte
	c.bytes(&data)
	*v = string(data)
}
