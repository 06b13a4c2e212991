package registrykind

import (
	"slices"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/kinds/backfillkind"
	"github.com/granary-dev/granary/grains/app/plan"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// setBackfill replaces an app's backfill. Either may be nil.
func setBackfill(t *grains.Turn, s *pb.App, next *pb.Backfill) {
	for i := range s.Backfill.GetBounds() {
		t.Send(app.PartGrain(t.Key(), s.Backfill.Since, i), &pb.Discard{})
	}
	for i := range next.GetBounds() {
		first, last := backfillkind.PartRange(next, i)
		t.Send(app.PartGrain(t.Key(), next.Since, i), &pb.StartPart{FirstHash: first, LastHash: last})
	}
	s.Backfill = next
}

// incompleteBefore returns the journal time before which the backfill of a pending series has missed events, or 0.
func incompleteBefore(t *grains.Turn, s *pb.App, series *pb.SeriesSpec) int64 {
	now := t.Now().UnixMicro()
	before := max(s.Backfill.ExpiredBefore, ExpiredWithOwners(s, s.Pending, series, now))
	if by := plan.FeatureOf(s.Pending.Spec, series).By; by != "" { // an expired visitor sends no pairs
		before = max(before, idleBefore(s, ttlOf(s.Pending, by), now))
	}
	if hasNewGrains(s, s.Pending, series.Entity) {
		// A new entity or generation has no keys that show which older events its TTL would have kept.
		return max(before, idleBefore(s, ttlOf(s.Pending, series.Entity), now))
	}
	return before
}

// noteSupplied is a turn of the app. Only the end of the work changes what features return.
func noteSupplied(t *grains.Turn, s *pb.App, e *pb.Supplied) error {
	ended := false
	for _, series := range slices.Concat(s.Active.GetSeries(), s.Pending.GetSeries()) {
		if series.Since == e.Since && series.UnsuppliedFrom != 0 {
			series.UnsuppliedFrom, ended = e.UnsuppliedFrom, e.UnsuppliedFrom == 0
		}
	}
	if !ended {
		return nil
	}
	return changed(t, s)
}

// Unsupplied returns the series of a version, which may be nil, that lack the values of some decisions.
func Unsupplied(v *pb.Version) []*pb.SeriesSpec {
	return slices.DeleteFunc(slices.Clone(v.GetSeries()), func(s *pb.SeriesSpec) bool { return s.UnsuppliedFrom == 0 })
}
