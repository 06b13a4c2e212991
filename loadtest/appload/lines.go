package appload

import (
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// markLineKeys makes the keys of an event's lines unique to the run, so that the lines reach no real entity.
func (f *Feed) markLineKeys(t *eventType) {
	for _, line := range f.spec.Events {
		if line.Each == "" || spec.Root(f.spec, line.Name).Name != t.Name {
			continue
		}
		for _, entity := range f.entities {
			for _, role := range spec.Roles(line, entity.EntitySpec) {
				t.markKey(line.Each, role.Key)
			}
		}
	}
}

// markItems makes the values that a together feature pairs keys of the run.
func (t *eventType) markItems(feature *appv1.Feature) {
	if feature.Member != "" {
		t.markKey(feature.Field.GetName(), []*appv1.Field{{Name: feature.Member}})
	} else if feature.Field != nil {
		t.markKey("", []*appv1.Field{feature.Field})
	}
}

// markKey takes a key whose parts are fields of the event, or members of one of its lists.
func (t *eventType) markKey(list string, key []*appv1.Field) {
	for _, field := range t.fields {
		field.key = field.key || spec.Index(key, field.Name) >= 0
		if field.Name == list {
			field.keyMembers = append(field.keyMembers, spec.Names(key)...)
		}
	}
}
