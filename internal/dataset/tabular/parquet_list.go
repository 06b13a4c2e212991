package tabular

import (
	"slices"
	"strings"

	"github.com/parquet-go/parquet-go"
)

// listLeaf is a leaf column within a list. Parquet stores each member of the elements as a column of its own.
type listLeaf struct {
	// path leads to the list, and member from an element to the leaf.
	path, member []string
	// These are the definition levels from which the list has an element, and from which that is not null.
	filled, present int
}

// listOf returns nil unless a leaf is in the list of a field with [Field.List], and in no further list.
func (t *Table) listOf(root, leaf *parquet.Column) *listLeaf {
	if leaf.MaxRepetitionLevel() != 1 {
		return nil
	}
	path, node, depth := leaf.Path(), root, 0
	for ; node.MaxRepetitionLevel() == 0; depth++ {
		node = node.Column(path[depth])
	}
	l := &listLeaf{path: path[:depth], filled: node.MaxDefinitionLevel()}
	isItem := func(depth int) bool { return listItem.MatchString(strings.Join(path[:depth], ".")) }
	switch {
	case depth > 1 && depth < len(path) && isItem(depth+1):
		l.path, node = path[:depth-1], node.Column(path[depth])
		depth++
	case depth > 1 && isItem(depth):
		l.path = path[:depth-1]
	}
	l.member, l.present = path[depth:], node.MaxDefinitionLevel()
	isList := func(path []string) bool {
		return Normalize(strings.Join(path, ".")) == Normalize(strings.Join(l.path, "."))
	}
	for _, f := range t.fields {
		if f.List && slices.ContainsFunc(append([][]string{{f.Name}, {f.mapped}}, f.Paths...), isList) {
			return l
		}
	}
	return nil
}

// add puts a converted value into the element with an index. The list stays nil if it is null.
func (l *listLeaf) add(list []any, index int, v parquet.Value, converted any) []any {
	switch level := v.DefinitionLevel(); {
	case level < l.filled-1:
		return nil
	case level < l.filled:
		return []any{}
	case index == len(list):
		list = append(list, nil)
	}
	if v.IsNull() {
		converted = nil
	}
	if v.DefinitionLevel() >= l.present {
		list[index] = withMember(list[index], l.member, converted)
	}
	return list
}

func withMember(parent any, path []string, value any) any {
	if len(path) == 0 {
		return value
	}
	object, ok := parent.(map[string]any)
	if !ok {
		object = map[string]any{}
	}
	object[path[0]] = withMember(object[path[0]], path[1:], value)
	return object
}
