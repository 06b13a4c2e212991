package aggregate

import (
	"encoding/binary"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/internal/memo"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// An encoded layout is either in protobuf's wire form, or compact. A compact one is a sequence of varints:
//
//	0         which starts no protobuf message
//	revision, last series
//	shapes    up to the end, each with:
//	          id         as the difference from the one before
//	          flags      bit 0 if keep_last follows, then a bit for each of flagsOf
//	          keep_last
//	          windows    count, then each as 4 times its length in one of windowUnits, plus the number of that unit
//
// The bytes are journaled, so a change needs a new version of the entity kind.
const compactTag = 0

var windowUnits = [...]time.Duration{24 * time.Hour, time.Hour, time.Minute, time.Microsecond}

// flagsOf has the common flags first, so that they fit in one byte.
func flagsOf(s *pb.Shape) []*bool {
	return []*bool{&s.AllTime, &s.Doubles, &s.Moments, &s.Distinct, &s.Texts, &s.Labels, &s.Quantiles, &s.Top, &s.First,
		&s.Adjusted}
}

func isCompact(layout []byte) bool { return len(layout) > 0 && layout[0] == compactTag }

// CompactLayout returns the compact form of a layout in wire form, or the same form if the compact one cannot express
// it. The caller must not modify the result.
func CompactLayout(data []byte) []byte {
	if len(data) == 0 {
		return nil
	}
	return compactLayouts.Get(data)
}

var compactLayouts = memo.New(func(data string) []byte {
	layout := SharedLayout([]byte(data))
	compact := encodeCompact(layout)
	if !proto.Equal(decodeCompact(compact), layout) {
		return []byte(data)
	}
	return compact
})

func encodeCompact(layout *pb.Layout) []byte {
	numbers := []uint64{compactTag, layout.Revision, uint64(layout.LastSeries)}
	var id uint32
	for _, s := range layout.Shapes {
		flags := uint64(min(s.KeepLast, 1))
		for i, set := range flagsOf(s) {
			if *set {
				flags |= 2 << i
			}
		}
		numbers, id = append(numbers, uint64(s.Id-id), flags), s.Id
		if s.KeepLast > 0 {
			numbers = append(numbers, uint64(s.KeepLast))
		}
		numbers = append(numbers, uint64(len(s.Windows)))
		for _, window := range s.Windows {
			unit := 0
			for window%windowUnits[unit].Microseconds() != 0 {
				unit++
			}
			numbers = append(numbers, uint64(window/windowUnits[unit].Microseconds())<<2|uint64(unit))
		}
	}
	var data []byte
	for _, n := range numbers {
		data = binary.AppendUvarint(data, n)
	}
	return data
}

// decodeCompact returns nil for a corrupt layout.
func decodeCompact(data []byte) *pb.Layout {
	u := &unpacker{data: data[1:]}
	layout := &pb.Layout{Revision: u.number(), LastSeries: uint32(u.number())}
	for id := uint32(0); len(u.data) > 0; {
		id += uint32(u.number())
		s, flags := &pb.Shape{Id: id}, u.number()
		for i, set := range flagsOf(s) {
			*set = flags&(2<<i) != 0
		}
		if flags&1 != 0 {
			s.KeepLast = uint32(u.number())
		}
		for range u.upTo(len(u.data)) {
			window := u.number()
			s.Windows = append(s.Windows, int64(window>>2)*windowUnits[window&3].Microseconds())
		}
		layout.Shapes = append(layout.Shapes, s)
	}
	if u.err != nil {
		return nil
	}
	return layout
}

// layouts has nil for a corrupt one.
var layouts = memo.New(func(text string) *pb.Layout {
	data := []byte(text)
	if isCompact(data) {
		return decodeCompact(data)
	}
	layout := &pb.Layout{}
	err := layout.UnmarshalVT(data)
	if err != nil {
		return nil
	}
	return layout
})

// SharedLayout decodes a journaled layout, or returns nil for none. Layouts never change, so entities share one copy,
// which saves memory and cache misses.
func SharedLayout(data []byte) *pb.Layout { return must(decodeLayout(data)) }

func decodeLayout(data []byte) (*pb.Layout, error) {
	if len(data) == 0 {
		return nil, nil
	}
	layout := layouts.Get(data)
	if layout == nil {
		return nil, errPacked
	}
	return layout, nil
}
