package plan

import (
	"slices"

	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// takesAdjustments lets each series take a label's history once: a case repeats it only for newer series.
func (s *source) takesAdjustments(fact Fact) bool {
	a := fact.Adjustments
	switch {
	case s.Since <= a.After || s.Since > a.Through:
		return false
	case a.Void: // a stopped event is left out already
		return s.voidedBy != nil && s.label.Id == a.Label && !fact.Decision.GetStopped()
	case s.amountOf != nil:
		return s.amountOf.Id == a.Label && s.unless.id() == a.Unless
	}
	return s.unless.id() == a.Label && a.Unless == 0
}

// LabelsOf returns [spec.LabelsOf] the feature with an index.
func (e *Entity) LabelsOf(feature int) []string { return spec.LabelsOf(e.file, e.Features[feature]) }

// add adds the sample of an event, or what a label does to it.
func (s *source) add(b *aggregate.Builder, sample aggregate.Sample, fact Fact) {
	if fact.Adjustments == nil {
		b.Add(s.Shape.Id, fact.signed(sample))
		return
	}
	if s.feature.AmountOf == "" {
		b.Adjust(s.Shape.Id, sample, fact.Adjustments.Changes)
		return
	}
	if fact.Adjustments.Incomplete {
		b.Add(s.Shape.Id, aggregate.NewGap(sample.Time))
	}
	for _, change := range fact.Adjustments.Changes {
		if change.Amount != 0 {
			sample.Value = change.Amount
			b.Add(s.Shape.Id, sample.Adjusting(change, false))
		}
	}
}

// Exclusion has the ids of a label that leaves events out of some series, and of any label whose amounts those sum.
type Exclusion struct{ Unless, AmountOf uint32 }

// SeriesByUnless returns the ids of the series of either version that leave out the events with a label.
func (a *App) SeriesByUnless() map[Exclusion][]uint32 {
	all := map[Exclusion][]uint32{}
	for _, v := range []*Version{a.Active, a.Newest()} {
		for _, series := range v.Series {
			f := FeatureOf(v.Spec, series)
			if f.Unless != "" {
				key := Exclusion{v.Label(f.Unless).Id, v.Label(f.AmountOf).id()}
				all[key] = append(all[key], series.Shape.Id)
			}
		}
	}
	return all
}

// amountType returns [pb.Query.Amount].
func amountType(f *appv1.Feature) appv1.Type {
	if f.AmountOf == "" {
		return 0
	}
	return f.Type
}

// reopenedLabels returns the ids of the labels of a version, which may be nil, that a spec puts to a new use. Only
// their cases can give a new series its adjustments, or a new trainer its examples.
func reopenedLabels(v *pb.Version, s *appv1.Spec, features []feature) (ids []uint32) {
	series := seriesOf(v)
	for _, l := range s.Labels {
		id := labelID(s, l)
		i := slices.IndexFunc(v.GetLabels(), func(known *pb.LabelVersion) bool { return known.Id == id })
		adjustsNew := slices.ContainsFunc(features, func(f feature) bool {
			return spec.TakesAdjustments(s, f.Feature, l.Name) && series[f.definition] == nil
		})
		if i >= 0 && (adjustsNew || v.Spec.Labels[i].Fact && !l.Fact) {
			ids = append(ids, id)
		}
		if l.Unless == "" || i >= 0 && !slices.Contains(ids, id) {
			continue
		}
		// A case that has expired needs the values of both labels again.
		if unless := labelID(s, spec.Find(s.Labels, l.Unless)); labelIn(v, unless) != nil {
			ids = append(ids, unless)
		}
	}
	return ids
}
