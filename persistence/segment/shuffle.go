package segment

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/granary-dev/granary/internal/steps"
)

// maxCell is the longest piece of a record that is stored in byte planes.
const maxCell = 64

// How a plane is stored. Higher values refer to an earlier plane.
const (
	constantPlane = iota
	storedPlane
	firstCopy
)

// The atoms of each field, by presence bit: u is a varint, b bytes, 8 a digest, m a payload, h headers and e effects.
// Only the size of a part depends on them, because its layouts say where the cuts are.
var (
	recordFields = []string{"u", "ub", "u", "u", "u", "u", "u", "u", "b", "uu", "u", "uuu", "uuub", "u", "b", "h", "u",
		"u", "8", "m", "e"}
	effectFields = []string{"ub", "u", "m", "u", "u", "u", "b", "u"}
)

// Pieces share a column if they have the same slot and length. A field has four slots, and a payload payloadSlots.
const (
	payloadSlots = 32
	effectSlot   = 128
	restSlot     = 255
)

// shuffler cuts records into pieces and stores the same byte of similar pieces together. That halves their compressed
// size, and needs no decoding.
type shuffler struct {
	slots   [restSlot + 1][maxCell + 1]uint16 // columns by slot and width, from 1
	columns []cells
	layouts map[string]uint64
	// known has the distinct layouts, and order has the number of each record's.
	known, order []byte

	in     cursor
	uncut  []byte // the end of the record, from the last cut
	layout []byte
}

// cells is a column of pieces with one width. Width 0 means any length.
type cells struct {
	width int
	data  []byte
}

// shuffle returns the stored form of a part.
func (s *shuffler) shuffle(rows []byte, work *steps.Counter) []byte {
	*s = shuffler{columns: s.columns[:0], layouts: map[string]uint64{}, known: s.known[:0], order: s.order[:0]}
	for all := (cursor{rest: rows}); len(all.rest) > 0; {
		s.add(all.row())
		work.Small()
	}
	mem := newScratch()
	defer mem.release()
	p := packer{frames: mem.take(len(rows))[:0]}
	p.put(uint64(len(s.known)), uint64(len(s.order)), uint64(len(s.columns)))
	p.stream(s.known)
	p.stream(s.order)
	var planes [][]byte
	earlier := map[uint64]int{} // by hash
	for _, c := range s.columns {
		work.Step()
		stride := max(c.width, 1)
		p.put(uint64(c.width), uint64(len(c.data)/stride))
		for plane := range slices.Chunk(transpose(c.data, stride, mem), len(c.data)/stride) {
			if bytes.Equal(plane[1:], plane[:len(plane)-1]) {
				p.put(constantPlane, uint64(plane[0]))
				continue
			}
			hash := xxhash.Sum64(plane)
			if i, ok := earlier[hash]; ok && bytes.Equal(planes[i], plane) { // such as a field that a turn passes on
				p.put(firstCopy + uint64(i))
				continue
			}
			earlier[hash], planes = len(planes), append(planes, plane)
			p.put(storedPlane)
			p.stream(plane)
		}
	}
	return p.finish()
}

// appendPiece appends the first n bytes of src, and may overwrite the spare capacity of dst. Most pieces are so short
// that a call to copy them would cost more than copying a fixed size.
func appendPiece(dst, src []byte, n int) []byte {
	const size = 16
	spare := dst[len(dst):cap(dst)]
	if n > size || len(src) < size || len(spare) < size {
		return append(dst, src[:n]...)
	}
	*(*[size]byte)(spare) = [size]byte(src)
	return dst[:len(dst)+n]
}

// transpose returns the first byte of every cell, then the second, and so on.
func transpose(data []byte, width int, mem *scratch) []byte {
	if width == 1 {
		return data
	}
	planes, n := mem.take(len(data)), len(data)/width
	for offset := range width {
		plane := planes[offset*n:][:n]
		for i := range plane {
			plane[i] = data[i*width+offset]
		}
	}
	return planes
}

func (s *shuffler) add(row []byte) {
	s.in, s.uncut, s.layout = cursor{rest: row}, row, s.layout[:0]
	s.in.number() // the length
	s.fields(recordFields, 0)
	s.in.rest = nil
	s.cut(restSlot)
	id, ok := s.layouts[string(s.layout)]
	if !ok {
		id = uint64(len(s.layouts))
		s.layouts[string(s.layout)] = id
		s.known = append(binary.AppendUvarint(s.known, uint64(len(s.layout))), s.layout...)
	}
	s.order = binary.AppendUvarint(s.order, id)
}

// fields cuts up a record or an effect, whose slots start at base.
func (s *shuffler) fields(fields []string, base int) {
	s.in.number() // the type
	present, payload := s.in.number(), base+4*len(fields)+1
	s.cut(payload - 1)
	for i, atoms := range fields {
		for j := 0; present>>i&1 != 0 && j < len(atoms); j++ {
			switch atoms[j] {
			case 'u':
				s.in.number()
			case 'b':
				s.in.row()
			case '8':
				s.in.take(8)
			case 'm':
				s.payload(payload)
			case 'h':
				for n := 2 * s.in.number(); n > 0 && !s.in.bad; n-- {
					s.in.row()
				}
			case 'e':
				for n := s.in.number(); n > 0 && !s.in.bad; n-- {
					s.fields(effectFields, effectSlot)
				}
			}
			s.cut(base + 4*i + j)
		}
	}
}

// payload cuts off the first protobuf fields of a payload, if it has any, and passes the rest.
func (s *shuffler) payload(base int) {
	message := cursor{rest: s.in.take(s.in.number())}
	after := len(s.in.rest)
	s.cutBefore(base, after+len(message.rest))
	for range payloadSlots {
		tag := message.number()
		switch tag & 7 {
		case 0:
			message.number()
		case 1:
			message.take(8)
		case 2:
			message.row()
		case 5:
			message.take(4)
		default:
			return
		}
		if message.bad {
			return
		}
		s.cutBefore(base+int(tag>>3%payloadSlots), after+len(message.rest))
	}
}

func (s *shuffler) cut(slot int) { s.cutBefore(slot, len(s.in.rest)) }

// cutBefore moves all but the last bytes of the record to a column.
func (s *shuffler) cutBefore(slot, left int) {
	n := len(s.uncut) - left
	if n == 0 {
		return
	}
	width := n
	if n > maxCell {
		width = 0
	}
	id := &s.slots[slot][width]
	if *id == 0 {
		s.columns = slices.Grow(s.columns, 1)[:len(s.columns)+1] // with the buffer of an earlier part
		*id = uint16(len(s.columns))
		s.columns[*id-1] = cells{width, s.columns[*id-1].data[:0]}
	}
	c := &s.columns[*id-1]
	c.data, s.uncut = appendPiece(c.data, s.uncut, n), s.uncut[n:]
	if s.layout = binary.AppendUvarint(s.layout, uint64(*id-1)); width == 0 {
		s.layout = binary.AppendUvarint(s.layout, uint64(n))
	}
}
