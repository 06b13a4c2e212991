package plan

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"github.com/granary-dev/granary/internal/base/spelling"
	"github.com/granary-dev/granary/internal/kinds/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// listable returns the entities of the decided events, and an entity for each of their fields that can be a key.
func (v *Version) listable() (all []*Entity) {
	for _, e := range v.Events {
		if e.Decider == nil {
			continue
		}
		for _, t := range e.Targets {
			all = append(all, t.Entity)
		}
		for _, f := range e.Fields {
			if f.Type != appv1.Type_TYPE_DOUBLE && f.Type != appv1.Type_TYPE_TIME && spec.Index(e.Targets, f.Name) < 0 {
				all = append(all, &Entity{EntitySpec: &appv1.EntitySpec{Name: f.Name, Key: []*appv1.Field{f}}})
			}
		}
	}
	return all
}

// ListKeyParser returns a function that converts a key as clients write it to what [Event.ListKey] returns for a name.
// If the name has different types in several events, the first that fits the key applies.
func (v *Version) ListKeyParser(name string) (func(key string) (string, error), error) {
	all := v.listable()
	if len(all) == 0 {
		return nil, errors.New("the app decides on no event with a key, so lists would have no effect; add decide")
	} else if spec.Index(all, name) < 0 {
		names := slices.Compact(slices.Sorted(slices.Values(spec.Names(all))))
		return nil, errors.New(spelling.Unknown("entity or field", name, names) +
			" (lists take the entities and the string, int and bool fields of decided events)")
	}
	all = slices.DeleteFunc(all, func(e *Entity) bool { return e.Name != name })
	return func(key string) (_ string, first error) {
		if meaningOf(v.Spec).trims { // no event would match it otherwise
			key = strings.TrimSpace(key)
		}
		for _, e := range all {
			grainKey, err := e.ParseKey(key)
			if err == nil {
				return grainKey[len(e.Prefix):], nil
			}
			first = cmp.Or(first, err)
		}
		return "", first
	}, nil
}
