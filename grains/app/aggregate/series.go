package aggregate

import (
	"cmp"
	"math/bits"
	"slices"
	"sort"
	"time"

	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const (
	// tilesPerWindow is the least number of tiles that a window spans.
	tilesPerWindow = 32
	// MinLateness is how late an event may be, at least, and still find the samples of its own windows.
	MinLateness = int64(24 * time.Hour / time.Microsecond)
)

// series is a series with its shape, which may be nil.
type series struct {
	*pb.Series
	shape *pb.Shape
}

func sampleAt(s *pb.Series, i int) Sample {
	sample := Sample{Time: s.Times[i], Value: s.Values[i]}
	if i < len(s.Texts) {
		sample.Text = s.Texts[i]
	}
	return sample
}

// after returns the index of the first time that is after t.
func after(times []int64, t int64) int {
	if len(times) == 0 || times[len(times)-1] <= t {
		return len(times)
	}
	return sort.Search(len(times), func(i int) bool { return times[i] > t })
}

// add keeps samples of the same time in order of arrival.
func (s series) add(sample Sample) {
	s.Newest = max(s.Newest, sample.Time)
	i := after(s.Times, sample.Time)
	if i == 0 && len(s.Times) >= MaxSamples && s.shape != nil {
		s.summarize(sample)
		return
	}
	if sample.Text != "" || len(s.Texts) > 0 {
		s.Texts = slices.Insert(append(s.Texts, make([]string, len(s.Times)-len(s.Texts))...), i, sample.Text)
	}
	if s.Times == nil {
		const few = 2
		both := make([]int64, 2*few)
		s.Times, s.Values = both[:0:few], both[few:few]
	}
	s.Times, s.Values = append(s.Times, sample.Time), append(s.Values, sample.Value)
	if i < len(s.Times)-1 {
		copy(s.Times[i+1:], s.Times[i:])
		copy(s.Values[i+1:], s.Values[i:])
		s.Times[i], s.Values[i] = sample.Time, sample.Value
	}
}

// moveFirst puts a sample before the others of its time.
func (s series) moveFirst(sample Sample) {
	first := after(s.Times, sample.Time-1)
	for i := after(s.Times, sample.Time) - 1; i >= first; i-- {
		if s.Values[i] != sample.Value {
			continue
		}
		rotate(s.Values[first : i+1])
		if len(s.Texts) > 0 {
			rotate(s.Texts[first : i+1])
		}
		break
	}
	for _, t := range summaries(s.Series) {
		if s.shapeOf(t).First && t.First == sample.Time && !firstOf(t).isForgotten() {
			t.FirstValue, t.FirstText = sample.Value, sample.Text
		}
	}
}

// rotate moves the last element to the front.
func rotate[T any](values []T) {
	last := values[len(values)-1]
	copy(values[1:], values)
	values[0] = last
}

// trim summarizes the samples beyond the cap and, with byAge, those that no window needs.
func (s series) trim(byAge bool) {
	if s.shape == nil {
		return
	}
	n := max(0, len(s.Times)-MaxSamples)
	if byAge && s.ages() {
		horizon := s.horizon()
		for n < len(s.Times)-int(s.shape.KeepLast) && s.Times[n] <= horizon {
			n++
		}
	}
	for i := range n {
		s.summarize(sampleAt(s.Series, i))
	}
	if s.Times, s.Values = s.Times[n:], s.Values[n:]; len(s.Texts) > 0 {
		clear(s.Texts[:n])
		s.Texts = s.Texts[n:]
	}
	if len(s.Tiles) > 0 && s.widthAt(s.Tiles[0].Last) < 0 {
		s.coalesce()
	}
}

// ages is false if a tile would make an aggregate approximate that never loses a sample by age.
func (s series) ages() bool {
	sketched := s.shape.Distinct || s.shape.Quantiles || s.shape.Top
	return !s.shape.AllTime || !sketched
}

// horizon returns the time up to which no window needs the samples.
func (s series) horizon() int64 {
	longest := s.longest()
	return s.Newest - longest - max(longest, MinLateness)
}

func (s series) longest() int64 {
	if len(s.shape.Windows) == 0 {
		return 0
	}
	return s.shape.Windows[len(s.shape.Windows)-1]
}

// widthAt returns the binary logarithm of the width of tiles at a time, or -1 if no window reaches it. Widths are
// powers of two, so that tiles merge exactly as they age. A quarter of a window is left for late events.
func (s series) widthAt(t int64) int {
	for _, window := range s.shape.Windows {
		if s.Newest-t <= window+window/4 {
			return bits.Len64(uint64(max(1, window/tilesPerWindow))) - 1
		}
	}
	return -1
}

func (s series) summarize(sample Sample) {
	width := s.widthAt(sample.Time)
	if width < 0 {
		rest, shape := s.rest()
		addSample(rest, shape, sample)
		return
	}
	i := sort.Search(len(s.Tiles), func(i int) bool { return s.Tiles[i].First > sample.Time })
	for _, t := range s.Tiles[max(0, i-1):min(i+1, len(s.Tiles))] {
		if s.fitTogether(min(t.First, sample.Time), max(t.Last, sample.Time)) {
			addSample(t, s.shape, sample)
			return
		}
	}
	t := &pb.Tile{}
	addSample(t, s.shape, sample)
	s.Tiles = slices.Insert(s.Tiles, i, t)
	s.coalesce()
}

func (s series) fitTogether(first, last int64) bool {
	width := s.widthAt(last)
	return width >= 0 && first>>width == last>>width
}

// timesOnly is the shape of a tile that only shows what has been dropped.
var timesOnly = &pb.Shape{}

func (s series) rest() (*pb.Tile, *pb.Shape) {
	if s.Rest == nil {
		s.Rest = &pb.Tile{}
	}
	if s.shape.GetAllTime() {
		return s.Rest, s.shape
	}
	return s.Rest, timesOnly
}

// coalesce merges the tiles that have aged into one cell.
func (s series) coalesce() {
	slices.SortStableFunc(s.Tiles, func(a, b *pb.Tile) int { return cmp.Compare(a.First, b.First) })
	if s.shape == nil {
		return
	}
	kept := s.Tiles[:0]
	for _, t := range s.Tiles {
		switch n := len(kept) - 1; {
		case s.widthAt(t.Last) < 0:
			rest, shape := s.rest()
			mergeTile(rest, shape, t)
		case n >= 0 && s.fitTogether(kept[n].First, max(kept[n].Last, t.Last)):
			mergeTile(kept[n], s.shape, t)
		default:
			kept = append(kept, t)
		}
	}
	clear(s.Tiles[len(kept):])
	s.Tiles = kept
}
