package warning

import (
	"cmp"
	"slices"

	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// resetHarms finds the features that take the place of an active one, and that their backfill leaves empty. Such a
// feature has the name of the active one, or has its aggregate and is read by a live rule.
func resetHarms(active *pb.Version, next *plan.Version) (harms texts) {
	for _, entity := range next.Entities {
		old := plan.FindByGrainName(active.Spec.Entities, entity.GrainName())
		dropped := slices.DeleteFunc(slices.Clone(old.GetFeatures()), func(f *appv1.Feature) bool {
			return hasSeries(next.Version, seriesOf(active, old.Name, f))
		})
		for i, f := range entity.Features {
			replaces := func(was *appv1.Feature) bool {
				return was.Name == f.Name || was.Aggregate == f.Aggregate && isReadLive(next, entity, i)
			}
			if hasSeries(active, seriesOf(next.Version, entity.Name, f)) || !slices.ContainsFunc(dropped, replaces) {
				continue
			}
			if missing := missingInput(active.Spec, next, entity, f); missing != "" {
				harms.add("%s.%s starts again without its history, because the stored events may lack %s", entity.Name,
					f.Name, missing)
			}
		}
	}
	return harms
}

func seriesOf(v *pb.Version, entity string, f *appv1.Feature) *pb.SeriesSpec {
	for _, s := range v.Series {
		if s.Entity == entity && slices.Contains(s.Features, f.Name) {
			return s
		}
	}
	return nil
}

func hasSeries(v *pb.Version, series *pb.SeriesSpec) bool {
	return slices.ContainsFunc(v.Series, func(s *pb.SeriesSpec) bool { return s.Shape.Id == series.GetShape().GetId() })
}

// isReadLive takes the index of one of the entity's features.
func isReadLive(v *plan.Version, entity *plan.Entity, feature int) bool {
	return slices.ContainsFunc(v.Events, func(e *plan.Event) bool { return ruleReads(e, entity, feature) })
}

func ruleReads(e *plan.Event, entity *plan.Entity, feature int) bool {
	return e.Decider != nil && slices.ContainsFunc(e.Targets, func(t *plan.Target) bool {
		return t.Entity == entity && e.Decider.LiveRulesOn(t.FirstColumn+feature) != nil
	})
}

// missingInput names something that a feature needs and that the active spec has not stored, or returns "".
func missingInput(active *appv1.Spec, next *plan.Version, entity *plan.Entity, f *appv1.Feature) string {
	event := next.Event(f.Event)
	isStored := func(s *appv1.LabelSource) bool { return spec.Index(active.Events, s.Event) >= 0 }
	label := spec.Find(next.Spec.Labels, cmp.Or(f.Label, f.AmountOf))
	decided := cmp.Or(spec.Find(active.Decide, f.Event), &appv1.DecideSpec{})
	rule := spec.Find(decided.Rules, f.Rule)
	switch {
	case spec.Index(active.Events, f.Event) < 0:
		return "the type " + f.Event
	case plan.AddsFeatureGap(next.Version, entity.EntitySpec, f):
		return "its lines"
	case label != nil && !slices.ContainsFunc(label.Sources, isStored):
		return "the label " + label.Name
	case f.Rule != "" && (rule == nil || rule.Shadow):
		return "the rule " + f.Rule
	case f.Score && spec.Index(active.Models, f.Field.Name) < 0:
		return "the score " + f.Field.Name
	}
	for _, outcome := range f.Outcomes {
		if !slices.Contains(spec.Outcomes(decided), outcome) {
			return "the outcome " + outcome
		}
	}
	inputs := append(spec.Names(spec.FieldsIn(f.Where, event.EventSpec)), f.Field.GetName())
	for i, field := range event.Fields {
		reads := func(input string) bool {
			return event.DependsOn(spec.Index(event.Columns, input), func(column int) bool { return column == i })
		}
		if isNewField(active, event.EventSpec, field.Name) && slices.ContainsFunc(inputs, reads) {
			return "the field " + field.Name
		}
	}
	return ""
}

// isNewField reports whether the active spec has an event, and reads none of the members that give a field its value.
func isNewField(active *appv1.Spec, event *appv1.EventSpec, name string) bool {
	old, field := spec.Find(active.Events, event.Name), spec.Find(event.Fields, name)
	if old == nil || field == nil {
		return false
	}
	declared := readPaths(old.Fields...)
	return slices.ContainsFunc(spec.WithInputs(event, field), func(input *appv1.Field) bool {
		paths := readPaths(input)
		return paths != nil && !slices.ContainsFunc(paths, func(path string) bool { return slices.Contains(declared, path) })
	})
}

// readPaths returns the paths of the fields that are not computed.
func readPaths(fields ...*appv1.Field) (paths []string) {
	for _, f := range fields {
		if f.Value != "" {
			continue
		}
		for _, steps := range spec.Paths(f) {
			paths = append(paths, spec.JoinPath(steps))
		}
	}
	return paths
}
