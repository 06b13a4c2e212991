// Package document keeps JSON as a tree, so that reading or changing one value does not touch the others.
//
// Invariant: equal values have equal trees and equal text. Members are ordered by name, and integers are exact.
package document

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/tidwall/gjson"

	"github.com/granary-dev/granary/internal/excerpt"
	pb "github.com/granary-dev/granary/proto/granary/actor/v1"
)

// The Json of nodes that have children.
const (
	Object = "{}"
	Array  = "[]"
)

const (
	// MaxDepth is the number of nested objects and arrays.
	MaxDepth = 32
	// MaxDigits is the length of a number.
	MaxDigits = 300
	// NodeBytes is what [Size] counts for each value, besides its text.
	NodeBytes = 32
)

// ErrTooDeep refuses a value beyond [MaxDepth].
var ErrTooDeep = fmt.Errorf("the value is nested more than %d levels deep, or contains itself", MaxDepth)

// Parse reads JSON from a user.
func Parse(text string) (*pb.Node, error) {
	if !utf8.ValidString(text) {
		return nil, errors.New("the JSON is not UTF-8")
	}
	if !json.Valid([]byte(text)) {
		return nil, fmt.Errorf("invalid JSON: %w", json.Unmarshal([]byte(text), new(json.RawMessage)))
	}
	return Decode(text)
}

// Decode is [Parse] for text that is known to be valid JSON.
func Decode(text string) (*pb.Node, error) { return build(gjson.Parse(text), 0) }

func build(value gjson.Result, depth int) (*pb.Node, error) {
	switch value.Type {
	case gjson.JSON:
		return buildContainer(value, depth+1)
	case gjson.String:
		return &pb.Node{Json: Quote(value.Str)}, nil
	case gjson.Number:
		return buildNumber(value.Raw)
	default:
		return &pb.Node{Json: strings.Clone(value.Raw)}, nil
	}
}

func buildNumber(text string) (*pb.Node, error) {
	switch {
	case len(text) > MaxDigits+len("-"):
		return nil, fmt.Errorf("a number has more than %d digits", MaxDigits)
	case text == "-0":
		return &pb.Node{Json: "0"}, nil
	case !IsFloat(text):
		return &pb.Node{Json: strings.Clone(text)}, nil
	}
	f, err := strconv.ParseFloat(text, 64)
	if err != nil {
		return nil, fmt.Errorf("the number %s is too large", excerpt.Of(text))
	}
	return &pb.Node{Json: FormatFloat(f)}, nil
}

func buildContainer(value gjson.Result, depth int) (*pb.Node, error) {
	if depth > MaxDepth {
		return nil, ErrTooDeep
	}
	n := &pb.Node{Json: Array}
	for name, element := range value.ForEach {
		child, err := build(element, depth)
		if err != nil {
			return nil, err
		}
		child.Name = strings.Clone(name.Str)
		n.Children = append(n.Children, child)
	}
	if value.IsArray() {
		return n, nil
	}
	n.Json = Object
	SortMembers(n)
	for i := 1; i < len(n.Children); i++ {
		if name := n.Children[i].Name; name == n.Children[i-1].Name {
			return nil, fmt.Errorf("the member %q is given twice", excerpt.Of(name))
		}
	}
	return n, nil
}

// SortMembers orders the members of a new object.
func SortMembers(object *pb.Node) {
	slices.SortFunc(object.Children, func(a, b *pb.Node) int { return strings.Compare(a.Name, b.Name) })
}

// Find returns the index that a member has, or would have.
func Find(object *pb.Node, name string) (index int, found bool) {
	return slices.BinarySearchFunc(object.GetChildren(), name, func(n *pb.Node, name string) int {
		return strings.Compare(n.Name, name)
	})
}

// Size measures a value for the limit on states.
func Size(n *pb.Node) int64 {
	size := int64(NodeBytes + len(n.Name) + len(n.Json))
	for _, child := range n.Children {
		size += Size(child)
	}
	return size
}

// WithDefaults returns the members of a state, which may be nil, and those of defaults that it lacks. The result
// shares their nodes.
func WithDefaults(state, defaults *pb.Node) *pb.Node {
	merged := &pb.Node{Json: Object, Children: slices.Clone(state.GetChildren())}
	for _, member := range defaults.GetChildren() {
		if i, found := Find(merged, member.Name); !found {
			merged.Children = slices.Insert(merged.Children, i, member)
		}
	}
	return merged
}
