package plan

import (
	"slices"
	"strings"

	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// ItemField is a field, or a member of a list of objects, whose keys should be in a catalogue.
type ItemField struct {
	// Name is FIELD or FIELD.MEMBER.
	Name string
	// Catalog is the event that describes the items.
	Catalog *Event
	keys    keyColumn
}

// GetName returns the name, for [spec.Find].
func (f ItemField) GetName() string { return f.Name }

// Key returns a row's key, or "". Of a list, it returns the nth element modulo the length.
func (f ItemField) Key(row Row, n int) string {
	keys := ElementsOf(f.keys.ValueIn(row))
	if len(keys) == 0 {
		return ""
	}
	return KeyText(keys[n%len(keys)])
}

func (v *Version) findItemFields() {
	for _, r := range v.Spec.Rank {
		items := v.Entity(spec.EntityOf(v.Spec, r.Each).Name)
		i := slices.IndexFunc(items.Features, spec.IsDelisting)
		if i < 0 {
			continue
		}
		catalog := v.Event(items.Features[i].Event)
		for _, e := range v.Events {
			for _, t := range e.Targets {
				if t.Entity == items {
					e.addItemField(e.Fields[t.KeyFields[0]].Name, catalog)
				}
			}
		}
		for _, f := range v.featuresWithItems(r, items) {
			v.Event(f.Event).addItemField(strings.TrimSuffix(f.Field.Name+"."+f.Member, "."), catalog)
		}
	}
}

// featuresWithItems returns the features whose values a ranking takes for keys of its items.
func (v *Version) featuresWithItems(r *appv1.RankSpec, items *Entity) (features []*appv1.Feature) {
	var names []string
	if r.Product == "" { // otherwise they may be keys of products
		names = spec.Names(spec.Exclusions(r))
	}
	for _, s := range r.Sources {
		switch {
		case s.Current:
		case strings.HasPrefix(s.Name, items.Name+"."):
			names = append(names, s.Name, s.Seeds)
		default:
			names = append(names, s.Name)
		}
	}
	for _, name := range names {
		role, feature, _ := strings.Cut(name, ".")
		f := spec.Find(spec.EntityOf(v.Spec, role).GetFeatures(), feature)
		if f.GetField() != nil && !f.Decided {
			features = append(features, f)
		}
	}
	return features
}

// addItemField gives the field of a line or a timer to the event that is sent.
func (e *Event) addItemField(name string, catalog *Event) {
	if e.parent != nil {
		if spec.Index(spec.Find(e.parent.Fields, e.Each).GetMembers(), name) >= 0 {
			name = e.Each + "." + name
		}
		e.parent.addItemField(name, catalog)
		return
	}
	keys := e.keyColumn(name)
	isField := keys.Column >= 0 && keys.Column < len(e.Fields)
	if isField && !e.Replaces && e.ShownBy == "" && spec.Index(e.ItemFields, name) < 0 {
		e.ItemFields = append(e.ItemFields, ItemField{name, catalog, keys})
	}
}
