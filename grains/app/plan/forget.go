package plan

import (
	"slices"

	"github.com/granary-dev/granary/grains/app/aggregate"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// quotes reports whether a feature returns values as events had them.
func quotes(q *pb.Query) bool {
	return q.Aggregate == appv1.Aggregate_AGGREGATE_FIRST || q.Aggregate == appv1.Aggregate_AGGREGATE_LAST ||
		q.Aggregate == appv1.Aggregate_AGGREGATE_TOP
}

// Quoting returns the ids of the series from which a feature of either version returns values as events had them.
func (a *App) Quoting() (series []uint32) {
	for _, e := range slices.Concat(a.Active.Entities, a.Newest().Entities) {
		for _, q := range e.Queries {
			if quotes(q) && !q.Labels && !slices.Contains(series, q.Series) {
				series = append(series, q.Series)
			}
		}
	}
	return series
}

// ValuesIn returns the encoded samples that an update adds to some series, without their texts, or nil.
func ValuesIn(u *pb.Update, series []uint32) []byte {
	var b aggregate.Builder
	aggregate.Samples(u, func(id uint32, s aggregate.Sample) {
		if s.Kind == aggregate.Plain && slices.Contains(series, id) {
			b.Add(id, aggregate.Sample{Time: s.Time, Value: s.Value})
		}
	})
	return b.Update.GetSamples()
}

// CopiedBy returns each ENTITY.FEATURE that may copy values of an entity's events into the decisions of other owners.
func (v *Version) CopiedBy(owner *Entity) (features []string) {
	erasedWithOwner := func(e *Event) bool {
		labelled := v.Event(e.ownership.GetOf())
		return e.MayBeOwnedBy(owner) || labelled != nil && labelled.MayBeOwnedBy(owner)
	}
	for _, e := range v.Events {
		if e.Decider == nil && e.Ranker == nil && e.ShownBy == "" {
			continue
		}
		for _, t := range e.Targets {
			if t.Entity == owner && len(e.owners) > 0 && e.owners[0] == t {
				continue
			}
			for i, f := range t.Features {
				name := t.Name + "." + f.Name
				copies := quotes(t.Queries[i]) && !t.Queries[i].Labels && (t.Entity == owner || erasedWithOwner(v.Event(f.Event)))
				if copies && !slices.Contains(features, name) {
					features = append(features, name)
				}
			}
		}
	}
	return features
}
