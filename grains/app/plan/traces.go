package plan

import (
	"slices"

	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

func (e *Event) isFirstOwnedBy(entity *Entity) bool {
	return len(e.owners) > 0 && e.owners[0].Entity == entity
}

func (e *Event) names(entity *Entity) bool {
	return slices.ContainsFunc(e.Targets, func(t *Target) bool { return t.Entity == entity })
}

// IsItem reports whether an entity's keys are ranked for the keys of another, as products are for visitors.
func (v *Version) IsItem(entity *Entity) bool {
	return slices.ContainsFunc(v.Spec.Rank, func(r *appv1.RankSpec) bool {
		return spec.EntityOf(v.Spec, r.Each) == entity.EntitySpec && !v.Event(r.Name).isFirstOwnedBy(entity)
	})
}

// OwnsItsActivity reports whether an entity stores all events that name it, as a cookie does, and is no catalogue.
func (v *Version) OwnsItsActivity(entity *Entity) bool {
	return !slices.ContainsFunc(v.Events, func(e *Event) bool {
		return e.names(entity) && (e.Replaces || !e.isFirstOwnedBy(entity))
	})
}

// IsDecidedOn reports whether the file names an entity as the subject of a decision.
func (v *Version) IsDecidedOn(entity *Entity) bool {
	return slices.ContainsFunc(v.Events, func(e *Event) bool {
		return e.Decider != nil && e.Owner != "" && e.isFirstOwnedBy(entity)
	})
}

// Parties returns the grain keys of an event that may stand for a person. It leaves out items, entities with stale, and
// keys that contain another entity's.
func (v *Version) Parties(event, json string) (keys []string) {
	e := v.Event(event)
	if e == nil {
		return nil
	}
	row := e.Read(json)
	for _, t := range e.Targets {
		key := t.GrainKey(row)
		if key != "" && t.StaleMicros == 0 && !v.IsItem(t.Entity) && !slices.ContainsFunc(e.Targets, t.extends) {
			keys = append(keys, key)
		}
	}
	return keys
}

// extends reports whether the target's key has all fields of another's, and more.
func (t *Target) extends(other *Target) bool {
	lacks := func(field int) bool { return !slices.Contains(t.KeyFields, field) }
	return len(t.KeyFields) > len(other.KeyFields) && !slices.ContainsFunc(other.KeyFields, lacks)
}

// ActorsKeyedBy returns the types of actors that take their key from the field that is an entity's key.
func (v *Version) ActorsKeyedBy(entity *Entity) (actors []string) {
	for _, e := range v.Events {
		for _, l := range e.Listeners {
			isKey := func(t *Target) bool {
				return t.Prefix == entity.Prefix && len(t.KeyFields) == 1 && e.Fields[t.KeyFields[0]].Name == l.KeyField
			}
			if slices.ContainsFunc(e.Targets, isKey) && !slices.Contains(actors, l.Actor) {
				actors = append(actors, l.Actor)
			}
		}
	}
	return actors
}
