package plan

import (
	"cmp"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Reference reads an entity's key, or the id of a labelled event, as some version of an app did.
type Reference struct {
	// Event is the type of event that declares it.
	Event string
	// Either Entity is the [GrainName] of the key's entity, or Labelled is the type of event with the id.
	Entity, Labelled string
	// Role is empty unless the entity has roles.
	Role string

	// reader has only the fields of the key, and their inputs.
	reader *Event
	key    *Target
}

// Read returns the key as clients write it, or the id. It returns "" if an event's JSON lacks it.
func (r *Reference) Read(json string) string {
	return string(r.key.appendRawKey(nil, r.reader.Read(json)))
}

// Paths returns all that Read uses.
func (r *Reference) Paths() [][]string { return r.reader.PathsOf(r.key.KeyFields) }

// Fields returns the definitions of the key's parts.
func (r *Reference) Fields() []*appv1.Field { return r.key.Key }

// FirstField returns the definition of the key's first part.
func (r *Reference) FirstField() *appv1.Field { return r.reader.Fields[r.key.KeyFields[0]] }

func (r *Reference) readsLike(other *Reference) bool {
	equal := func(a, b *appv1.Field) bool { return proto.Equal(a, b) }
	return r.Role == other.Role && r.reader.trims == other.reader.trims &&
		slices.Equal(r.key.KeyFields, other.key.KeyFields) && slices.EqualFunc(r.reader.Fields, other.reader.Fields, equal)
}

// readsOwnID reports whether the key comes from a member such as data.id, which means something else in other events.
func (r *Reference) readsOwnID() bool {
	return slices.ContainsFunc(r.Paths(), func(path []string) bool {
		return path[len(path)-1] == "id" && !slices.Contains(path[:len(path)-1], r.FirstField().Name)
	})
}

// References has those of several versions, newest first. The zero value has none.
type References struct {
	// Events are the types of events that the versions store.
	Events []string
	all    []*Reference
}

// With returns a copy that also covers a newer version.
func (rs References) With(s *appv1.Spec) (_ References, failed error) {
	next := References{slices.Clone(rs.Events), slices.Clone(rs.all)}
	add := func(r *Reference, key ...*appv1.Field) { failed = cmp.Or(failed, next.add(s, r, key)) }
	for _, event := range s.Events {
		if event.ShownBy != "" {
			continue
		}
		if !slices.Contains(next.Events, event.Name) {
			next.Events = append(next.Events, event.Name)
		}
		for _, e := range s.Entities {
			for _, role := range spec.Roles(event, e) {
				add(&Reference{Event: event.Name, Entity: GrainName(e), Role: textIf(len(e.Roles) > 0, role.Name)}, role.Key...)
			}
		}
		for _, a := range event.Aliases {
			add(&Reference{Event: event.Name, Labelled: a.Of}, spec.Find(event.Fields, a.Id))
		}
	}
	for _, l := range s.Labels {
		labelled := cmp.Or(spec.Find(s.Events, l.Event).ShownBy, l.Event)
		for _, source := range l.Sources {
			event := spec.Find(s.Events, source.Event)
			if !event.Implicit {
				add(&Reference{Event: event.Name, Labelled: labelled}, spec.Find(event.Fields, source.Field))
			}
		}
	}
	return next, failed
}

// add compiles a reference, and puts it first.
func (rs *References) add(s *appv1.Spec, r *Reference, key []*appv1.Field) error {
	event := spec.Find(s.Events, r.Event)
	used := spec.WithInputs(event, key...)
	fields := slices.DeleteFunc(slices.Clone(event.Fields), func(f *appv1.Field) bool { return !slices.Contains(used, f) })
	part := &appv1.Spec{App: s.App, Edition: s.Edition, Events: []*appv1.EventSpec{{Name: r.Event, Fields: fields}}}
	v, err := Compile(&pb.Version{Spec: part})
	if err != nil {
		return err
	}
	r.reader = v.Events[0]
	r.key = &Target{Entity: &Entity{EntitySpec: &appv1.EntitySpec{Key: key}}}
	for _, f := range key {
		r.key.KeyFields = append(r.key.KeyFields, spec.Index(fields, f.Name))
	}
	rs.all = slices.DeleteFunc(rs.all, func(old *Reference) bool {
		return old.Event == r.Event && old.Entity == r.Entity && old.Labelled == r.Labelled && old.readsLike(r)
	})
	rs.all = slices.Insert(rs.all, 0, r)
	return nil
}

// IsOtherKey reports whether a type of event reads a key from a path, and does not need all of some paths for it.
func (rs References) IsOtherKey(event string, path []string, all [][]string) bool {
	return slices.ContainsFunc(rs.all, func(r *Reference) bool {
		uses := func(path []string) bool {
			return slices.ContainsFunc(r.Paths(), func(used []string) bool { return slices.Equal(used, path) })
		}
		return r.Event == event && uses(path) && slices.ContainsFunc(all, func(p []string) bool { return !uses(p) })
	})
}

// Labels returns the references to labelled events, by the type of the labelling event.
func (rs References) Labels() map[string][]*Reference {
	byEvent := map[string][]*Reference{}
	for _, r := range rs.all {
		if r.Labelled != "" {
			byEvent[r.Event] = append(byEvent[r.Event], r)
		}
	}
	return byEvent
}

// Keys returns the references to the entity with a [GrainName], by the type of event. A type that has never declared
// the key gets the references of the other types, because its JSON may have the same members.
func (rs References) Keys(entity string) map[string][]*Reference {
	byEvent := map[string][]*Reference{}
	var borrowed []*Reference
	for _, r := range rs.all {
		if r.Entity != entity {
			continue
		}
		byEvent[r.Event] = append(byEvent[r.Event], r)
		if !r.readsOwnID() && !slices.ContainsFunc(borrowed, r.readsLike) {
			borrowed = append(borrowed, r)
		}
	}
	for _, event := range rs.Events {
		if byEvent[event] == nil && borrowed != nil {
			byEvent[event] = borrowed
		}
	}
	return byEvent
}

// ReadKeys returns an event's key in each role. The newest reference that finds one wins, because an equal key of an
// older version may be someone else.
func ReadKeys(references []*Reference, json string) (keys []string) {
	var roles []string
	for _, r := range references {
		if slices.Contains(roles, r.Role) {
			continue
		}
		if key := r.Read(json); key != "" {
			keys = append(keys, key)
			roles = append(roles, r.Role)
		}
	}
	return keys
}
