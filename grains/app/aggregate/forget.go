package aggregate

import (
	"slices"

	"github.com/cespare/xxhash/v2"

	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// A forgotten sample still counts in its series, but first, last and top no longer return it.

// forgottenText replaces the text of such a sample. In a sample from an event, that text has its hash as the value.
const forgottenText = "\x00"

var forgottenHash = int64(xxhash.Sum64String(forgottenText))

func (s Sample) isForgotten() bool { return s.Text == forgottenText && s.Value != forgottenHash }

// Forget applies a [pb.Forget] to an unpacked entity, except for the samples after an event time.
func Forget(e *pb.Entity, samples []byte, until int64) {
	set := Of(e)
	Samples(&pb.Update{Samples: samples}, func(id uint32, sample Sample) {
		if i, ok := set.search(id); ok && sample.Time <= until {
			shape, _ := set.shape(id)
			series{e.Series[i], shape}.forget(sample)
		}
	})
}

func (s series) forget(sample Sample) {
	for i := after(s.Times, sample.Time-1); i < len(s.Times) && s.Times[i] == sample.Time; i++ {
		if s.Values[i] != sample.Value || sampleAt(s.Series, i).isForgotten() {
			continue
		}
		s.Texts = append(s.Texts, make([]string, len(s.Times)-len(s.Texts))...)
		s.Texts[i] = forgottenText
		if s.shape != nil && !s.shape.Moments && !s.shape.Distinct {
			s.Values[i] = 0
		}
		return
	}
	// Tiles from combiners may overlap. Lowering a count in each of them keeps it a lower bound.
	for _, t := range summaries(s.Series) {
		if t.First <= sample.Time && sample.Time <= t.Last {
			forgetInTile(t, s.shape, sample)
		}
	}
}

func forgetInTile(t *pb.Tile, shape *pb.Shape, sample Sample) {
	if shape.GetFirst() && t.First == sample.Time && t.FirstValue == sample.Value {
		t.FirstValue, t.FirstText = 0, forgottenText
	}
	i, found := slices.BinarySearch(t.TopValues, sample.Value)
	if !found {
		return
	}
	if t.TopCounts[i] > 1 {
		t.TopCounts[i]--
		return
	}
	t.TopValues = slices.Delete(t.TopValues, i, i+1)
	t.TopCounts = slices.Delete(t.TopCounts, i, i+1)
	if len(t.TopTexts) > 0 {
		t.TopTexts = slices.Delete(t.TopTexts, i, i+1)
	}
}
