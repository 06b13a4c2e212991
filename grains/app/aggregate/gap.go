package aggregate

import (
	"cmp"

	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// NewGap returns the sample that makes the windows around an event incomplete, because its value is not known.
func NewGap(at int64) Sample { return Sample{Time: at, Kind: gap} }

func noteGap(s *pb.Series, at int64) {
	at = max(1, at)
	s.FirstGap, s.LastGap = min(cmp.Or(s.FirstGap, at), at), max(s.LastGap, at)
}

// mergeGaps takes those up to an event time.
func mergeGaps(s, from *pb.Series, until int64) {
	if from.FirstGap != 0 && from.FirstGap <= until {
		noteGap(s, from.FirstGap)
		noteGap(s, min(from.LastGap, until))
	}
}

func (w *window) mayHaveGap() bool {
	return w.series.LastGap != 0 && w.series.LastGap > w.start && w.series.FirstGap <= w.end
}
