package dataset

import (
	"slices"
	"strconv"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/granary-dev/granary/dataset/tabular"
)

// jsonNode is a JSON value that can be edited. It is parsed only as far as the edits reach.
type jsonNode struct {
	// name is that of a member, or the index of an item.
	name string
	// text is empty once the value has been opened into its children.
	text     string
	children []jsonNode
	isArray  bool
}

// open parses one level. Anything but an object or array becomes an empty object.
func (n *jsonNode) open() {
	if value := gjson.Parse(n.text); value.Type == gjson.JSON {
		n.isArray = value.IsArray()
		for key, child := range value.ForEach {
			if n.isArray {
				key.Str = strconv.Itoa(len(n.children))
			}
			n.children = append(n.children, jsonNode{name: key.Str, text: child.Raw})
		}
	}
	n.text = ""
}

func (n *jsonNode) index(name string) int {
	for i := range n.children {
		if n.children[i].name == name {
			return i
		}
	}
	return -1
}

func (n *jsonNode) isScalar() bool { return n.text != "" && n.text[0] != '{' && n.text[0] != '[' }

// at returns the value at a path, or nil.
func (n *jsonNode) at(path []string) *jsonNode {
	for _, step := range path {
		if n.isScalar() {
			return nil
		}
		n.open()
		i := n.index(step)
		if i < 0 {
			return nil
		}
		n = &n.children[i]
	}
	return n
}

// set puts a value at a path, and creates the objects that lead to it.
func (n *jsonNode) set(path []string, value string) {
	for _, step := range path {
		n.open()
		i := n.index(step)
		if i < 0 {
			i = len(n.children)
			n.isArray = n.isArray && step == strconv.Itoa(i) // a path reads {"7": x} as it reads an item
			n.children = append(n.children, jsonNode{name: step})
		}
		n = &n.children[i]
	}
	*n = jsonNode{name: n.name, text: value}
}

// remove deletes every value at a path. An item of an array becomes null, so that the others keep their indexes.
func (n *jsonNode) remove(path []string) {
	if n.isScalar() {
		return
	}
	n.open()
	for i := len(n.children) - 1; i >= 0; i-- {
		switch {
		case n.children[i].name != path[0]:
		case len(path) > 1:
			n.children[i].remove(path[1:])
		case n.isArray:
			n.children[i] = jsonNode{name: path[0], text: "null"}
		default:
			n.children = slices.Delete(n.children, i, i+1)
		}
	}
}

// add appends members to an open object.
func (n *jsonNode) add(members []tabular.Member) {
	for _, m := range members {
		if m.Path != nil {
			n.set(m.Path, m.JSON)
		} else {
			n.children = append(n.children, jsonNode{name: m.Name, text: m.JSON})
		}
	}
}

// sort orders the members of an open object, so that the order of a file's columns does not matter.
func (n *jsonNode) sort() {
	slices.SortStableFunc(n.children, func(x, y jsonNode) int { return strings.Compare(x.name, y.name) })
}

func (n *jsonNode) append(b []byte) []byte {
	if n.text != "" {
		return append(b, n.text...)
	}
	brackets := "{}"
	if n.isArray {
		brackets = "[]"
	}
	b = append(b, brackets[0])
	for i := range n.children {
		if i > 0 {
			b = append(b, ',')
		}
		if !n.isArray {
			b = append(append(b, tabular.JSONString(n.children[i].name)...), ':')
		}
		b = n.children[i].append(b)
	}
	return append(b, brackets[1])
}

// WithValue returns an object with a value at a path.
func WithValue(object string, path []string, value string) string {
	n := jsonNode{text: object}
	n.set(path, value)
	return string(n.append(nil))
}
