package plan

import (
	"slices"

	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Alias pairs a grain key of an event with the one that the event has in another generation of the same entity. If
// either was deleted after the event, the event must not count for Key.
type Alias struct {
	Key, Other string
	// Erased says that an erasure has removed the other key from the event. Other then equals Key.
	Erased bool
}

// LostEntities returns the [GrainName] of each entity whose key an erasure has removed from an event.
func LostEntities(event *pb.Event) (names []string) {
	for _, key := range event.GetRedacted().GetKeys() {
		names = append(names, key.Entity)
	}
	return names
}

// compileGenerations gives each entity of an app its other generations.
func (a *App) compileGenerations(state *pb.App) error {
	for _, g := range Generations(state) {
		generation, err := Compile(&pb.Version{Spec: g})
		if err != nil {
			return err
		}
		a.generations = append(a.generations, generation)
		for _, v := range slices.Compact([]*Version{a.Active, a.Newest()}) {
			entity := v.ByGrainName(GrainName(g.Entities[0]))
			if entity != nil && entity.Generation != g.Entities[0].Generation {
				entity.others = append(entity.others, generation)
			}
		}
	}
	return nil
}

// EveryKey returns the grain keys that an event has in each generation of each entity, also of a removed one.
func (a *App) EveryKey(event *pb.Event) (keys []string) {
	for _, g := range a.generations {
		keys = append(keys, g.Event(event.Type).keysAs("", event.Json)...)
	}
	return keys
}

// Aliases takes the JSON of an event, its fields and its [LostEntities]. It returns nil unless the key of an entity has
// changed.
func (e *Event) Aliases(json string, row Row, lost []string) (all []Alias) {
	for _, t := range e.Targets {
		for _, other := range t.others {
			key := t.GrainKey(row)
			if key == "" {
				break
			}
			keys := other.Event(e.Name).keysAs(t.Role, json)
			if len(keys) == 0 && slices.Contains(lost, t.GrainName()) {
				all = append(all, Alias{Key: key, Other: key, Erased: true})
			}
			// The event may be older than a renamed member, which leaves the keys equal.
			if g := other.Entities[0]; len(keys) == 0 && g.Generation > t.Generation {
				keys = []string{g.Prefix + key[len(t.Prefix):]}
			}
			for _, alias := range keys {
				all = append(all, Alias{Key: key, Other: alias})
			}
		}
	}
	return all
}

// keysAs returns the grain key of a role, or those of all roles if none has that name. The event may be nil.
func (e *Event) keysAs(role, json string) (keys []string) {
	if e == nil {
		return nil
	}
	row, targets := e.Read(json), e.Targets
	if t := e.Target(role); t != nil {
		targets = []*Target{t}
	}
	for _, t := range targets {
		if key := t.GrainKey(row); key != "" {
			keys = append(keys, key)
		}
	}
	return keys
}

// Aliases returns those of the event in both versions.
func (s *Stored) Aliases() (all []Alias) {
	for r := range s.readings(0) {
		all = append(all, r.event.Aliases(s.event.Json, r.row, LostEntities(s.event))...)
	}
	return all
}

// DeletedByAlias returns each key whose alias a function reports as deleted.
func DeletedByAlias(aliases []Alias, deleted func(key string) bool) (keys []string) {
	for _, a := range aliases {
		if a.Erased || deleted(a.Other) {
			keys = append(keys, a.Key)
		}
	}
	return keys
}
