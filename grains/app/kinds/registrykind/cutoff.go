package registrykind

import (
	"github.com/granary-dev/granary/grains/app/plan"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// CutoffOf returns the event time before which a type of event is skipped, or 0.
func CutoffOf(cutoffs []*pb.Cutoff, event string) int64 {
	for _, c := range cutoffs {
		if c.Event == event {
			return c.Time
		}
	}
	return 0
}

// noteCutoffs records what one part has skipped. A series is complete from the latest cutoff of any part.
func noteCutoffs(s *pb.App, cutoffs []*pb.Cutoff) {
	for _, series := range s.Pending.Series {
		if series.Since == s.Backfill.Since {
			event := plan.FeatureOf(s.Pending.Spec, series).Event
			series.SkippedBefore = max(series.SkippedBefore, CutoffOf(cutoffs, event))
		}
	}
}
