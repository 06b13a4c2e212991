package plan

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// An entity whose key changes gets a new generation of grains, because an equal new key may be someone else. Turns
// assign the generations, so that logic must not change.

// generationMark separates an entity's name from its generation in a grain key.
const generationMark = "@"

// GrainName returns the name that an entity has in its grain keys. It identifies the entity across versions.
func GrainName(e *appv1.EntitySpec) string { return cmp.Or(e.GetStoredAs(), e.GetName()) }

// FindByGrainName returns the entity with a [GrainName], or nil.
func FindByGrainName(entities []*appv1.EntitySpec, name string) *appv1.EntitySpec {
	for _, e := range entities {
		if GrainName(e) == name {
			return e
		}
	}
	return nil
}

// GrainName returns that of its spec.
func (e *Entity) GrainName() string { return GrainName(e.EntitySpec) }

// ByGrainName returns the entity with a [GrainName], or nil.
func (v *Version) ByGrainName(name string) *Entity {
	for _, e := range v.Entities {
		if e.GrainName() == name {
			return e
		}
	}
	return nil
}

// Prefix starts the grain keys of one generation of an entity.
func Prefix(app string, e *appv1.EntitySpec) string {
	if e.Generation > 0 {
		return app + "/" + generationName(GrainName(e), e.Generation) + "/"
	}
	return app + "/" + GrainName(e) + "/"
}

func generationName(grainName string, generation uint32) string {
	return grainName + generationMark + strconv.FormatUint(uint64(generation), 10)
}

// GenerationName returns its [GrainName] with @GENERATION.
func (e *Entity) GenerationName() string { return generationName(e.GrainName(), e.Generation) }

// GenerationsOf returns each generation of the entity with a [GrainName], with only its key.
func GenerationsOf(app *pb.App, grainName string) (all []*Entity) {
	for _, g := range Generations(app) {
		if e := g.Entities[0]; GrainName(e) == grainName {
			all = append(all, &Entity{EntitySpec: e, Prefix: Prefix(g.App, e)})
		}
	}
	return all
}

// FindGeneration returns the entity with a [Entity.GenerationName], or nil.
func FindGeneration(app *pb.App, name string) *Entity {
	entity, _, _ := strings.Cut(name, generationMark)
	for _, e := range GenerationsOf(app, entity) {
		if e.GenerationName() == name {
			return e
		}
	}
	return nil
}

// NameOf returns the entity and the key of a grain key as clients write them. The entity has its generation unless that
// is the active one, because an equal active key may be someone else.
func (a *App) NameOf(grainKey string) (entity, key string) {
	app, entity, key := SplitKey(grainKey)
	spelled, _, _ := strings.Cut(strings.TrimPrefix(grainKey, app+"/"), "/")
	switch active := a.Active.ByGrainName(entity); {
	case active != nil && strings.HasPrefix(grainKey, active.Prefix):
		return active.Name, key
	case active != nil && spelled == entity:
		return entity + generationMark + "0", key
	}
	return spelled, key
}

// Generations returns all that an app knows, in the form of [pb.App.Generations]. The active ones come first.
func Generations(app *pb.App) (all []*appv1.Spec) {
	add := func(g *appv1.Spec) {
		same := func(other *appv1.Spec) bool {
			a, b := other.Entities[0], g.Entities[0]
			return GrainName(a) == GrainName(b) && a.Generation == b.Generation
		}
		if !slices.ContainsFunc(all, same) {
			all = append(all, g)
		}
	}
	for _, s := range []*appv1.Spec{app.Active.GetSpec(), app.Pending.GetSpec()} {
		for _, e := range s.GetEntities() {
			add(keySpec(s, e))
		}
	}
	for _, g := range app.Generations {
		add(g)
	}
	return all
}

