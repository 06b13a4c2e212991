package tabular

import (
	"encoding/base64"
	"slices"
	"unicode/utf8"
)

// A row's hash must never change, so it covers the cells of a Parquet row instead of the values that are kept.

// scalarLeaf returns nil unless a column is a Parquet leaf outside of lists.
func (t *Table) scalarLeaf(c *Column) *parquetLeaf {
	if t.leaves == nil || len(c.indexes) != 1 || t.leaves[c.indexes[0]].list != nil {
		return nil
	}
	return t.leaves[c.indexes[0]]
}

// IsBinary reports whether a column of a Parquet file has bytes that are not text, and is kept as base64.
func (t *Table) IsBinary(c *Column) bool {
	leaf := t.scalarLeaf(c)
	return leaf != nil && leaf.isBinary()
}

// mergeLists replaces the leaves of each list with one column, or with none if a field reads the whole list.
func (t *Table) mergeLists(spare []*Column) (merged []*Column) {
	if t.leaves == nil {
		return spare
	}
	for _, c := range spare {
		leaf := t.leaves[c.indexes[0]]
		switch list, n := leaf.list, len(merged); {
		case list == nil:
			merged = append(merged, c)
		case list.isColumn && t.isBound(list.cell) && !leaf.apart:
		case n > 0 && merged[n-1].list == list:
			merged[n-1].indexes = append(merged[n-1].indexes, c.indexes...)
		default:
			merged = append(merged, &Column{Name: pathName(list.path), indexes: c.indexes, list: list})
		}
	}
	return merged
}

// hasPathInto reports whether a field without a column would read a kept list, a part of it, or its parent.
func (t *Table) hasPathInto(list *parquetList) bool {
	meets := func(path []string) bool {
		n := min(len(path), len(list.path))
		return slices.Equal(path[:n], list.path[:n])
	}
	return list != nil && slices.ContainsFunc(t.fields, func(f Field) bool { return slices.ContainsFunc(f.Paths, meets) })
}

// keptJSON is like [Row.JSON], but gives lists their nulls and nesting, durations their unit, and bytes as base64.
func (r *Row) keptJSON(c *Column) string {
	if c.list != nil {
		isLeftOut := func(leaf *parquetLeaf) bool { return !slices.Contains(c.indexes, leaf.cell) }
		return r.listJSON(slices.DeleteFunc(slices.Clone(c.list.leaves), isLeftOut), (*parquetLeaf).kept)
	}
	leaf := r.table.scalarLeaf(c)
	if leaf.unit == 0 && !leaf.isBinary() {
		return r.JSON(c)
	}
	v := r.values[leaf.index][0]
	if v.IsNull() || r.DeclaredMissing(c) {
		return ""
	}
	return JSONString(leaf.kept(v).(string))
}

// hashedJSON depends only on the row, whereas other rows decide whether a column is binary.
func (r *Row) hashedJSON(c *Column) string {
	if text := r.cell(c); !utf8.ValidString(text) {
		return JSONString(base64.StdEncoding.EncodeToString([]byte(text)))
	}
	return r.Hashed(c, r.JSON(c))
}

// Hashed returns what stands for a column's value in the row's hash. That is the value, except for a whole Parquet
// list: there the leaves that have cells of their own are left out, and an object within an item is never null.
func (r *Row) Hashed(c *Column, value string) string {
	if r.values == nil || len(c.indexes) != 1 || value == "" {
		return value
	}
	list := r.table.leaves[c.indexes[0]].list
	if list == nil || !list.isColumn || list.cell != c.indexes[0] {
		return value
	}
	var leaves []*parquetLeaf
	for _, leaf := range list.leaves {
		if leaf.onlyInList {
			flat := *leaf
			flat.steps = slices.Clone(leaf.steps)
			for i := 2; i < len(flat.steps); i++ {
				flat.steps[i].level = flat.steps[1].level
			}
			leaves = append(leaves, &flat)
		}
	}
	return r.listJSON(leaves, (*parquetLeaf).plain)
}
