package segment

// unshuffle returns the records of a shuffled part, unless they exceed limit bytes. It never returns nil without an
// error.
func unshuffle(data []byte, limit uint64, mem *scratch) ([]byte, error) {
	u := newUnpacker(&codec{reading: true}, data)
	knownSize, orderSize, count := u.get(), u.get(), u.get()
	known, order := cursor{rest: u.stream(knownSize)}, cursor{rest: u.stream(orderSize)}
	var columns []source
	var planes [][]byte
	var size uint64
	for ; count > 0 && !u.bad; count-- {
		width, n := u.get(), u.get()
		stride := max(width, 1)
		if width > maxCell || n > (limit-size)/stride {
			return nil, errMalformed
		}
		c := cells{int(width), mem.take(int(n * stride))}
		planes = u.fillCells(c.data, int(stride), planes)
		columns, size = append(columns, source{cells: c}), size+n*stride
	}
	var layouts [][]byte
	for len(known.rest) > 0 {
		layouts = append(layouts, known.take(known.number()))
	}
	if known.bad || u.bad || len(u.header)+len(u.short)+len(u.long) > 0 {
		return nil, errMalformed
	}
	rows, ok := mem.take(int(size))[:0], true
	for ok && len(order.rest) > 0 {
		id := order.number()
		if order.bad || id >= uint64(len(layouts)) {
			return nil, errMalformed
		}
		rows, ok = appendRow(rows, layouts[id], columns)
	}
	if !ok || uint64(len(rows)) != size {
		return nil, errMalformed
	}
	return rows, nil
}

// fillCells reads the planes of a column, and returns the stored planes so far. Most planes repeat one byte, so it
// copies a cell with those, and then sets the others.
func (u *unpacker) fillCells(data []byte, stride int, stored [][]byte) [][]byte {
	var constant [maxCell]byte
	var varying [maxCell][]byte
	for offset := range stride {
		switch how := u.get(); {
		case how == constantPlane:
			constant[offset] = byte(u.get())
			continue
		case how == storedPlane:
			varying[offset] = u.stream(uint64(len(data) / stride))
			stored = append(stored, varying[offset])
		case how-firstCopy < uint64(len(stored)):
			varying[offset] = stored[how-firstCopy]
		}
		if !u.require(len(varying[offset])*stride == len(data)) {
			return stored
		}
	}
	if stride == 1 && varying[0] != nil {
		copy(data, varying[0])
		return stored
	}
	for filled := copy(data, constant[:stride]); filled < len(data); {
		filled += copy(data[filled:], data[:filled])
	}
	for offset, plane := range varying[:stride] {
		for i, b := range plane {
			data[i*stride+offset] = b
		}
	}
	return stored
}

// source is a column from which rows take their pieces.
type source struct {
	cells
	taken int
}

// appendRow appends the pieces of a layout, and reports whether the columns have them.
func appendRow(rows, layout []byte, columns []source) (_ []byte, ok bool) {
	for in := (cursor{rest: layout}); len(in.rest) > 0; {
		i := in.number()
		if i >= uint64(len(columns)) {
			return nil, false
		}
		c := &columns[i]
		length, from := uint64(c.width), c.data[c.taken:]
		if length == 0 {
			length = in.number()
		}
		if in.bad || length == 0 || length > uint64(len(from)) {
			return nil, false
		}
		rows, c.taken = appendPiece(rows, from, int(length)), c.taken+int(length)
	}
	return rows, true
}
