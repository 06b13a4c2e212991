package plan

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/internal/spelling"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

var listableTypes = []appv1.Type{appv1.Type_TYPE_STRING, appv1.Type_TYPE_INT, appv1.Type_TYPE_BOOL}

// listName is an entity, a former key, a role or a field of a decided event, or the entity of shown items. Its keys can
// be blocked and allowed.
type listName struct {
	// name is what clients write, and scope what the lists store. They differ after an entity's name or key changes.
	name, scope string
	// targets has one element for each role. A field has none.
	targets []*Target
	// deciding is the index of the target whose role comes first among the event's owners.
	deciding int
	field    int
	// format parses its keys.
	format *Entity
}

func listScope(e *appv1.EntitySpec) string { return cmp.Or(e.ListedAs, GrainName(e)) }

// compileListNames gives a contested name or scope to an entity first, and to a field last.
func (v *Version) compileListNames(e *Event) {
	if r := spec.Find(v.Spec.Rank, e.ShownBy); r != nil {
		item := e.Target(r.Each)
		e.listNames = []*listName{{name: item.Name, scope: listScope(item.EntitySpec), targets: []*Target{item},
			field: -1, format: item.Entity}}
	}
	if spec.Index(v.Spec.Decide, e.Name) < 0 {
		return
	}
	add := func(n *listName) {
		contests := func(other *listName) bool { return other.name == n.name || other.scope == n.scope }
		if (n.field >= 0 || len(n.targets) > 0) && !slices.ContainsFunc(e.listNames, contests) {
			e.listNames = append(e.listNames, n)
		}
	}
	for _, entity := range v.Entities {
		add(e.entityListName(entity.Name, entity))
		for _, old := range entity.Former {
			former := &Entity{EntitySpec: old, Prefix: Prefix(e.app, old)}
			add(e.entityListName(former.GenerationName(), former))
		}
	}
	for _, t := range e.Targets {
		if len(t.Roles) > 0 {
			format := &Entity{EntitySpec: &appv1.EntitySpec{Name: t.Role, Key: t.Key}, Prefix: t.Prefix}
			add(&listName{name: t.Role, scope: t.Role, targets: []*Target{t}, field: -1, format: format})
		}
	}
	for i, f := range e.Fields {
		n := &listName{name: f.Name, scope: f.Name, field: i,
			format: &Entity{EntitySpec: &appv1.EntitySpec{Name: f.Name, Key: []*appv1.Field{f}}}}
		if namesake := v.Entity(f.Name); namesake != nil {
			n.scope = listScope(namesake.EntitySpec)
		}
		add(n)
	}
}

// DecidingRole returns the index of the only role in which an allowed key of an entity matches.
func DecidingRole(roles []*appv1.Role, owners *appv1.Ownership) int {
	for _, owner := range owners.GetEntities() {
		if i := spec.Index(roles, owner); i >= 0 {
			return i
		}
	}
	return 0
}

func (e *Event) entityListName(name string, entity *Entity) *listName {
	n := &listName{name: name, scope: listScope(entity.EntitySpec), field: -1, format: entity}
	roles := spec.Roles(e.EventSpec, entity.EntitySpec)
	n.deciding = DecidingRole(roles, e.ownership)
	for _, role := range roles {
		t := &Target{Entity: entity}
		for _, key := range role.Key {
			t.KeyFields = append(t.KeyFields, e.fields[key.Name])
		}
		n.targets = append(n.targets, t)
	}
	return n
}

// listNameOf returns nil unless the event has keys in a scope.
func (e *Event) listNameOf(scope string) *listName {
	for _, n := range e.listNames {
		if n.scope == scope {
			return n
		}
	}
	return nil
}

// keys returns those of an event as clients write them. An absent one may be empty.
func (n *listName) keys(row Row) (keys []string) {
	for _, t := range n.targets {
		_, _, key := SplitKey(t.GrainKey(row))
		keys = append(keys, key)
	}
	if n.field >= 0 && row[n.field] != nil {
		keys = append(keys, KeyText(row[n.field]))
	}
	return keys
}

