package plan

import (
	"slices"

	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// KeyPattern selects the keys of an entity by some of their parts.
type KeyPattern struct {
	Entity *Entity
	// parts has nil for a part with any value.
	parts Row
}

// Prefix returns what all matching grain keys start with.
func (p KeyPattern) Prefix() string {
	switch {
	case p.parts[0] == nil:
		return p.Entity.Prefix
	case len(p.parts) == 1:
		return p.Entity.Prefix + KeyText(p.parts[0])
	}
	return p.Entity.Prefix + escapeKeyPart.Replace(KeyText(p.parts[0])) + "/"
}

// Matches takes a grain key of the entity.
func (p KeyPattern) Matches(grainKey string) bool {
	parts, err := p.Entity.KeyValues(grainKey[len(p.Entity.Prefix):])
	matches := func(want, got any) bool { return want == nil || KeyText(want) == KeyText(got) }
	return err == nil && slices.EqualFunc(p.parts, parts, matches)
}

func (p KeyPattern) equal(other KeyPattern) bool {
	return p.Entity.Prefix == other.Entity.Prefix && slices.Equal(p.parts, other.parts)
}

// Dependents returns other entities' keys that contain a valid grain key, such as [customer, currency] for a customer.
func (a *App) Dependents(state *pb.App, entity *Entity, grainKey string) (all []KeyPattern) {
	values, _ := entity.KeyValues(grainKey[len(entity.Prefix):])
	retired := a.retiredBesides(state, entity)
	for _, e := range slices.Concat(a.Active.Events, a.Newest().Events) {
		for _, subject := range e.Targets {
			if subject.Prefix != entity.Prefix {
				continue
			}
			for _, n := range slices.Concat(e.namings(), retired) {
				p, ok := n.keysContaining(e.keyOf(subject), values)
				if ok && n.entity.Prefix != entity.Prefix && !slices.ContainsFunc(all, p.equal) {
					all = append(all, p)
				}
			}
		}
	}
	return all
}

// naming is the fields by which an event names an entity.
type naming struct {
	entity *Entity
	key    []*appv1.Field
}

func (e *Event) keyOf(t *Target) (key []*appv1.Field) {
	for _, i := range t.KeyFields {
		key = append(key, e.Fields[i])
	}
	return key
}

func (e *Event) namings() (all []naming) {
	for _, t := range e.Targets {
		all = append(all, naming{t.Entity, e.keyOf(t)})
	}
	return all
}

// retiredBesides returns the namings of removed entities and replaced keys, whose grains remain. It leaves out the
// earlier forms of one entity, because an equal key of those may be someone else.
func (a *App) retiredBesides(state *pb.App, entity *Entity) (all []naming) {
	skipped := slices.Concat(a.Active.Entities, a.Newest().Entities, GenerationsOf(state, entity.GrainName()),
		Predecessors(state, entity))
	for _, g := range Generations(state) {
		retired := &Entity{EntitySpec: g.Entities[0], Prefix: Prefix(g.App, g.Entities[0])}
		if slices.ContainsFunc(skipped, func(e *Entity) bool { return e.Prefix == retired.Prefix }) {
			continue
		}
		for _, event := range g.Events {
			for _, role := range spec.Roles(event, retired.EntitySpec) {
				all = append(all, naming{retired, role.Key})
			}
		}
	}
	return all
}

// keysContaining reports false unless the naming has the fields of an owner's key.
func (n naming) keysContaining(owner []*appv1.Field, values Row) (KeyPattern, bool) {
	p := KeyPattern{Entity: n.entity, parts: make(Row, len(n.key))}
	for i, field := range owner {
		position := spec.Index(n.key, field.Name)
		if position < 0 || !sameSource(n.key[position], field) {
			return p, false
		}
		p.parts[position] = values[i]
	}
	return p, true
}
