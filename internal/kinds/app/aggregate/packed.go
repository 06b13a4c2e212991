package aggregate

import (
	"encoding/binary"
	"errors"
	"math"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"

	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// A packed entity is a sequence of varints. Those marked * are zigzag encoded, and bytes follow their length.
//
//	layout    bytes
//	size      of the times and series, in 4 bytes, little-endian
//	times     count, unit, then each distinct time of a sample, in order, as the difference* from the last in units
//	series    count, then for each:
//	          id, number of samples, flags
//	          summary  bytes: a Series with only tiles, rest, and a newest that is not the last sample's time
//	          times    for each sample, how far its time is from the last in the column; with consecutive only the first
//	          values*  none with allZero; with repeating each follows a 0, or is replaced by how far back it occurred
//	          texts    bytes for each sample, with withTexts
//	tail      later updates, each as bytes
//
// The bytes are part of the state, so a change needs a new version of the entity kind.
const (
	consecutive = 1 << iota
	allZero
	repeating
	withTexts
)

const (
	// maxPacked samples, over all series, take some microseconds to unpack for each read and update.
	maxPacked = 1024
	// maxRepeat keeps a reference to an earlier value in one byte.
	maxRepeat = 127
	// The tail may reach one part in tailShare of the rest, which spreads the cost of packing over several updates.
	tailShare = 12
	// room for added samples follows each unpacked column.
	room = 8
)

var errPacked = errors.New("the packed state of the entity is corrupt")

// packable reports whether an unpacked entity is small.
func packable(e *pb.Entity) bool {
	samples := 0
	for _, s := range e.Series {
		samples += len(s.Times) + 16*len(s.Tiles)
	}
	return samples <= maxPacked
}

// scratch is the memory for one unpacked entity.
type scratch struct {
	entity  pb.Entity
	series  []*pb.Series
	times   []int64
	numbers []int64
	data    []byte
}

// pack returns the packed form of an entity.
func (w *scratch) pack(e *pb.Entity) []byte {
	data := appendMessage(w.data[:0], e.Layout)
	data = append(data, 0, 0, 0, 0)
	start := len(data)
	w.collectTimes(e.Series)
	unit := unitOf(w.times)
	data = binary.AppendUvarint(data, uint64(len(w.times)))
	data = binary.AppendUvarint(data, uint64(unit))
	var last int64
	for _, t := range w.times {
		data = binary.AppendVarint(data, t/unit-last)
		last = t / unit
	}
	data = binary.AppendUvarint(data, uint64(len(e.Series)))
	for _, s := range e.Series {
		data = w.appendSeries(data, s)
	}
	binary.LittleEndian.PutUint32(data[start-4:], uint32(len(data)-start))
	w.data = data
	return slices.Clone(data)
}

// split returns the parts of a packed entity.
func split(packed []byte) (layout, body, tail []byte, _ error) {
	layout, n := protowire.ConsumeBytes(packed)
	if n < 0 || len(packed) < n+4 {
		return nil, nil, nil, errPacked
	}
	size, rest := binary.LittleEndian.Uint32(packed[n:]), packed[n+4:]
	if uint64(size) > uint64(len(rest)) {
		return nil, nil, nil, errPacked
	}
	return layout, rest[:size], rest[size:], nil
}

// withTail returns a copy of a packed entity with one more update, or nil if it is time to pack it again.
func withTail(packed, samples []byte) []byte {
	_, body, tail, err := split(packed)
	size := protowire.SizeBytes(len(samples))
	if err != nil || len(tail)+size > len(body)/tailShare {
		return nil
	}
	return protowire.AppendBytes(append(make([]byte, 0, len(packed)+size), packed...), samples)
}

func appendMessage(data []byte, m interface {
	SizeVT() int
	MarshalToSizedBufferVT([]byte) (int, error)
},
) []byte {
	size := m.SizeVT()
	data = slices.Grow(binary.AppendUvarint(data, uint64(size)), size)
	end := len(data) + size
	_, _ = m.MarshalToSizedBufferVT(data[len(data):end]) // it cannot fail
	return data[:end]
}

// collectTimes sets the column of times. Usually one series has them all.
func (w *scratch) collectTimes(all []*pb.Series) {
	w.times = w.times[:0]
	for _, s := range all {
		known, i := len(w.times), 0
		for _, t := range s.Times {
			for i < known && w.times[i] < t {
				i++
			}
			if i == known || w.times[i] != t {
				w.times = append(w.times, t)
			}
		}
		slices.Sort(w.times)
		w.times = slices.Compact(w.times)
	}
}

func unitOf(times []int64) int64 {
	unit := int64(1e6)
	for _, t := range times {
		for unit > 1 && t%unit != 0 {
			unit /= 1000
		}
	}
	return unit
}

func (w *scratch) appendSeries(data []byte, s *pb.Series) []byte {
	n, flags, first := len(s.Times), valueFlags(s), 0
	summary := pb.Series{Tiles: s.Tiles, Rest: s.Rest, Newest: s.Newest}
	if n > 0 {
		first, _ = slices.BinarySearch(w.times, s.Times[0])
		if slices.Equal(s.Times, w.times[first:min(first+n, len(w.times))]) {
			flags |= consecutive
		}
		if s.Newest == s.Times[n-1] {
			summary.Newest = 0
		}
	}
	for _, number := range [...]int{int(s.Id), n, flags} {
		data = binary.AppendUvarint(data, uint64(number))
	}
	data = appendMessage(data, &summary)
	if flags&consecutive != 0 {
		data = binary.AppendUvarint(data, uint64(first))
	}
	for i, at := 0, 0; flags&consecutive == 0 && i < n; i++ {
		from := at
		for w.times[at] != s.Times[i] {
			at++
		}
		data = binary.AppendUvarint(data, uint64(at-from))
	}
	for i := 0; flags&allZero == 0 && i < n; i++ {
		data = appendValue(data, s.Values[:i+1], flags&repeating != 0)
	}
	for i := 0; flags&withTexts != 0 && i < n; i++ {
		data = protowire.AppendString(data, textAt(s.Texts, i))
	}
	return data
}

func valueFlags(s *pb.Series) (flags int) {
	if !slices.ContainsFunc(s.Values, func(v int64) bool { return v != 0 }) {
		flags = allZero
	} else if v := s.Values[0]; v > math.MaxInt32 || v < math.MinInt32 { // hashes, times or doubles
		flags = repeating
	}
	if len(s.Texts) > 0 {
		flags |= withTexts
	}
	return flags
}

// appendValue appends the last of some values.
func appendValue(data []byte, values []int64, repeats bool) []byte {
	last := len(values) - 1
	if !repeats {
		return binary.AppendVarint(data, values[last])
	}
	for back := 1; back <= min(last, maxRepeat); back++ {
		if values[last-back] == values[last] {
			return append(data, byte(back))
		}
	}
	return binary.AppendVarint(append(data, 0), values[last])
}

// unpacker reads a packed entity. After an error it returns zeros.
type unpacker struct {
	data []byte
	err  error
}

func (u *unpacker) fail() { u.data, u.err = nil, errPacked }

func (u *unpacker) number() uint64 {
	v, n := protowire.ConsumeVarint(u.data)
	if n < 0 {
		u.fail()
		return 0
	}
	u.data = u.data[n:]
	return v
}

func (u *unpacker) signed() int64 { return protowire.DecodeZigZag(u.number()) }

func (u *unpacker) upTo(limit int) int {
	v := u.number()
	if limit < 0 || v > uint64(limit) {
		u.fail()
		return 0
	}
	return int(v)
}

func (u *unpacker) bytes() []byte {
	v, n := protowire.ConsumeBytes(u.data)
	if n < 0 {
		u.fail()
		return nil
	}
	u.data = u.data[n:]
	return v
}

// unpack returns an entity with only a layout and series. It is valid until the next call.
func (w *scratch) unpack(packed []byte) (*pb.Entity, error) {
	encodedLayout, body, tail, err := split(packed)
	if err != nil {
		return nil, err
	}
	layout, err := decodeLayout(encodedLayout)
	if err != nil {
		return nil, errPacked
	}
	u := &unpacker{data: body}
	w.times, w.numbers = w.times[:0], w.numbers[:0]
	count, unit := u.upTo(maxPacked), int64(u.number())
	var last int64
	for range count {
		last += u.signed()
		w.times = append(w.times, last*unit)
	}
	count = u.upTo(len(u.data))
	for len(w.series) < count {
		w.series = append(w.series, &pb.Series{})
	}
	for i, left := 0, maxPacked; i < count && u.err == nil; i++ {
		w.unpackSeries(u, w.series[i], left)
		left -= len(w.series[i].Times)
	}
	w.entity.Layout, w.entity.Series = layout, append(w.entity.Series[:0], w.series[:count]...)
	if u.err != nil {
		return nil, u.err
	}
	return &w.entity, w.applyTail(tail)
}

func (w *scratch) applyTail(tail []byte) (err error) {
	defer func() {
		if recover() != nil { // from a corrupt update
			err = errPacked
		}
	}()
	u := &unpacker{data: tail}
	for len(u.data) > 0 {
		Of(&w.entity).Apply(&pb.Update{Samples: u.bytes()})
	}
	return u.err
}

func (w *scratch) column(n int) []int64 {
	if cap(w.numbers)-len(w.numbers) < n+room {
		w.numbers = make([]int64, 0, 2*(cap(w.numbers)+n+room))
	}
	start := len(w.numbers)
	w.numbers = w.numbers[:start+n+room]
	return w.numbers[start : start+n : start+n+room]
}

func (w *scratch) unpackSeries(u *unpacker, s *pb.Series, limit int) {
	id, n, flags := uint32(u.number()), u.upTo(limit), u.number()
	*s = pb.Series{}
	if s.UnmarshalVT(u.bytes()) != nil {
		u.fail()
	}
	s.Id, s.Times, s.Values, s.Texts = id, w.column(n), w.column(n), nil
	for i, at := 0, 0; i < n && u.err == nil; i++ {
		if i == 0 || flags&consecutive == 0 {
			at += u.upTo(len(w.times))
		} else {
			at++
		}
		if at >= len(w.times) {
			u.fail()
			return
		}
		s.Times[i] = w.times[at]
	}
	clear(s.Values)
	for i := 0; flags&allZero == 0 && i < n; i++ {
		back := 0
		if flags&repeating != 0 {
			back = u.upTo(i)
		}
		if back > 0 {
			s.Values[i] = s.Values[i-back]
		} else {
			s.Values[i] = u.signed()
		}
	}
	for i := 0; flags&withTexts != 0 && i < n; i++ {
		s.Texts = append(s.Texts, string(u.bytes()))
	}
	if n > 0 && s.Newest == 0 {
		s.Newest = max(0, s.Times[n-1])
	}
}
