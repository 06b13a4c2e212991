package plan

import (
	"cmp"
	"iter"
	"slices"
	"strings"

	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// A series of together has the same id in two entities. The visitor, which by names, remembers its items and sends them
// their pairs.

// FeatureOf returns one of the features of a series. They all have the same samples.
func FeatureOf(s *appv1.Spec, series *pb.SeriesSpec) *appv1.Feature {
	return spec.Find(spec.SampledFeatures(spec.Find(s.Entities, series.Entity)), series.Features[0])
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
			if s.kind == aggregate.Seen && cmp.Or(s.role, item) == item {
				e.addVisits(s, item.Entity)
			}
		}
	}
	for _, s := range e.lines {
		e.addVisits(s, s.item.Entity)
	}
}

func (e *Event) addVisits(s source, items *Entity) {
	e.pairs = true
	s.kind, s.mode = aggregate.Visit, visitMode(s.feature)
	s.item, s.role = elementTarget(items), e.Target(s.feature.By)
	for _, t := range e.Targets {
		if t.Entity == s.role.Entity {
			t.sources = append(slices.Clip(t.sources), s)
		}
	}
}

// elementTarget returns a target whose row has only the key.
func elementTarget(entity *Entity) *Target { return &Target{Entity: entity, KeyFields: []int{0}} }

func visitMode(f *appv1.Feature) int64 {
	switch {
	case spec.PairsList(f):
		return aggregate.Line
	case f.Damped:
		return aggregate.Damped
	}
	return aggregate.Undamped
}

// itemKeys returns the grain keys that an event visits.
func (s *source) itemKeys(row Row) (keys []string) {
	for _, element := range ElementsOf(s.input(row)) {
		key := s.item.GrainKey(Row{element})
		if key != "" && !slices.Contains(keys, key) {
			keys = append(keys, key)
		}
		if len(keys) == aggregate.MaxLines {
			break
		}
	}
	return keys
}

// Lines yields the grain keys in an event's lists that a visitor pairs, each with a target that takes no samples.
func (t *Target) Lines(row Row) iter.Seq2[string, *Target] {
	return func(yield func(string, *Target) bool) {
		for _, s := range t.sources {
			if s.mode != aggregate.Line || s.role != t {
				continue
			}
			for _, key := range s.itemKeys(row) {
				if !yield(key, s.item) {
					return
				}
			}
		}
	}
}

func (s *source) sampleTogether(b *aggregate.Builder, row Row, fact Fact, at int64) {
	if s.kind == aggregate.Seen {
		b.Add(s.Shape.Id, aggregate.Sample{Kind: s.kind, Time: at})
		return
	}
	for _, key := range s.itemKeys(row) {
		if !slices.Contains(fact.Gone, key) {
			_, item, _ := strings.Cut(key, "/")
			b.Add(s.Shape.Id, aggregate.Sample{Kind: s.kind, Time: at, Value: s.mode, Text: item})
		}
	}
}
