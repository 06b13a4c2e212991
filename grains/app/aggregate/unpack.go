package aggregate

import (
	"encoding/binary"
	"math"
	"math/bits"

	"google.golang.org/protobuf/encoding/protowire"

	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// restTag starts the summary of a series that has a rest and no tiles.
const restTag = 6<<3 | byte(protowire.BytesType)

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

// allSigned fills a column. It decodes a word at a time, because the CPU cannot predict the lengths of the varints.
func (u *unpacker) allSigned(column []int64) {
	data, at := u.data, 0
	for i := range column {
		var word, ends uint64
		if at+8 <= len(data) {
			word = binary.LittleEndian.Uint64(data[at : at+8])
			ends = ^word & 0x8080808080808080
		}
		if ends == 0 {
			u.data = data[at:]
			column[i] = u.signed()
			data, at = u.data, 0
			continue
		}
		at += bits.TrailingZeros64(ends)>>3 + 1
		word &= ends ^ (ends - 1)
		word = word&0x007f007f007f007f | word&0x7f007f007f007f00>>1
		word = word&0x00003fff00003fff | word&0x3fff00003fff0000>>2
		word = word&0x000000000fffffff | word&0x0fffffff00000000>>4
		column[i] = protowire.DecodeZigZag(word)
	}
	u.data = data[at:]
}

func (u *unpacker) upTo(limit int) int {
	if len(u.data) > 0 && int(u.data[0]) <= min(limit, math.MaxInt8) { // most have one byte
		v := u.data[0]
		u.data = u.data[1:]
		return int(v)
	}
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

// unpack returns an entity with only a layout and series, and room for some updates. It is valid until the next call.
func (w *scratch) unpack(packed []byte, updates int) (*pb.Entity, error) {
	encodedLayout, body, tail, err := split(packed)
	if err != nil {
		return nil, err
	}
	layout, err := decodeLayout(encodedLayout)
	if err != nil {
		return nil, errPacked
	}
	u := &unpacker{data: body}
	view := w.reset(layout, updates+countUpdates(tail))
	times, unit := w.column(u.upTo(maxPacked)), int64(u.number())
	u.allSigned(times)
	var last int64
	for i, step := range times {
		last += step
		times[i] = last * unit
	}
	for count, left := u.upTo(len(u.data)), maxPacked; count > 0 && u.err == nil; count-- {
		s := w.unpackSeries(u, times, left)
		view.Series = append(view.Series, s)
		left -= len(s.Times)
	}
	if u.err != nil {
		return nil, u.err
	}
	return view, w.applyTail(tail)
}

func countUpdates(tail []byte) (n int) {
	for u := (unpacker{data: tail}); len(u.data) > 0 && n < maxPacked; n++ {
		u.bytes()
	}
	return n
}

func (w *scratch) applyTail(tail []byte) (err error) {
	defer func() {
		if recover() != nil { // from a corrupt update
			err = errPacked
		}
	}()
	u := &unpacker{data: tail}
	for len(u.data) > 0 {
		w.set().Apply(&pb.Update{Samples: u.bytes()})
	}
	return u.err
}

func (w *scratch) unpackSeries(u *unpacker, times []int64, limit int) *pb.Series {
	id, n, flags := uint32(u.number()), u.upTo(limit), u.number()
	s, summary := w.nextSeries(), u.bytes()
	if len(summary) > 0 && summary[0] == restTag {
		s.rest = pb.Tile{}
		s.Rest = &s.rest
	}
	err := s.UnmarshalVT(summary)
	if err != nil {
		u.fail()
	}
	s.Id, s.Times, s.Values, s.Texts = id, w.column(n), w.column(n), nil
	if n == 0 {
		return &s.Series
	}
	u.times(s.Times, times, flags)
	u.values(s.Values, flags)
	if flags&withTexts != 0 {
		s.Texts = u.appendTexts(s.textColumn(n+w.room), n)
	}
	if s.Newest == 0 {
		s.Newest = max(0, s.Times[n-1])
	}
	return &s.Series
}

// times fills a column from the distinct times of all series.
func (u *unpacker) times(column, all []int64, flags uint64) {
	if flags&consecutive != 0 {
		first := u.upTo(len(all) - len(column))
		copy(column, all[first:])
		return
	}
	for i := range column {
		all = all[u.upTo(len(all)-1):]
		if u.err != nil {
			return
		}
		column[i] = all[0]
	}
}

func (u *unpacker) values(column []int64, flags uint64) {
	switch {
	case flags&allZero != 0:
		clear(column)
	case flags&repeating == 0:
		u.allSigned(column)
	default:
		for i := range column {
			back := u.upTo(i)
			if back > 0 {
				column[i] = column[i-back]
			} else {
				column[i] = u.signed()
			}
		}
	}
}

// appendTexts reads n texts, which share one allocation.
func (u *unpacker) appendTexts(column []string, n int) []string {
	again := *u
	for range n {
		u.bytes()
	}
	start := len(again.data)
	all := string(again.data[:start-len(u.data)])
	for range n {
		size := len(again.bytes())
		end := start - len(again.data)
		column = append(column, all[end-size:end])
	}
	return column
}
