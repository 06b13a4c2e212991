package plan

import "slices"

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
		return p.Entity.Prefix + keyText(p.parts[0])
	}
	return p.Entity.Prefix + escapeKeyPart.Replace(keyText(p.parts[0])) + "/"
}

// Matches takes a grain key of the entity.
func (p KeyPattern) Matches(grainKey string) bool {
	parts, err := p.Entity.KeyValues(grainKey[len(p.Entity.Prefix):])
	return err == nil && slices.EqualFunc(p.parts, parts, func(want, got any) bool { return want == nil || want == got })
}

func (p KeyPattern) equal(other KeyPattern) bool {
	return p.Entity.Prefix == other.Entity.Prefix && slices.Equal(p.parts, other.parts)
}

// Dependents returns other entities' keys that contain a valid grain key, such as [customer, currency] for a customer.
// Unless the key is known to be a person's, only the first owner of an event has any: the key of a shop or a device
// stays in its customers' events anyway.
func (a *App) Dependents(entity *Entity, grainKey string, isPerson bool) (all []KeyPattern) {
	values, _ := entity.KeyValues(grainKey[len(entity.Prefix):])
	for _, e := range slices.Concat(a.Active.Events, a.Newest().Events) {
		subjects := e.owners[:min(1, len(e.owners))]
		if isPerson {
			subjects = e.Targets
		}
		for _, subject := range subjects {
			if subject.Prefix != entity.Prefix {
				continue
			}
			for _, t := range e.Targets {
				p, ok := t.keysContaining(subject, values)
				if ok && t.Prefix != entity.Prefix && !slices.ContainsFunc(all, p.equal) {
					all = append(all, p)
				}
			}
		}
	}
	return all
}

// keysContaining reports false unless the target's key has the fields of an owner's key.
func (t *Target) keysContaining(owner *Target, values Row) (KeyPattern, bool) {
	p := KeyPattern{Entity: t.Entity, parts: make(Row, len(t.KeyFields))}
	for i, field := range owner.KeyFields {
		position := slices.Index(t.KeyFields, field)
		if position < 0 {
			return p, false
		}
		p.parts[position] = values[i]
	}
	return p, true
}
