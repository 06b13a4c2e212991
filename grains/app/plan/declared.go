package plan

import (
	"slices"
	"strconv"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// selection is the part of a JSON value that fields read.
type selection struct {
	// isField says that a path ends here.
	isField bool
	// prefix is the value's path with a final dot, or "" for the event. The elements of a list have that of the list.
	prefix   string
	children map[string]*selection
	// elements applies to each element of an array, or is nil.
	elements *selection
}

// selectFields returns what an event reads.
func (e *Event) selectFields() *selection {
	s := &selection{}
	for _, tree := range e.members {
		s.add(e, tree)
	}
	if e.Implicit {
		s.child(spec.LabelImportedMember).isField = true
	}
	if e.Ranker != nil {
		for _, name := range rankMembers {
			s.child(name).isField = true
		}
		s.child("items").list()
	}
	return s
}

func (s *selection) child(name string) *selection {
	if s.children == nil {
		s.children = map[string]*selection{}
	}
	if s.children[name] == nil {
		s.children[name] = &selection{prefix: s.prefix + name + "."}
	}
	return s.children[name]
}

// list makes the value a list field, and returns its elements.
func (s *selection) list() *selection {
	s.isField = true
	if s.elements == nil {
		s.elements = &selection{isField: true, prefix: s.prefix}
	}
	return s.elements
}

func (s *selection) add(e *Event, m *member) {
	for name, child := range m.children {
		s.child(name).add(e, child)
	}
	for _, i := range m.fields {
		s.isField = true
		if e.Fields[i].Type != appv1.Type_TYPE_LIST {
			continue
		}
		elements := s.list()
		if objects := e.objects[e.Fields[i].Name]; objects != nil {
			for _, tree := range objects.members {
				elements.add(objects, tree)
			}
		}
	}
}

// OnlyDeclared returns the parts of a valid JSON object that some versions of its event read. Each of them reads the
// same row from the result.
func OnlyDeclared(text string, versions ...*Event) string {
	return DropUndeclared(text, func(string, string) {}, versions...)
}

// DropUndeclared is [OnlyDeclared], and also passes each member that it drops to a function. It does not look into such
// a member, so the prefix, as in "card.", always comes from the app's file. An array's element has no name.
func DropUndeclared(text string, dropped func(prefix, name string), versions ...*Event) string {
	all := make([]*selection, 0, 2)
	for _, e := range versions {
		all = append(all, e.selection())
	}
	kept, _ := appendSelected(make([]byte, 0, len(text)), gjson.Parse(text), slices.Compact(all), dropped)
	return string(kept)
}

// Keeps reports whether [OnlyDeclared] keeps some of the member with a prefix and a name from [DropUndeclared].
func (e *Event) Keeps(path string) bool { return e.selection().has(path + ".") }

func (s *selection) has(prefix string) bool {
	if !strings.HasPrefix(prefix, s.prefix) {
		return false
	}
	for _, child := range s.children {
		if child.has(prefix) {
			return true
		}
	}
	return prefix == s.prefix || s.elements != nil && s.elements.has(prefix)
}

// appendSelected appends the selected part of a value, and reports whether a field reads any of it.
func appendSelected(dst []byte, value gjson.Result, all []*selection, dropped func(prefix, name string),
) (_ []byte, isRead bool) {
	isRead = slices.ContainsFunc(all, func(s *selection) bool { return s.isField })
	if value.Type != gjson.JSON || len(all) == 0 {
		if isRead {
			dst = append(dst, value.Raw...)
		}
		return dst, isRead
	}
	isArray, brackets := value.IsArray(), "{}"
	if isArray {
		brackets = "[]"
	}
	dst = append(dst, brackets[0])
	start, end := len(dst), len(dst)
	next := make([]*selection, 0, 2)
	for key, child := range value.ForEach {
		if len(dst) > start {
			dst = append(dst, ',')
		}
		if !isArray {
			dst = append(append(dst, key.Raw...), ':')
		}
		next = appendChildren(next[:0], all, key, isArray)
		if len(next) == 0 {
			dropped(all[0].prefix, key.Str)
		}
		longer, childIsRead := appendSelected(dst, child, next, dropped)
		switch {
		case childIsRead:
			dst, end, isRead = longer, len(longer), true
		case isArray: // later elements keep their indexes
			dst = append(dst, "null"...)
		default:
			dst = dst[:end]
		}
	}
	return append(dst[:end], brackets[1]), isRead
}

// appendChildren appends the selections of one member or element.
func appendChildren(dst, parents []*selection, key gjson.Result, inArray bool) []*selection {
	step := key.Str
	if inArray {
		step = strconv.Itoa(int(key.Num))
	}
	for _, s := range parents {
		if child := s.children[step]; child != nil {
			dst = append(dst, child)
		}
		if inArray && s.elements != nil {
			dst = append(dst, s.elements)
		}
	}
	return dst
}
