package tabular

import (
	"encoding/json"
	"slices"
)

// step leads from a value to one of its members, or to its items.
type step struct {
	name            string
	repeated, isMap bool
	// level is the definition level below which the value is null.
	level int
}

// mapEntries has objects with a key and a value.
type mapEntries []any

// MarshalJSON writes one object, unless the keys were left out.
func (m mapEntries) MarshalJSON() ([]byte, error) {
	object := map[string]any{}
	for _, item := range m {
		entry, _ := item.(map[string]any)
		switch key := entry["key"].(type) {
		case string:
			object[key] = entry["value"]
		case json.RawMessage:
			object[string(key)] = entry["value"]
		default:
			return json.Marshal([]any(m))
		}
	}
	return json.Marshal(object)
}

// put adds a leaf's value with a definition level to a tree. at has its index in each list on the way.
func put(tree any, steps []step, at []int, level int, value any) any {
	if len(steps) == 0 {
		return value
	}
	s := steps[0]
	if level < s.level {
		return nil
	}
	if !s.repeated {
		object, ok := tree.(map[string]any)
		if !ok {
			object = map[string]any{}
		}
		object[s.name] = put(object[s.name], steps[1:], at, level, value)
		return object
	}
	items := []any{}
	switch list := tree.(type) {
	case []any:
		items = list
	case mapEntries:
		items = list
	}
	if level > s.level {
		items = append(items, make([]any, max(0, at[0]+1-len(items)))...)
		items[at[0]] = put(items[at[0]], steps[1:], at[1:], level, value)
	}
	if s.isMap {
		return mapEntries(items)
	}
	return items
}

// listJSON puts leaves of one list together, with its nulls and nesting. It returns "" for a null list.
func (r *Row) listJSON(leaves []*parquetLeaf, form valueForm) string {
	var tree any
	size := 0
	for _, leaf := range leaves {
		at := make([]int, leaf.depth)
		for _, v := range r.values[leaf.index] {
			size += len(leaf.name) + 1 // about what the names of its members take, also for a null
			if size > 16*maxRowBytes {
				r.Fail(nil, rowTooLong)
			}
			if r.Err != nil {
				return ""
			}
			if repeats := v.RepetitionLevel(); repeats > 0 {
				at[repeats-1]++
				clear(at[repeats:])
			}
			var value any
			if !v.IsNull() {
				value = form(leaf, v)
			}
			tree = put(tree, leaf.steps, at, v.DefinitionLevel(), value)
		}
	}
	if tree == nil {
		return ""
	}
	text, _ := json.Marshal(tree) // typed values are valid JSON
	return string(text)
}

// usableLeaves returns those of a list's column.
func (t *Table) usableLeaves(list *parquetList) []*parquetLeaf {
	isLeftOut := func(leaf *parquetLeaf) bool { return leaf.apart || t.usable[leaf.cell] == "" }
	return slices.DeleteFunc(slices.Clone(list.leaves), isLeftOut)
}
