package spec

import (
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// MaxRoles applies to the app, and counts an entity with a key as one. It bounds the reads of a decision.
const MaxRoles = MaxEntities

var keyTypes = []appv1.Type{typeString, typeInt, typeBool}

// RolesOf gives an entity with a key one role of its own name.
func RolesOf(entity *appv1.EntitySpec) []*appv1.Role {
	if len(entity.Roles) > 0 {
		return entity.Roles
	}
	return []*appv1.Role{{Name: entity.Name, Key: entity.Key}}
}

func allRoles(s *appv1.Spec) (all []*appv1.Role) {
	for _, entity := range s.Entities {
		all = append(all, RolesOf(entity)...)
	}
	return all
}

// Roles returns the roles of an entity whose key a type of event has.
func Roles(event *appv1.EventSpec, entity *appv1.EntitySpec) (roles []*appv1.Role) {
	lacks := func(key *appv1.Field) bool { return Find(event.Fields, key.Name).GetType() != key.Type }
	for _, role := range RolesOf(entity) {
		if !event.Implicit && !slices.ContainsFunc(role.Key, lacks) {
			roles = append(roles, role)
		}
	}
	return roles
}

// Reaches reports whether a type of event has a key of an entity.
func Reaches(event *appv1.EventSpec, entity *appv1.EntitySpec) bool {
	return len(Roles(event, entity)) > 0
}

// EntityOf returns the entity that has a role or a name, or nil.
func EntityOf(s *appv1.Spec, role string) *appv1.EntitySpec {
	for _, entity := range s.GetEntities() {
		if entity.Name == role || Index(entity.Roles, role) >= 0 {
			return entity
		}
	}
	return nil
}

// DescribeKey returns an entity's key, or each of its roles with its key.
func DescribeKey(entity *appv1.EntitySpec) string {
	if len(entity.Roles) == 0 {
		return strings.Join(Names(entity.Key), "/")
	}
	var roles []string
	for _, role := range entity.Roles {
		roles = append(roles, strings.Join(Names(role.Key), "/")+" as "+role.Name)
	}
	return strings.Join(roles, ", ")
}

// roles reads the roles of the last entity, and gives it the types of their keys.
func (p *parser) roles(entity *appv1.EntitySpec, n *yaml.Node) {
	others := &appv1.Spec{Entities: p.spec.Entities[:len(p.spec.Entities)-1]}
	taken := append(Names(others.Entities), Names(allRoles(others))...)
	sameType := func(a, b *appv1.Field) bool { return a.Type == b.Type }
	for _, def := range p.pairs(n, "roles", MaxRoles) {
		role := &appv1.Role{Name: p.name(def.key, "a role", plainName, taken), Key: p.roleKey(def.value)}
		if role.Key == nil {
			continue
		}
		entity.Roles = append(entity.Roles, role)
		taken = append(taken, role.Name)
		first := entity.Roles[0]
		if !slices.EqualFunc(first.Key, role.Key, sameType) {
			p.fail(def.value, "the keys of %s and %s have different types, so they cannot name the same %s",
				first.Name, role.Name, entity.Name)
		}
		entity.Key = first.Key
	}
	if len(entity.Key) == 1 {
		entity.Key = []*appv1.Field{{Name: entity.Name, Type: entity.Key[0].Type}}
	}
}

// roleKey takes the types from the first event that has all the fields. It returns nil after a problem.
func (p *parser) roleKey(n *yaml.Node) (key []*appv1.Field) {
	parts := p.list(n, "the key of a role", MaxKeyFields)
	missing := func(event *appv1.EventSpec) (count int) {
		for _, part := range parts {
			if Index(event.Fields, part.Value) < 0 {
				count++
			}
		}
		return count
	}
	event := slices.MinFunc(p.declaredEvents(), func(a, b *appv1.EventSpec) int { return missing(a) - missing(b) })
	for _, part := range parts {
		p.unique(part, part.Value, Names(key))
		field := p.keyField(part, event)
		if field == nil {
			return nil
		}
		key = append(key, field)
	}
	return key
}

// featureRole reads as, which may be nil, and checks that the feature's event names the entity in some role.
func (p *parser) featureRole(entity *appv1.EntitySpec, event *appv1.EventSpec, as, feature *yaml.Node) string {
	switch {
	case len(entity.Roles) == 0 && as != nil:
		p.fail(as, "%s has no roles; replace its key by roles, such as roles: {payer: sender, payee: receiver}",
			entity.Name)
	case as != nil:
		role := lookup(&p.reader, as, "role of "+entity.Name, p.text(as, "as"), entity.Roles)
		if role != nil && Index(Roles(event, entity), role.Name) < 0 {
			p.fail(as, "%s lacks the key of %s (%s); add it to the event", event.Name, role.Name,
				strings.Join(Names(role.Key), "/"))
		}
		return role.GetName()
	case len(entity.Roles) > 0 && !Reaches(event, entity):
		p.fail(feature, "%s has no key of %s (%s); add a role for it", event.Name, entity.Name, DescribeKey(entity))
	default:
		p.checkRoleTypes(entity, event, feature)
	}
	return ""
}

// checkRoleTypes finds a role that a feature of all roles would leave out, only because a field has another type.
func (p *parser) checkRoleTypes(entity *appv1.EntitySpec, event *appv1.EventSpec, feature *yaml.Node) {
	lacks := func(key *appv1.Field) bool { return Index(event.Fields, key.Name) < 0 }
	for _, role := range entity.Roles {
		if !slices.ContainsFunc(role.Key, lacks) && Index(Roles(event, entity), role.Name) < 0 {
			p.fail(feature, "the key of %s (%s) has another type in %s; give it the same type in every event", role.Name,
				strings.Join(Names(role.Key), "/"), event.Name)
		}
	}
}

func (p *parser) owner(event *appv1.EventSpec, n *yaml.Node) {
	switch {
	case n == nil:
	case event.Parent != "":
		p.childOwners = append(p.childOwners, namedOwner{event, n})
	default:
		event.Owner = p.roleOf(event, n, "owner")
	}
}

// roleOf reads the name of an entity or role whose key an event has. It returns "" after a problem.
func (p *parser) roleOf(event *appv1.EventSpec, n *yaml.Node, what string) string {
	name := p.text(n, what)
	entity := EntityOf(p.spec, name)
	switch {
	case entity == nil:
		lookup(&p.reader, n, "entity", name, allRoles(p.spec))
	case Index(RolesOf(entity), name) < 0:
		p.fail(n, "%s has roles; choose one of them: %s", name, strings.Join(Names(entity.Roles), ", "))
	case Index(Roles(event, entity), name) < 0:
		p.fail(n, "%s lacks the key of %s; choose an entity whose key it has", event.Name, name)
	default:
		return name
	}
	return ""
}
