package plan

import (
	"cmp"
	"slices"
	"strings"

	"github.com/granary-dev/granary/internal/kinds/app/aggregate"
	"github.com/granary-dev/granary/internal/kinds/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// A series of together has the same id in two entities. The visitor, which by names, remembers its items and sends them
// their pairs.

// FeatureOf returns one of the features of a series. They all have the same samples.
func FeatureOf(s *appv1.Spec, series *pb.SeriesSpec) *appv1.Feature {
	return spec.Find(spec.Find(s.Entities, series.Entity).Features, series.Features[0])
}

// EntitiesOf returns the names of the entities that keep a series.
func EntitiesOf(s *appv1.Spec, series *pb.SeriesSpec) []string {
	if by := FeatureOf(s, series).By; by != "" {
		return []string{series.Entity, spec.EntityOf(s, by).Name}
	}
	return []string{series.Entity}
}

// Pairs reports whether either version has a feature with together of a type of event, or of any for "".
func (a *App) Pairs(event string) bool {
	pairs := func(e *Event) bool { return e.pairs && (event == "" || event == e.Name) }
	return a != nil && (slices.ContainsFunc(a.Active.Events, pairs) || slices.ContainsFunc(a.Newest().Events, pairs))
}

// compileVisits copies the sources of together to the targets of their visitors.
func (e *Event) compileVisits() {
	for _, item := range e.Targets {
		for _, s := range item.sources {
			if s.kind != aggregate.Seen || cmp.Or(s.role, item) != item {
				continue
			}
			e.pairs = true
			s.kind, s.item, s.role = aggregate.Visit, item, e.Target(FeatureOf(e.file, s.SeriesSpec).By)
			for _, t := range e.Targets {
				if t.Entity == s.role.Entity {
					t.sources = append(slices.Clip(t.sources), s)
				}
			}
		}
	}
}

func (s *source) sampleTogether(b *aggregate.Builder, row Row, fact Fact, at int64) {
	sample := aggregate.Sample{Kind: s.kind, Time: at}
	if s.kind == aggregate.Visit {
		key := s.item.GrainKey(row)
		if key == "" || slices.Contains(fact.Gone, key) {
			return
		}
		_, sample.Text, _ = strings.Cut(key, "/")
	}
	b.Add(s.Shape.Id, sample)
}
