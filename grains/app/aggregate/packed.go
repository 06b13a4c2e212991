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
//	layout    bytes, in either form
//	size      of the times and series, in 4 bytes, little-endian
//	times     count, unit, then each distinct time of a sample, in order, as the difference* from the last in units
//	series    count, then for each:
//	          id, number of samples, flags
//	          summary  bytes: a Series with only tiles, rest, gaps, and a newest that is not the last sample's time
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
	// With a compact layout it may always reach minTail bytes. That many take no more room than they would when packed.
	minTail = 64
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

// pack returns the packed form of an entity. It is valid until the next call.
func (w *scratch) pack(layout []byte, all []*pb.Series) []byte {
	data := protowire.AppendBytes(w.data[:0], layout)
	data = append(data, 0, 0, 0, 0)
	start := len(data)
	w.collectTimes(all)
	unit := unitOf(w.times)
	data = binary.AppendUvarint(data, uint64(len(w.times)))
	data = binary.AppendUvarint(data, uint64(unit))
	var last int64
	for _, t := range w.times {
		if unit > 1 {
			t /= unit
		}
		data = binary.AppendVarint(data, t-last)
		last = t
	}
	data = binary.AppendUvarint(data, uint64(len(all)))
	for _, s := range all {
		data = w.appendSeries(data, s)
	}
	binary.LittleEndian.PutUint32(data[start-4:], uint32(len(data)-start))
	w.data = data
	return data
}

// packEmpty returns a packed entity without series, and with room for its tail.
func packEmpty(layout []byte) []byte {
	const rest = "\x03\x00\x00\x00" + "\x00\x01" + "\x00" // size, times and series
	data := make([]byte, 0, protowire.SizeBytes(len(layout))+len(rest)+minTail)
	return append(protowire.AppendBytes(data, layout), rest...)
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

// withTail appends an update to a packed entity, or returns nil if it is time to pack it again.
func withTail(packed, samples []byte) []byte {
	layout, body, tail, err := split(packed)
	limit := len(body) / tailShare
	if isCompact(layout) {
		limit = max(limit, minTail)
	}
	size, free := protowire.SizeBytes(len(samples)), limit-len(tail)
	if err != nil || size > free {
		return nil
	}
	if cap(packed)-len(packed) < size { // append would grow it by more than the tail can use
		packed = append(slices.Grow([]byte(nil), len(packed)+free), packed...)
	}
	return protowire.AppendBytes(packed, samples)
}

// overwrite copies a packed entity into the memory of its predecessor, if that has about the right size.
func overwrite(old, packed []byte) []byte {
	if len(packed) > cap(old) || len(packed) < cap(old)*3/4 {
		old = nil
	}
	return append(old[:0], packed...)
}

func appendSummary(data []byte, m *pb.Series) []byte {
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
		if len(w.times) > known {
			slices.Sort(w.times)
			w.times = slices.Compact(w.times)
		}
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
	summary := &w.summary
	summary.Tiles, summary.Rest, summary.Newest = s.Tiles, s.Rest, s.Newest
	summary.FirstGap, summary.LastGap = s.FirstGap, s.LastGap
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
	data = appendSummary(data, summary)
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
