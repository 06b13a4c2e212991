package plan

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"github.com/granary-dev/granary/internal/base/spelling"
	"github.com/granary-dev/granary/internal/kinds/app/spec"
	"github.com/granary-dev/granary/internal/kinds/app/table"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

var listableTypes = []appv1.Type{appv1.Type_TYPE_STRING, appv1.Type_TYPE_INT, appv1.Type_TYPE_BOOL}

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
			if slices.Contains(listableTypes, f.Type) && spec.Index(e.Targets, f.Name) < 0 {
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
			if err == nil && len(e.Key) == 1 {
				return table.CanonicalRange(grainKey[len(e.Prefix):]), nil
			} else if err == nil {
				return grainKey[len(e.Prefix):], nil
			}
			first = cmp.Or(first, err)
		}
		return "", first
	}, nil
}

// ListKey returns the event's key for a role or entity, as clients write it, or else the text of a field, or "".
func (e *Event) ListKey(row Row, name string) string {
	if t := e.Target(name); t != nil {
		_, _, key := SplitKey(t.GrainKey(row))
		return key
	}
	return cmp.Or(e.listKeys(row, name)...)
}

// listKeys returns the keys of an entity in all its roles, or else the text of a field.
func (e *Event) listKeys(row Row, name string) (keys []string) {
	for _, t := range e.Targets {
		if t.Name == name {
			_, _, key := SplitKey(t.GrainKey(row))
			keys = append(keys, key)
		}
	}
	if i, ok := e.fields[name]; ok && keys == nil && row[i] != nil {
		return []string{keyText(row[i])}
	}
	return keys
}

// applyLists lets a blocked key win over an allowed one.
func (d *Decider) applyLists(out *appv1.Decision, row Row, lists *Lists) {
	if lists == nil {
		return
	}
	for _, list := range lists.state.GetLists() {
		for _, key := range d.event.listKeys(row, list.Name) {
			switch rule := lists.verdict(list, key); {
			case rule == spec.BlockList:
				out.Outcome, out.Rule, out.Listed = d.Blocked, rule, list.Name
				return
			case rule == spec.AllowList && out.Rule == "":
				out.Outcome, out.Rule, out.Listed = d.Allowed, rule, list.Name
			}
		}
	}
}

// verdict returns the name of the block or allow list if a key is on it, or "".
func (l *Lists) verdict(list *pb.ListedKeys, key string) (rule string) {
	lengths := list.PrefixLengths
	if !l.state.HasPrefixLengths {
		lengths = table.AllPrefixLengths
	}
	for entry := range table.Covering(key, lengths) {
		i, found := slices.BinarySearch(list.Keys, entry)
		if !found || list.Until[i] != 0 && list.Until[i] <= l.now {
			continue
		}
		rule = spec.AllowList
		if list.Blocked[i] {
			rule = spec.BlockList
		}
		if entry != key { // the event does not show which range it was
			l.record(&appv1.ListLookup{List: rule, Key: key, Entry: entry})
		}
		if list.Blocked[i] {
			break
		}
	}
	return rule
}
