package plan

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// rankDefinition is the parts of a spec on which a ranking's lists depend: the ranking, and whatever a text in one of
// the parts names. A new key of the file is thus covered unless it is listed in withoutEffect.
type rankDefinition struct {
	file  *appv1.Spec
	parts map[string]proto.Message
	// followed has each part with the events in which its names were resolved.
	followed map[[2]string]bool
}

// withoutEffect has the fields that change no list, or whose elements are parts of their own.
var withoutEffect = map[protoreflect.Name][]protoreflect.Name{
	"Spec": {"app", "events", "entities", "derived", "labels", "models", "decide", "lists", "extended", "rank",
		"defaults"},
	"RankSpec":   {"experiment", "allocation", "revenue"},
	"EventSpec":  {"fields", "owner", "store_declared"},
	"Field":      {"required", "required_by", "summed_by"},
	"EntitySpec": {"features", "generation"},
	"Derived":    {"events"},
	"ModelSpec":  {"events", "file", "all_inputs"},
	"DecideSpec": {"amount", "costs", "show"},
}

// nameOrText also matches quoted texts, which keeps their words from being taken for names.
var nameOrText = regexp.MustCompile(`"(\\.|[^"\\])*"|'(\\.|[^'\\])*'|\w+(\.\w+)?`)

// RankEdits returns the parts of a ranking that differ between two specs, both of which have it.
func RankEdits(before, after *appv1.Spec, event string) (edits []string) {
	old, parts := rankParts(before, event), rankParts(after, event)
	for _, name := range slices.Sorted(maps.Keys(parts)) {
		// A part comes or goes through an edit of the part that names it.
		if old[name] != nil && !proto.Equal(old[name], parts[name]) {
			edits = append(edits, name)
		}
	}
	return edits
}

func rankParts(s *appv1.Spec, event string) map[string]proto.Message {
	d := rankDefinition{file: s, parts: map[string]proto.Message{}, followed: map[[2]string]bool{}}
	d.add("the edition", s, event)
	r := spec.Find(s.Rank, event)
	d.add("rank "+event, r, spec.ShownEvent(event))
	d.addEvent(event)
	// These events delist items, although the ranking need not name them.
	catalogs := &appv1.ValueList{}
	for _, f := range spec.EntityOf(s, r.Each).Features {
		if f.Delisting {
			catalogs.Values = append(catalogs.Values, &appv1.Value{Kind: &appv1.Value_StringValue{StringValue: f.Event}})
			d.resolve(r.Each+"."+f.Name, f.Event)
		}
	}
	d.parts["the events that replace "+r.Each] = catalogs
	return d.parts
}

// add takes a part, which may be a nil pointer, and the event whose fields it names.
func (d rankDefinition) add(name string, part proto.Message, event string) {
	if !part.ProtoReflect().IsValid() || d.followed[[2]string{name, event}] {
		return
	}
	d.followed[[2]string{name, event}] = true
	d.parts[name] = proto.Clone(part)
	d.follow(d.parts[name].ProtoReflect(), event)
}

func (d rankDefinition) addEvent(name string) {
	d.add("event "+name, spec.Find(d.file.Events, name), name)
}

// follow clears the fields without effect, and adds what the others name.
func (d rankDefinition) follow(m protoreflect.Message, event string) {
	kind := m.Descriptor().Name()
	for _, name := range withoutEffect[kind] {
		m.Clear(m.Descriptor().Fields().ByName(name))
	}
	if of, ok := m.Interface().(interface{ GetEvent() string }); ok && of.GetEvent() != "" {
		event = of.GetEvent()
		d.addEvent(event)
	}
	m.Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		switch {
		case f.Name() == "label":
			d.add("label "+v.String(), spec.Find(d.file.Labels, v.String()), event)
		case f.Name() == "name" && (kind == "Variant" || kind == "Feature"): // it refers to nothing
		default:
			d.followValue(v, event)
		}
		return true
	})
}

func (d rankDefinition) followValue(value protoreflect.Value, event string) {
	switch v := value.Interface().(type) {
	case protoreflect.Message:
		d.follow(v, event)
	case protoreflect.List:
		for i := range v.Len() {
			d.followValue(v.Get(i), event)
		}
	case string:
		for _, name := range nameOrText.FindAllString(v, -1) {
			d.resolve(name, event)
		}
	}
}

// resolve adds everything that a name may stand for in an event.
func (d rankDefinition) resolve(name, event string) {
	first, second, _ := strings.Cut(name, ".")
	// These share a name, so that it is an edit if one replaces another.
	value := first + " in " + event
	d.add(value, spec.Find(spec.Find(d.file.Events, event).GetFields(), first), event)
	if derived := spec.Find(d.file.Derived, first); slices.Contains(derived.GetEvents(), event) {
		d.add(value, derived, event)
	}
	if model := spec.Find(d.file.Models, first); slices.Contains(model.GetEvents(), event) {
		d.add(value, model, event)
	}
	if first == "lists" {
		d.add(name, spec.Find(d.file.Lists, second), event)
	}
	entity := spec.EntityOf(d.file, first)
	d.add("entity "+first, entity, event)
	f := spec.Find(entity.GetFeatures(), second)
	if f == nil {
		return
	}
	d.add(name, f, f.Event)
	d.add("entity "+first, entity, f.Event)
	if f.Since != "" {
		d.add(name+" since", spec.ResetOf(f), f.Since)
	}
	if spec.OfDecisions(f) {
		d.add("decide "+f.Event, spec.Find(d.file.Decide, f.Event), f.Event)
	}
}
