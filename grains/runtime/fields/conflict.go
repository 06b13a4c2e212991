package fields

import (
	"fmt"
	"iter"
	"slices"
	"strings"
)

// wider lists the types that read every stored value of another type unchanged.
var wider = map[string][]string{
	"int32":  {"int64", typeEnum},
	"uint32": {"uint64", "int64"},
	"sint32": {"sint64"},
	typeEnum: {"int32", "int64"},
	"string": {"bytes"},
}

// pair names one message or enum as it was recorded, and as this binary has it. They differ after a renaming.
type pair struct{ recorded, own string }

// root returns the pair of a role, if it is recorded.
func (k *Kind) root(recorded schema, role string) (pair, bool) {
	own, _ := k.schema.named("", role)
	for _, name := range k.roles[role] {
		if was, ok := recorded.named("", name); ok {
			return pair{was.of, own.of}, true
		}
	}
	return pair{}, false
}

// nested returns the pair of a field's message or enum, if both sides describe one.
func nested(was, now field) (pair, bool) {
	return pair{was.of, now.of}, was.of != "" && was.typ == now.typ && !BuiltIn(was.of) && !BuiltIn(now.of)
}

// pairs yields the recorded roots, or only the events, and everything below them once.
func (k *Kind) pairs(recorded schema, onlyEvents bool) iter.Seq[pair] {
	return func(yield func(pair) bool) {
		var queue []pair
		for _, root := range k.schema[""] {
			p, ok := k.root(recorded, root.name)
			if ok && (!onlyEvents || k.events[root.name] != "") {
				queue = append(queue, p)
			}
		}
		for seen := map[pair]bool{}; len(queue) > 0; queue = queue[1:] {
			p := queue[0]
			if seen[p] {
				continue
			}
			seen[p] = true
			if !yield(p) {
				return
			}
			for _, was := range recorded[p.recorded] {
				now, _ := k.schema.numbered(p.own, was.number)
				if below, ok := nested(was, now); ok {
					queue = append(queue, below)
				}
			}
		}
	}
}

// Conflict returns an error if this binary would misread data that was stored with the recorded fields.
func (k *Kind) Conflict(encoded []string) error {
	recorded := parse(encoded)
	for p := range k.pairs(recorded, false) {
		for _, was := range recorded[p.recorded] {
			if why := k.conflict(recorded, p, was); why != "" {
				return fmt.Errorf("kind %q: %s. If no stored data needs the old definition, "+
					"start once with --redefined-kinds=%s", k.name, why, k.name)
			}
		}
	}
	return nil
}

// conflict returns the cause and the remedy, or "".
func (k *Kind) conflict(recorded schema, p pair, was field) string {
	now, kept := k.schema.numbered(p.own, was.number)
	moved, named := k.schema.named(p.own, was.name)
	_, nameIsOld := recorded.named(p.recorded, now.name)
	replaced := kept && !nameIsOld && moved.typeName() != was.typeName() // renamed to free its name for another type
	switch {
	case was.removed && kept && now.name != was.name:
		return fmt.Sprintf("%v has the number of the removed %s, whose stored values it would read; "+
			"give it an unused number", now, was.name)
	case !was.removed && named && moved.number != was.number && !replaced:
		return fmt.Sprintf("%v has number %d in this binary, so its stored values would be lost; restore its number",
			was, moved.number)
	case kept && !now.reads(was):
		return fmt.Sprintf("%v was stored as %s, but is %s in this binary; restore its type, and add a new field "+
			"for the other", was, was.typeName(), now.typeName())
	case kept && now.inOneof():
		for _, other := range recorded[p.recorded] {
			sibling, _ := k.schema.numbered(p.own, other.number)
			if other != was && sibling.label == now.label && (!was.inOneof() || other.label != was.label) {
				return fmt.Sprintf("%v is now in a oneof with %s, so one of their stored values would be lost; "+
					"move it out again", now, sibling.name)
			}
		}
	}
	return ""
}

func (f field) inOneof() bool { return f.label != "" && f.label != repeated }

// reads reports whether a field gets every value that another has stored.
func (f field) reads(stored field) bool {
	sameCount := (f.label == repeated) == (stored.label == repeated)
	return sameCount && (f.typ == stored.typ || slices.Contains(wider[stored.typ], f.typ))
}

func (f field) typeName() string {
	name := strings.TrimSpace(f.typ + " " + f.of)
	if f.label == repeated {
		return "repeated " + name
	}
	return name
}
