package registrykind

import (
	"cmp"
	"slices"

	"github.com/granary-dev/granary/grains/app/plan"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// A rebuild is a version with the active file, in which every series and label is new. The active series serve until
// its backfill has ended.

// A recovery may have lost the latest versions of an app, so a rebuild skips the numbers that those may have used.
const lostRevisions, lostSeries = 1 << 10, 1 << 10

func resolveRebuild(s *pb.App, e *pb.Apply, now int64) plan.Resolution {
	blank := &pb.App{Changed: s.Changed, LastSeries: s.LastSeries, EventTypes: s.EventTypes}
	blank.Active = &pb.Version{Timers: s.Active.GetTimers()} // a timer that seemed new would drop its pending events
	if e.Rebuild.Recovered {
		blank.LastSeries += lostSeries
	}
	r := plan.Resolve(blank, e.Spec, now)
	r.Since, r.Version.Owners = r.Version.Applied, s.Active.GetOwners()
	r.Version.LineGaps = s.Active.GetLineGaps()
	for _, l := range r.Version.Labels {
		l.Rebuilt = true
	}
	return r
}

// finishRebuild keeps the active series in place of each new one that lacks expired events, unless asked not to.
func finishRebuild(s *pb.App, now int64) {
	s.Rebuilt, s.Recovered = s.Backfill.Since, s.Backfill.Rebuild.Recovered
	if s.Backfill.Rebuild.DropExpired {
		return
	}
	var kept []*pb.SeriesSpec
	for _, series := range s.Pending.Series {
		if !lacksEvents(series, now) {
			kept = append(kept, series)
			continue
		}
		for _, old := range s.Active.Series { // those of one source may have been added at different times
			if old.Entity == series.Entity && slices.Contains(series.Features, old.Features[0]) {
				kept = append(kept, old)
			}
		}
	}
	slices.SortFunc(kept, func(a, b *pb.SeriesSpec) int { return cmp.Compare(a.Shape.Id, b.Shape.Id) })
	s.Pending.Series = kept
}

func lacksEvents(series *pb.SeriesSpec, now int64) bool {
	longest := &pb.Query{IncompleteBefore: series.IncompleteBefore}
	if !series.Shape.AllTime {
		longest.Window = slices.Max(series.Shape.Windows)
	}
	return plan.MissesHistory(longest, now)
}

// NotRebuilt returns the features that the last rebuild has left as they were, as ENTITY.FEATURE.
func NotRebuilt(s *pb.App) (features []string) {
	for _, series := range s.Active.GetSeries() {
		for i := 0; series.Since < s.Rebuilt && i < len(series.Features); i++ {
			features = append(features, series.Entity+"."+series.Features[i])
		}
	}
	return features
}
