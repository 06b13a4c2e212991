package lives

import (
	"slices"
	"strings"
)

// Erasure is a request to delete a key.
type Erasure struct {
	Entity string
	Key    int
	// Person says that the events which name the key are erased whole.
	Person bool
}

// Erase deletes a key with the events that it owns, and their news. Other owners' events lose the key. It returns
// the payments and logins of both groups.
func (m *Model) Erase(a *App, e Erasure) (erased, redacted []*Record) {
	now := m.tick()
	m.deletions = append(m.deletions, deletion{entity: e.Entity, key: e.Key, at: now})
	m.deleteCounter(a, e.Entity, e.Key)
	erased = m.Select(func(r *Record) bool { return r.Erased == 0 && e.takesWhole(r) })
	m.eraseAliases(erased)
	for _, r := range erased {
		m.eraseWithNews(r)
	}
	return erased, m.Select(func(r *Record) bool { return r.Erased == 0 && r.lose(a, e, now) })
}

func (e Erasure) takesWhole(r *Record) bool {
	if r.ownerEntity() == e.Entity && r.Keys[e.Entity] == e.Key {
		return true
	}
	named := r.keysOf(e.Entity)
	return e.Person && len(named) > 0 && !slices.ContainsFunc(named, func(key int) bool { return key != e.Key })
}

// ownerEntity applies to a payment or a login.
func (r *Record) ownerEntity() string {
	if r.Keys["card"] == 0 || r.Type == "pay" && r.App.deviceFirst {
		return "device"
	}
	return "card"
}

// keysOf returns an entity's keys that the event had when it arrived.
func (r *Record) keysOf(entity string) (keys []int) {
	for _, role := range r.App.roles(entity) {
		if key := r.Keys[role.field]; key != 0 {
			keys = append(keys, key)
		}
	}
	return keys
}

func (m *Model) eraseWithNews(r *Record) {
	r.Erased = m.now
	takesOver := func(next *Record) bool { return next.Type == r.Type && next.ID == r.ID && next.Arrived > r.Arrived }
	if r.Retracted != 0 && slices.ContainsFunc(m.Records, takesOver) { // the news is about that event now
		return
	}
	for _, n := range m.news[r.ID] {
		if n.Erased == 0 && !n.Misfiled() {
			n.Erased = m.now
		}
	}
}

// lose removes the members that have a key, and reports whether there were any.
func (r *Record) lose(a *App, e Erasure, now Tick) (lost bool) {
	for _, role := range a.roles(e.Entity) {
		member := KeyField(role.field, a.Rekeyed[e.Entity])
		if r.Keys[role.field] == e.Key && r.lost[member] == 0 {
			r.lost[member], lost = now, true
		}
	}
	return lost
}

// MayTakeEqualText reports whether an event with a key has an equal text in a member that is no key, and nobody else's
// event has that text. An erasure then takes it for a copy of the key, which the model does not track.
func (m *Model) MayTakeEqualText(a *App, e Erasure) (found bool) {
	rekeyed := a.Rekeyed[e.Entity]
	for _, r := range m.Select(func(r *Record) bool { return r.Erased == 0 && !e.takesWhole(r) }) {
		for field, key := range r.Keys {
			entity := strings.Replace(field, "recipient", "card", 1)
			if key != e.Key || entity == e.Entity || r.lost[KeyField(field, rekeyed)] != 0 || field == "shop" && rekeyed {
				continue
			}
			isKey := field != "shop" && a.Rekeyed[entity] == rekeyed && (field != "recipient" || a.Roles)
			if isKey || !slices.Contains(r.keysOf(e.Entity), key) {
				return false
			}
			found = true
		}
	}
	return found
}

// Member returns the key in a field of a stored event, in one of its spellings.
func (r *Record) Member(field string, rekeyed bool) Allowed {
	key, text := r.Keys[field], KeyText(r.Keys[field], rekeyed)
	switch {
	case key == 0, r.lost[KeyField(field, rekeyed)] != 0:
		return Exactly(nil)
	case r.lost[KeyField(field, !rekeyed)] != 0: // the erasure was of the entity's other key
		return slices.Values([]any{text, nil})
	}
	return Exactly(text)
}

// DeleteUnused deletes a key that only a person has used. It reports false if a remaining event has the key.
func (m *Model) DeleteUnused(a *App, entity string, key int) bool {
	born, _ := m.lifeOf(entity, key, never)
	m.deletions = append(m.deletions, deletion{entity: entity, key: key, at: m.now})
	m.deleteCounter(a, entity, key)
	return !slices.ContainsFunc(m.Records, func(r *Record) bool {
		return r.Erased == 0 && r.Arrived > born && slices.Contains(r.keysOf(entity), key)
	})
}

// Journaled returns a column of a stored decision.
func (m *Model) Journaled(column Column, p *Record) Allowed {
	return either(func(c *choices) any { return m.journaled(column, p, c) })
}

// journaled leaves out a text that an erasure has removed since the decision: a key, or a value that nobody else had.
func (m *Model) journaled(column Column, p *Record, c *choices) any {
	text, isText := p.Saw[column].Value.(string)
	for _, d := range m.deletions {
		if !isText || d.expired || d.at < p.Arrived {
			continue
		}
		if column.Field == d.entity && text == KeyText(d.key, false) {
			return nil
		}
		keeps := func(r *Record) bool {
			has := r.Town == text || KeyText(r.Keys["device"], false) == text && r.lost["device"] == 0
			return has && r.Arrived < d.at && (r.Erased == 0 || r.Erased > d.at)
		}
		if !slices.ContainsFunc(m.Records, keeps) && c.choose("the text identifies its erased events", d.at) {
			return nil
		}
	}
	return p.Saw[column].Value
}
