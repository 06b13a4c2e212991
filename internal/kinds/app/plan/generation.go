package plan

import (
	"slices"
	"strconv"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/internal/kinds/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// An entity whose key changes gets a new generation of grains, because an equal new key may be someone else. Turns
// assign the generations, so that logic must not change.

// generationMark separates an entity's name from its generation in a grain key.
const generationMark = "@"

// Prefix starts the grain keys of one generation of an entity.
func Prefix(app, entity string, generation uint32) string {
	if generation > 0 {
		entity += generationMark + strconv.FormatUint(uint64(generation), 10)
	}
	return app + "/" + entity + "/"
}

// Prefixes returns the [Prefix] of each generation that an entity of an existing app has had.
func Prefixes(app *pb.App, entity string) (prefixes []string) {
	for _, g := range Generations(app) {
		if g.Name == entity {
			prefixes = append(prefixes, Prefix(app.Active.Spec.App, entity, g.Generation))
		}
	}
	return prefixes
}

// Generations returns all that an app knows, in the form of [pb.App.Generations]. The active ones come first.
func Generations(app *pb.App) (all []*appv1.EntitySpec) {
	add := func(g *appv1.EntitySpec) {
		same := func(other *appv1.EntitySpec) bool { return other.Name == g.Name && other.Generation == g.Generation }
		if !slices.ContainsFunc(all, same) {
			all = append(all, g)
		}
	}
	for _, s := range []*appv1.Spec{app.Active.GetSpec(), app.Pending.GetSpec()} {
		for _, e := range s.GetEntities() {
			add(&appv1.EntitySpec{Name: e.Name, Generation: e.Generation, Roles: namings(s, e)})
		}
	}
	for _, g := range app.Generations {
		add(g)
	}
	return all
}

// WithGenerations returns a copy of a spec in which each entity has the generation of its key. It keeps one as long as
// some event names it as before.
func WithGenerations(app *pb.App, s *appv1.Spec) *appv1.Spec {
	s = proto.CloneOf(s)
	known := Generations(app)
	for _, e := range s.Entities {
		e.Generation = generationOf(e.Name, namings(s, e), known)
	}
	return s
}

func generationOf(entity string, keys []*appv1.Role, known []*appv1.EntitySpec) (unused uint32) {
	isKept := func(old *appv1.Role) bool {
		return slices.ContainsFunc(keys, func(r *appv1.Role) bool { return slices.EqualFunc(old.Key, r.Key, sameSource) })
	}
	for _, g := range known {
		if g.Name != entity {
			continue
		}
		if slices.ContainsFunc(g.Roles, isKept) {
			return g.Generation
		}
		unused = max(unused, g.Generation+1)
	}
	return unused
}

// namings returns each different key by which an event names an entity, with the fields that it is computed from.
func namings(s *appv1.Spec, entity *appv1.EntitySpec) (all []*appv1.Role) {
	for _, event := range s.Events {
		for _, role := range spec.Roles(event, entity) {
			naming := &appv1.Role{Key: spec.WithInputs(event, role.Key...)}
			if !slices.ContainsFunc(all, func(r *appv1.Role) bool { return proto.Equal(r, naming) }) {
				all = append(all, naming)
			}
		}
	}
	return all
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