// decidingKeys is [listName.keys] for the allow list. Trusting an account says nothing about those that pay it.
func (n *listName) decidingKeys(row Row) []string {
	keys := n.keys(row)
	if len(n.targets) > 1 {
		return keys[n.deciding : n.deciding+1]
	}
	return keys
}

// namings returns the fields from which an event's keys come.
func (n *listName) namings(e *Event) (all [][]*appv1.Field) {
	for _, t := range n.targets {
		var key []*appv1.Field
		for _, i := range t.KeyFields {
			key = append(key, e.Fields[i])
		}
		all = append(all, spec.WithInputs(e.EventSpec, key...))
	}
	if n.field >= 0 {
		all = append(all, spec.WithInputs(e.EventSpec, e.Fields[n.field]))
	}
	return all
}

// listable returns the names whose keys clients can write, with the fields last.
func (v *Version) listable() []*listName {
	var entities, fields []*listName
	for _, e := range v.Events {
		for _, n := range e.listNames {
			if n.field < 0 {
				entities = append(entities, n)
			} else if slices.Contains(listableTypes, e.Fields[n.field].Type) {
				fields = append(fields, n)
			}
		}
	}
	return append(entities, fields...)
}

// ListScope returns the scope in which the keys of a name are stored. An unknown name is its own scope.
func (a *App) ListScope(name string) string {
	for _, n := range append(a.Active.listable(), a.Newest().listable()...) {
		if n.name == name {
			return n.scope
		}
	}
	return name
}

// ListName is the inverse of [App.ListScope].
func (a *App) ListName(scope string) string {
	for _, n := range append(a.Active.listable(), a.Newest().listable()...) {
		if n.scope == scope {
			return n.name
		}
	}
	return scope
}

// ListKeyParser returns a function that converts a key as clients write it to what [Event.ListKey] returns for a name.
// If the name has different types in several events, the first that fits the key applies.
func (v *Version) ListKeyParser(name string) (func(key string) (string, error), error) {
	var names []string
	var formats []*Entity
	for _, n := range v.listable() {
		names = append(names, n.name)
		if n.name == name {
			formats = append(formats, n.format)
		}
	}
	if len(names) == 0 {
		return nil, errors.New("the app decides on no event with a key, so lists would have no effect; add decide or rank")
	} else if len(formats) == 0 {
		slices.Sort(names)
		return nil, errors.New(spelling.Unknown("entity or field", name, slices.Compact(names)) +
			" (lists take ranked entities, and the entities and the string, int and bool fields of decided events)")
	}
	return func(key string) (_ string, first error) {
		if meaningOf(v.Spec).trims { // no event would match it otherwise
			key = strings.TrimSpace(key)
		}
		for _, e := range formats {
			grainKey, err := e.ParseKey(key)
			if err == nil {
				return grainKey[len(e.Prefix):], nil
			}
			first = cmp.Or(first, err)
		}
		return "", first
	}, nil
}

// ScopesLostIn returns the scopes whose keys a next version would no longer match in an event that both decide on
// or rank.
func (v *Version) ScopesLostIn(next *Version) (scopes []string) {
	for _, e := range v.Events {
		if spec.Index(next.Spec.Decide, e.Name) < 0 && spec.Index(next.Spec.Rank, e.ShownBy) < 0 {
			continue
		}
		successor := next.Event(e.Name)
		for _, old := range e.listNames {
			n := successor.listNameOf(old.scope)
			kept := n != nil && coversNamings(n.namings(successor), old.namings(e))
			if !kept && !slices.Contains(scopes, old.scope) {
				scopes = append(scopes, old.scope)
			}
		}
	}
	return scopes
}

// OnlyRemoves reports whether a next version drops the entity, role or field of a scope without a possible successor.
func (v *Version) OnlyRemoves(next *Version, scope string) bool {
	known := v.listable()
	for _, n := range next.listable() {
		isNew := !slices.ContainsFunc(known, func(old *listName) bool { return old.scope == n.scope })
		if isNew || n.scope == scope {
			return false
		}
	}
	return !slices.ContainsFunc(known, func(old *listName) bool {
		return old.scope == scope && next.ByGrainName(old.format.GrainName()) != nil
	})
}
