package plan

import (
	"slices"
	"strconv"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// A gateway works out how a file continues an app, and journals the result. Replays therefore do not depend on this
// file's logic.

// WithLineage returns a copy of a spec in which a renamed entity keeps its grains, and an entity with a new key keeps
// the blocked and allowed keys of its other generations.
func WithLineage(app *pb.App, s *appv1.Spec) *appv1.Spec {
	s = proto.CloneOf(s)
	known := Generations(app)
	assignGrainNames(s, known)
	for _, e := range s.Entities {
		assignLists(s, e, known)
	}
	return s
}

// assignGrainNames matches entities with known generations by name and key, then by name, and then by key.
func assignGrainNames(s *appv1.Spec, known []*appv1.Spec) {
	sameName := func(old, next *appv1.Spec) bool { return old.Entities[0].Name == next.Entities[0].Name }
	unchanged := func(old, next *appv1.Spec) bool { return sameName(old, next) && sharesNaming(old, next) }
	assigned, taken := map[*appv1.EntitySpec]bool{}, map[string]bool{}
	assign := func(e *appv1.EntitySpec, name string) {
		assigned[e], taken[name] = true, true
		e.StoredAs = textIf(name != e.Name, name)
	}
	for _, matches := range []func(old, next *appv1.Spec) bool{unchanged, sameName, sameKeys} {
		for _, e := range s.Entities {
			next := keySpec(s, e)
			for _, old := range known {
				if name := GrainName(old.Entities[0]); !assigned[e] && !taken[name] && matches(old, next) {
					assign(e, name)
				}
			}
		}
	}
	for _, old := range known {
		taken[GrainName(old.Entities[0])] = true
	}
	for _, e := range s.Entities {
		if assigned[e] {
			continue
		}
		name := e.Name
		for n := 2; taken[name]; n++ { // a renamed entity has those grains
			name = e.Name + "~" + strconv.Itoa(n)
		}
		assign(e, name)
	}
}

// Predecessors returns the removed entities that had the same keys as an active one. Earlier releases gave a renamed
// entity new grains.
func Predecessors(app *pb.App, entity *Entity) (all []*Entity) {
	active := app.Active.Spec
	for _, g := range Generations(app) {
		old := g.Entities[0]
		if FindByGrainName(active.Entities, GrainName(old)) == nil && sameKeys(g, keySpec(active, entity.EntitySpec)) {
			all = append(all, &Entity{EntitySpec: old, Prefix: Prefix(g.App, old)})
		}
	}
	return all
}

// sameKeys reports whether each type of event that two results of [keySpec] have names the same keys in both.
func sameKeys(old, next *appv1.Spec) bool {
	for _, event := range old.Events {
		other := spec.Find(next.Events, event.Name)
		if other == nil || isMade(event) {
			continue
		}
		was, is := namings(event, old.Entities[0]), namings(other, next.Entities[0])
		if !coversNamings(is, was) || !coversNamings(was, is) {
			return false
		}
	}
	return sharesNaming(old, next)
}

func coversNamings(all, wanted [][]*appv1.Field) bool {
	return !slices.ContainsFunc(wanted, func(naming []*appv1.Field) bool { return !hasNaming(all, naming, sameSource) })
}

// assignLists gives each generation its own blocked and allowed keys, because an equal key may be someone else.
// Generations from before that share theirs.
func assignLists(s *appv1.Spec, e *appv1.EntitySpec, known []*appv1.Spec) {
	generation := generationOf(keySpec(s, e), known)
	e.ListedAs, e.Former = textIf(generation > 0, generationName(GrainName(e), generation)), nil
	var others []*appv1.Spec
	for _, g := range known {
		switch old := g.Entities[0]; {
		case GrainName(old) != GrainName(e):
		case old.Generation == generation:
			e.ListedAs = old.ListedAs
		default:
			others = append(others, g)
		}
	}
	scopes := []string{listScope(e)}
	for _, g := range others {
		if old := g.Entities[0]; !slices.Contains(scopes, listScope(old)) && stillComputes(s, g) {
			scopes = append(scopes, listScope(old))
			e.Former = append(e.Former, proto.CloneOf(old))
		}
	}
}

// stillComputes reports whether no event of a spec gives the key fields of a generation another meaning.
func stillComputes(s, generation *appv1.Spec) bool {
	entity := generation.Entities[0]
	for _, old := range generation.Events {
		event := spec.Find(s.Events, old.Name)
		if event != nil && !coversNamings(namings(old, entity), namings(event, entity)) {
			return false
		}
	}
	return true
}

// NextOwners returns the owners for a result of [WithLineage], in the order of its events.
func NextOwners(app *pb.App, s *appv1.Spec) []*appv1.Ownership {
	v := &pb.Version{}
	for _, event := range s.Events {
		if event.ShownBy != "" {
			v.Owners = append(v.Owners, &appv1.Ownership{Event: event.Name, Entities: OwnersOf(v, event.ShownBy).Entities})
			continue
		}
		earlier := RenameOwners(earlierOwners(app, event), app, s)
		// Otherwise the second owner would succeed a removed first one, even if the file now starts with another entity.
		if len(earlier.GetEntities()) > 0 && spec.EntityOf(s, earlier.Entities[0]) == nil {
			earlier = nil
		}
		v.Owners = append(v.Owners, chooseOwners(s, event, earlier))
	}
	for i, event := range s.Events {
		o := v.Owners[i]
		o.Of, o.By = labelledBy(s, event)
		if o.Of == "" || event.Owner == "" && earlierOwners(app, event) != nil {
			continue
		}
		// A chargeback in the history of its shop could not be erased with its payment.
		o.Entities = slices.DeleteFunc(o.Entities, func(role string) bool {
			return role != event.Owner && slices.Index(OwnersOf(v, spec.Root(s, o.Of).Name).Entities, role) > 0
		})
	}
	inheritOwners(s, v.Owners)
	return v.Owners
}

// labelledBy returns the type of event that an event exists to label, and the field with its id. That leaves out
// events that are themselves decided or labelled, and the labels of rankings, which are a visitor's own actions.
func labelledBy(s *appv1.Spec, event *appv1.EventSpec) (of, by string) {
	isLabelled := slices.ContainsFunc(s.Labels, func(l *appv1.LabelSpec) bool { return l.Event == event.Name })
	if event.Implicit || isLabelled || spec.Index(s.Decide, event.Name) >= 0 || spec.Index(s.Rank, event.Name) >= 0 {
		return "", ""
	}
	for _, l := range s.Labels {
		if spec.Index(s.Rank, l.Event) >= 0 || spec.Find(s.Events, l.Event).ShownBy != "" {
			continue
		}
		for _, source := range l.Sources {
			if source.Event == event.Name {
				return l.Event, source.Field
			}
		}
	}
	if len(event.Aliases) > 0 { // it is erased with that event, as a label is
		return event.Aliases[0].Of, event.Aliases[0].Id
	}
	return "", ""
}
