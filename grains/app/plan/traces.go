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

// Recipients returns the entities and timers whose other keys get records from the events that name an entity.
func (v *Version) Recipients(entity *Entity) (entities, timers []string) {
	for _, e := range v.Events {
		if !e.names(entity) {
			continue
		}
		isOther := func(t *Target) bool { return t.Entity != entity || len(entity.Roles) > 1 }
		for _, t := range e.Targets {
			if isOther(t) && len(t.sources) > 0 {
				entities = append(entities, t.Name)
			}
		}
		for _, s := range e.lines {
			entities = append(entities, s.Entity)
		}
		for _, t := range e.triggers {
			if t.starts && isOther(t.per) && e.MayBeOwnedBy(entity) {
				timers = append(timers, t.event.Name)
			}
		}
	}
	slices.Sort(entities)
	return slices.Compact(entities), timers
}
