package plan

import (
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// maxOvertaking is how many events may overtake one that is too recent for a replay, before its last is incomplete.
const maxOvertaking = 16

// identifyBounds adds session, since and ahead to the identities of the [spec.SampledFeatures] of one entity. A change
// of ahead changes the value, but needs no other samples.
func identifyBounds(features []feature) {
	for i := range features {
		f := &features[i]
		if f.SessionMicros > 0 {
			f.definition += fmt.Sprint(" session ", f.SessionMicros)
			f.column += fmt.Sprint(" session ", f.SessionMicros)
		}
		if f.Since != "" {
			reset := spec.Find(features, spec.ResetOf(f.Feature).Name)
			f.definition += " since " + reset.definition
			f.column += " since " + reset.column
		}
		if f.AheadMicros != nil {
			f.column += fmt.Sprint(" ahead ", *f.AheadMicros)
		}
	}
}

// keptForBounds returns how many of the latest samples must never expire, so that a read finds the bounds of a feature.
func keptForBounds(f *appv1.Feature) uint32 {
	switch {
	case f.WindowMicros > 0:
		return 0
	case f.SessionMicros > 0 || f.Since != "":
		return aggregate.MaxSamples
	case f.Aggregate == appv1.Aggregate_AGGREGATE_LAST && f.AheadMicros != nil:
		return max(f.N, 1) + maxOvertaking
	}
	return 0
}

// compileQueries sets the queries of an entity of the version.
func (v *Version) compileQueries(e *Entity) {
	meaning, series := meaningOf(v.Spec), map[string]*pb.SeriesSpec{}
	for _, s := range v.Series {
		for i := 0; s.Entity == e.Name && i < len(s.Features); i++ {
			series[s.Features[i]] = s
		}
	}
	incompleteBefore := func(f *appv1.Feature) int64 {
		return max(series[f.Name].IncompleteBefore, linesMissingBefore(v.Version, e.EntitySpec, f))
	}
	for _, f := range e.Features {
		s := series[f.Name]
		q := &pb.Query{Series: s.Shape.Id, Aggregate: f.Aggregate, Window: f.WindowMicros, Session: f.SessionMicros, Q: f.Q,
			N: f.N, Input: spec.InputType(f), IncompleteBefore: incompleteBefore(f), Labels: f.Label != "",
			ZeroIfEmpty:   meaning.emptySumIsZero && f.Aggregate == appv1.Aggregate_AGGREGATE_SUM,
			SkippedBefore: s.SkippedBefore, Whole: f.Whole, Adjusted: s.Shape.Adjusted, Amount: amountType(f)}
		if s.UnsuppliedFrom != 0 {
			q.SkippedBefore = CatchingUp
		}
		if f.Since != "" {
			resets := series[spec.ResetOf(f).Name]
			q.SinceSeries = resets.Shape.Id
			q.IncompleteBefore = max(q.IncompleteBefore, incompleteBefore(spec.ResetOf(f)))
			q.SkippedBefore = max(q.SkippedBefore, resets.SkippedBefore)
		}
		live := proto.CloneOf(q)
		live.Ahead = v.aheadOf(f, unread)
		e.Queries, e.liveQueries = append(e.Queries, q), append(e.liveQueries, live)
	}
	e.encoded = encodeQueries(e.Queries)
}

// SeriesOf returns the ids of the series that a query reads.
func SeriesOf(q *pb.Query) []uint32 {
	if q.SinceSeries == 0 {
		return []uint32{q.Series}
	}
	return []uint32{q.Series, q.SinceSeries}
}

// hasWindow reports whether events can leave a feature.
func hasWindow(q *pb.Query) bool { return q.Window != 0 || q.Session != 0 || q.SinceSeries != 0 }
