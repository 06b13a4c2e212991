package plan

import (
	"cmp"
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

// Unrelated returns the series and the columns of both versions that have the values of other fields than some. Those
// of computed fields and derived values may have any.
func (a *App) Unrelated(fields []string) (series, columns []uint32) {
	isOther := func(f *appv1.Feature) bool {
		return f.Field != nil && f.Field.Value == "" && !f.Decided && !slices.Contains(fields, cmp.Or(f.Member, f.Field.Name))
	}
	for _, e := range slices.Concat(a.Active.Events, a.Newest().Events) {
		for _, t := range e.Targets {
			for i, f := range t.Features {
				if isOther(f) {
					series, columns = append(series, t.Queries[i].Series), append(columns, e.Columns[t.FirstColumn+i].ID)
				}
			}
		}
	}
	slices.Sort(series)
	slices.Sort(columns)
	return slices.Compact(series), slices.Compact(columns)
}

// PairedSeries returns the series of together in both versions.
func (a *App) PairedSeries() (series []uint32) {
	for _, v := range []*Version{a.Active, a.Newest()} {
		for _, s := range v.Series {
			if FeatureOf(v.Spec, s).GetAggregate() == appv1.Aggregate_AGGREGATE_TOGETHER {
				series = append(series, s.Shape.Id)
			}
		}
	}
	return series
}
