package spec

import (
	"cmp"
	"slices"
	"strings"

	"golang.org/x/mod/semver"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// firstRelease is the first that has apps.
const firstRelease = "0.3.0"

// Requirement is the oldest release that can run a file, with a key that earlier ones would ignore or misread.
type Requirement struct {
	Release string
	// Key is empty if every release can run the file.
	Key string
	// Place is the path of what has the key, such as entities.card.features.spent. It is empty at the top level.
	Place string
}

// Requires derives a file's requirement from the annotations in spec.proto.
func Requires(s *appv1.Spec) Requirement {
	w := requirementWalk{spec: s, newest: Requirement{Release: firstRelease}}
	w.message(s.ProtoReflect(), "")
	return w.newest
}

// requirementWalk keeps the first key of the newest release.
type requirementWalk struct {
	spec   *appv1.Spec
	newest Requirement
}

func (w *requirementWalk) note(release, key, place string) {
	if semver.Compare("v"+release, "v"+w.newest.Release) > 0 {
		w.newest = Requirement{release, key, place}
	}
}

// message prefers the outermost key, and of two fields the later, more specific one: a line has parent and each.
func (w *requirementWalk) message(m protoreflect.Message, place string) {
	var set []protoreflect.FieldDescriptor
	fields := m.Descriptor().Fields()
	for i := range fields.Len() { // Range has no stable order
		if m.Has(fields.Get(i)) {
			set = append(set, fields.Get(i))
		}
	}
	for _, field := range slices.Backward(set) {
		release, key, ignorable := addition(field, appv1.E_Added)
		if !ignorable {
			w.note(release, key, place)
		}
	}
	release, key := newValue(w.spec, m.Interface())
	w.note(release, key, place)
	for _, field := range set {
		w.contents(field, m.Get(field), place)
	}
}

func (w *requirementWalk) contents(field protoreflect.FieldDescriptor, value protoreflect.Value, place string) {
	if !field.IsList() {
		w.value(field, value, place)
		return
	}
	_, key, _ := addition(field, appv1.E_Added)
	for i := range value.List().Len() {
		element := value.List().Get(i)
		w.value(field, element, elementPlace(place, key, element))
	}
}

func (w *requirementWalk) value(field protoreflect.FieldDescriptor, value protoreflect.Value, place string) {
	switch {
	case field.Message() != nil:
		w.message(value.Message(), place)
	case field.Enum() != nil:
		release, key, _ := addition(field.Enum().Values().ByNumber(value.Enum()), appv1.E_ValueAdded)
		w.note(release, key, place)
	}
}

func addition(d protoreflect.Descriptor, option protoreflect.ExtensionType) (release, key string, ignorable bool) {
	a := proto.GetExtension(d.Options(), option).(*appv1.Addition)
	return a.GetRelease(), cmp.Or(a.GetKey(), string(d.Name())), a.GetIgnorable()
}

// elementPlace extends a place by an element of the list at key, if that element has a name.
func elementPlace(place, key string, element protoreflect.Value) string {
	m, isMessage := element.Interface().(protoreflect.Message)
	if !isMessage {
		return place
	}
	named, hasName := m.Interface().(interface{ GetName() string })
	if !hasName || named.GetName() == "" {
		return place
	}
	return strings.TrimPrefix(place+"."+key+"."+named.GetName(), ".")
}

// newValue finds what no annotation can show: a value that a release allowed in an older field. It returns the newest
// such value of one message, or no release. Give a new form of a key its own field instead of adding a case.
func newValue(s *appv1.Spec, m proto.Message) (release, key string) {
	switch m := m.(type) {
	case *appv1.Spec:
		if m.Edition > 1 {
			return "0.4.0", "edition"
		}
	case *appv1.Feature:
		switch {
		case m.AmountOf != "" && (m.Unless != "" || SelectsDecisions(m)):
			return "0.8.0", "amounts with unless, outcome or rule"
		case addsAmountsWithoutID(s, Find(s.Labels, m.AmountOf)):
			return "0.7.0", "the amounts of an event without an id"
		case m.Field.GetType() == typeList:
			return "0.5.0", "a list"
		case m.N > shortList:
			return "0.4.0", "such a large n"
		}
	case *appv1.LabelSpec:
		if HasAmount(m) && !IsRanked(s, m.Event) {
			return "0.6.0", "amount without a ranking"
		}
	case *appv1.DecideSpec:
		switch {
		case isDerivedFor(s, m.Amount, m.Name):
			return "0.7.0", "a derived amount"
		case HasPoints(m): // even if all are 0
			return "0.4.0", "points"
		}
	case *appv1.RankSpec:
		switch {
		case slices.ContainsFunc(m.Sources, func(source *appv1.RankSource) bool { return ListsSizes(m, source) }):
			return "0.8.0", "the sizes of a product"
		case takesKeysFromMember(s, m):
			return "0.7.0", "keys from a list of objects"
		case slices.ContainsFunc(Exclusions(m), func(e *appv1.RankSource) bool { return e.Seeds != "" }):
			return "0.7.0", "a mapping in exclude"
		case HasShares(m) && slices.ContainsFunc(m.Variants, func(v *appv1.Variant) bool { return v.Share == 0 }):
			return "0.6.0", "a share of 0"
		}
	}
	return "", ""
}

func takesKeysFromMember(s *appv1.Spec, r *appv1.RankSpec) bool {
	return slices.ContainsFunc(KeysOf(r), func(name string) bool {
		field, member, _ := strings.Cut(name, ".")
		return Index(Find(Find(s.Events, r.Name).GetFields(), field).GetMembers(), member) >= 0
	})
}

// addsAmountsWithoutID takes a label, which may be nil.
func addsAmountsWithoutID(s *appv1.Spec, label *appv1.LabelSpec) bool {
	return !label.GetRunning() && slices.ContainsFunc(label.GetSources(), func(source *appv1.LabelSource) bool {
		return source.Amount != "" && Find(s.Events, source.Event).GetId() == ""
	})
}
