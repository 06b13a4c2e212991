package spec

import (
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/granary-dev/granary/grains/compute/rule"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// Delisted is the implicit field by which a replacing event takes its key out of all rankings.
const Delisted = "delisted"

// IsDelisting reports whether a feature is the latest value of [Delisted].
func IsDelisting(f *appv1.Feature) bool { return f.Delisting }

// replaces takes the key of that name, which may be nil.
func (p *parser) replaces(event *appv1.EventSpec, n *yaml.Node) {
	event.Replaces = p.flag(n, "replaces")
	if !event.Replaces {
		return
	}
	if slices.ContainsFunc(event.Fields, func(f *appv1.Field) bool { return strings.EqualFold(f.Name, Delisted) }) {
		p.fail(n, "replaces adds the bool field %s; remove it from fields", Delisted)
	}
	event.Fields = append(event.Fields, &appv1.Field{Name: Delisted, Type: typeBool})
}

// isWhole reports whether a feature returns a field as one event had it.
func isWhole(f *appv1.Feature, event *appv1.EventSpec) bool {
	ofList := f.Field.GetType() == typeList
	return isLatest(f) && (ofList || event.Replaces) || f.Aggregate == appv1.Aggregate_AGGREGATE_FIRST && ofList
}

func isLatest(f *appv1.Feature) bool {
	return f.Aggregate == appv1.Aggregate_AGGREGATE_LAST && f.N == 0
}

// addDelisting takes any event, and gives the subject of a replacing one the feature EVENT_delisted.
func (p *parser) addDelisting(event *appv1.EventSpec, at *yaml.Node) {
	if !event.Replaces {
		return
	}
	switch role := subjectOf(p.spec, event); {
	case Index(p.spec.Rank, event.Name) >= 0:
		p.fail(at, "%s asks for a list, so it is not the record of a key; remove replaces", event.Name)
	case role != "":
		entity := EntityOf(p.spec, role)
		f := &appv1.Feature{Name: event.Name + "_" + Delisted, Aggregate: appv1.Aggregate_AGGREGATE_LAST,
			Event: event.Name, Field: Find(event.Fields, Delisted), Type: typeBool, Role: Find(entity.Roles, role).GetName(),
			Whole: true, Delisting: true}
		if !adoptDeclared(entity, f) {
			p.checkCatalogOrder(entity, role, event.Name, at)
			p.addFeature(entity, f, at)
		}
	}
}

// adoptDeclared lets a file declare the implicit feature, to give it a where. The feature moves to the implicit one's
// place, because their order says which event is the catalogue.
func adoptDeclared(entity *appv1.EntitySpec, implicit *appv1.Feature) bool {
	i := Index(entity.Features, implicit.Name)
	if i < 0 {
		return false
	}
	f := entity.Features[i]
	if !isLatest(f) || f.WindowMicros != 0 || describeBounds(f) != "" ||
		f.Event != implicit.Event || f.Field.GetName() != Delisted ||
		f.Role != implicit.Role {
		return false
	}
	f.Delisting = true
	entity.Features = append(slices.Delete(entity.Features, i, i+1), f)
	return true
}

// checkCatalogOrder refuses a first replacing event if a later one looks more like the catalogue.
func (p *parser) checkCatalogOrder(entity *appv1.EntitySpec, role, first string, at *yaml.Node) {
	if len(p.spec.Rank) == 0 || slices.ContainsFunc(entity.Features, IsDelisting) {
		return
	}
	for _, e := range p.spec.Events {
		hasMore := len(attributes(entity, role, e.Name)) > len(attributes(entity, role, first))
		if e.Replaces && hasMore && subjectOf(p.spec, e) == role {
			p.fail(at, "only the first event with replaces takes items out of rankings; move %s above %s, or, if %[2]s is the "+
				"catalogue, give %s the feature %[2]s_delisted: {last: %[2]s.delisted}", e.Name, first, entity.Name)
			return
		}
	}
}

// subjectOf returns the role that a replacing event describes, or "". That is the one which keeps most of its fields.
// Ties go to a ranked role, and then to the first.
func subjectOf(s *appv1.Spec, event *appv1.EventSpec) (subject string) {
	best := 0
	for _, entity := range s.Entities {
		for _, role := range Names(Roles(event, entity)) {
			points := 2 * len(attributes(entity, role, event.Name))
			if slices.ContainsFunc(s.Rank, func(r *appv1.RankSpec) bool { return r.Each == role }) {
				points++
			}
			if points > best {
				subject, best = role, points
			}
		}
	}
	return subject
}

// attributes returns the features in which a role keeps the latest fields of an event.
func attributes(entity *appv1.EntitySpec, role, event string) []*appv1.Feature {
	return slices.DeleteFunc(slices.Clone(entity.Features), func(f *appv1.Feature) bool {
		return !isLatest(f) || f.Event != event || f.Role != "" && f.Role != role
	})
}

// requireRecord keeps the keys that have had only updates out of a ranking, unless its filter decides on them.
func (p *parser) requireRecord(r *appv1.RankSpec) {
	features := EntityOf(p.spec, r.Each).Features
	i := slices.IndexFunc(features, IsDelisting)
	if i < 0 || features[i].Where == "" {
		return
	}
	switch name := r.Each + "." + features[i].Name; {
	case r.Where == "":
		r.Where = "has(" + name + ")"
	case !strings.Contains(r.Where, name):
		r.Where = rule.Canonical("has(" + name + ") && (" + r.Where + ")")
	}
}

// warnOfLogs finds the sources that take the rows of a catalogue for its items.
func (p *parser) warnOfLogs(r *appv1.RankSpec, from *yaml.Node) {
	for _, source := range r.Sources {
		role, name, _ := strings.Cut(source.Name, ".")
		f := Find(EntityOf(p.spec, role).GetFeatures(), name)
		if f.GetN() > 0 && f.By == "" && p.isCatalog(r, f.Event) && !ListsSizes(r, source) {
			p.warn(from, "%s counts %s rows, not items, so the updates of one item push out the others; use a source such "+
				"as {current: %s.FEATURE}", source.Name, f.Event, r.Each)
		}
	}
}

// isCatalog reports whether an event describes the ranked items: it replaces them, or the ranking filters by its latest
// values and no visitor pairs it.
func (p *parser) isCatalog(r *appv1.RankSpec, event string) bool {
	paired := slices.ContainsFunc(p.pairings, func(f pairing) bool { return f.Event == event })
	return slices.ContainsFunc(attributes(EntityOf(p.spec, r.Each), r.Each, event), func(f *appv1.Feature) bool {
		return f.Delisting || !paired && strings.Contains(r.Where, r.Each+"."+f.Name)
	})
}
