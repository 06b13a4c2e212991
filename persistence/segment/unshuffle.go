package segment

// unshuffle returns the records of a shuffled part, unless they exceed limit bytes. It never returns nil without an
// error.
func unshuffle(data []byte, limit uint64, mem *scratch) ([]byte, error) {
	u := newUnpacker(&codec{reading: true}, data)
	knownSize, orderSize, count := u.get(), u.get(), u.get()
	known, order := cursor{rest: u.stream(knownSize)}, cursor{rest: u.stream(orderSize)}
	var columns []cells
	var planes [][]byte
	var size uint64
	for ; count > 0 && !u.bad; count-- {
		width, n := u.get(), u.get()
		stride := max(width, 1)
		if width > maxCell || n > (limit-size)/stride {
			return nil, errMalformed
		}
		c := cells{int(width), mem.take(int(n * stride))}
		for offset := 0; offset < int(stride) && !u.bad; offset++ {
			planes = u.plane(c.data, offset, int(stride), planes)
		}
		columns, size = append(columns, c), size+n*stride
	}
	layouts, ok := readLayouts(known, columns)
	if !ok || u.bad || len(u.header)+len(u.short)+len(u.long) > 0 {
		return nil, errMalformed
	}
	rows := mem.take(int(size))[:0]
	for len(order.rest) > 0 {
		id := order.number()
		if order.bad || id >= uint64(len(layouts)) {
			return nil, errMalformed
		}
		for _, p := range layouts[id] {
			from := p.column.data
			if p.length > uint64(len(from)) {
				return nil, errMalformed
			}
			rows, p.column.data = appendPiece(rows, from, int(p.length)), from[p.length:]
		}
	}
	if uint64(len(rows)) != size {
		return nil, errMalformed
	}
	return rows, nil
}

// plane fills one byte of every cell, and returns the stored planes so far.
func (u *unpacker) plane(data []byte, offset, stride int, stored [][]byte) [][]byte {
	var plane []byte
	switch how := u.get(); {
	case how == constantPlane:
		for i, b := offset, byte(u.get()); i < len(data); i += stride {
			data[i] = b
		}
		return stored
	case how == storedPlane:
		plane = u.stream(uint64(len(data) / stride))
		stored = append(stored, plane)
	case how-firstCopy < uint64(len(stored)):
		plane = stored[how-firstCopy]
	}
	if u.require(len(plane)*stride == len(data)) {
		for i, b := range plane {
			data[i*stride+offset] = b
		}
	}
	return stored
}

// piece is the next bytes of a column.
type piece struct {
	column *cells
	length uint64
}

func readLayouts(known cursor, columns []cells) (layouts [][]piece, ok bool) {
	for len(known.rest) > 0 {
		var layout []piece
		for in := (cursor{rest: known.take(known.number())}); len(in.rest) > 0; {
			i := in.number()
			if i >= uint64(len(columns)) {
				return nil, false
			}
			p := piece{&columns[i], uint64(columns[i].width)}
			if p.length == 0 {
				p.length = in.number()
			}
			if in.bad || p.length == 0 {
				return nil, false
			}
			layout = append(layout, p)
		}
		layouts = append(layouts, layout)
	}
	return layouts, !known.bad
}