// keySpec returns the part of a spec that computes the keys of an entity.
func keySpec(s *appv1.Spec, e *appv1.EntitySpec) *appv1.Spec {
	part := &appv1.Spec{App: s.App, Edition: s.Edition, Entities: []*appv1.EntitySpec{{Name: e.Name, Key: e.Key,
		Roles: e.Roles, Generation: e.Generation, StoredAs: e.StoredAs, ListedAs: e.ListedAs}}}
	for _, event := range s.Events {
		used := slices.Concat(namings(event, e)...)
		isUnused := func(f *appv1.Field) bool { return !slices.Contains(used, f) }
		fields := slices.DeleteFunc(slices.Clone(event.Fields), isUnused)
		if len(fields) > 0 {
			part.Events = append(part.Events, &appv1.EventSpec{Name: event.Name, ShownBy: event.ShownBy,
				Parent: event.Parent, Fields: spec.WithoutImplied(fields)})
		}
	}
	return part
}

// WithGenerations returns a copy of a spec in which each entity has the generation of its key. It keeps one as long as
// some event names it as before.
func WithGenerations(app *pb.App, s *appv1.Spec) *appv1.Spec {
	s = proto.CloneOf(s)
	known := Generations(app)
	for _, e := range s.Entities {
		e.Generation = generationOf(keySpec(s, e), known)
	}
	return s
}

func generationOf(next *appv1.Spec, known []*appv1.Spec) (unused uint32) {
	for _, g := range known {
		e := g.Entities[0]
		if GrainName(e) != GrainName(next.Entities[0]) {
			continue
		}
		if sharesNaming(g, next) {
			return e.Generation
		}
		unused = max(unused, e.Generation+1)
	}
	return unused
}

// sharesNaming compares two results of [keySpec]. A made event has the same path whatever its key is, so it counts only
// for an entity that no other event names.
func sharesNaming(before, after *appv1.Spec) bool {
	old, next := allNamings(before, false), allNamings(after, false)
	if len(old) == 0 || len(next) == 0 {
		old, next = allNamings(before, true), allNamings(after, true)
	}
	return slices.ContainsFunc(old, func(naming []*appv1.Field) bool { return hasNaming(next, naming, sameSource) })
}

// EventsWithNewKey returns the events that name an entity by another key, although its generation stays.
func EventsWithNewKey(before, after *appv1.Spec, grainName string) (events []string) {
	before = keySpec(before, FindByGrainName(before.Entities, grainName))
	after = keySpec(after, FindByGrainName(after.Entities, grainName))
	same := func(a, b *appv1.Field) bool { return a.Type == b.Type && sameSource(a, b) }
	for _, old := range before.Events {
		event := spec.Find(after.Events, old.Name)
		if event == nil || old.ShownBy != "" {
			continue
		}
		was, is := namings(old, before.Entities[0]), namings(event, after.Entities[0])
		dropped := slices.ContainsFunc(was, func(naming []*appv1.Field) bool { return !hasNaming(is, naming, same) })
		added := slices.ContainsFunc(is, func(naming []*appv1.Field) bool { return !hasNaming(was, naming, same) })
		if dropped && added {
			events = append(events, old.Name)
		}
	}
	return events
}

// isMade reports whether the cluster makes an event: a shown item, a timer or a line.
func isMade(event *appv1.EventSpec) bool { return event.ShownBy != "" || event.Parent != "" }

func allNamings(g *appv1.Spec, withMade bool) (all [][]*appv1.Field) {
	for _, event := range g.Events {
		if withMade || !isMade(event) {
			all = append(all, namings(event, g.Entities[0])...)
		}
	}
	return all
}

// namings returns each key by which an event names an entity, followed by the fields that it is computed from.
func namings(event *appv1.EventSpec, entity *appv1.EntitySpec) (all [][]*appv1.Field) {
	for _, role := range spec.Roles(event, entity) {
		all = append(all, spec.WithInputs(event, role.Key...))
	}
	return all
}

func hasNaming(all [][]*appv1.Field, naming []*appv1.Field, same func(a, b *appv1.Field) bool) bool {
	return slices.ContainsFunc(all, func(other []*appv1.Field) bool { return slices.EqualFunc(naming, other, same) })
}

// sameSource ignores names and types, which do not change whom a key stands for.
func sameSource(a, b *appv1.Field) bool {
	if a.Value != "" || b.Value != "" {
		return a.Value == b.Value
	}
	return slices.ContainsFunc(spec.Paths(a), func(path []string) bool {
		return slices.ContainsFunc(spec.Paths(b), func(other []string) bool { return slices.Equal(path, other) })
	})
}
