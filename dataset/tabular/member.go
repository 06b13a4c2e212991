package tabular

import (
	"bytes"
	"cmp"
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"github.com/tidwall/gjson"
)

// Member is a named JSON value.
type Member struct {
	Name, JSON string
	// Path is set for a value that belongs into nested objects.
	Path []string
}

// Keep reserves the spare columns for [Row.Kept], and names them in their Field. A name differs from those of the
// fields and the other columns. Except in JSON, one such as "Card Type" becomes card_type. With nested, a nested
// column of a Parquet file keeps its path.
func (t *Table) Keep(nested bool) {
	t.hashed, t.Kept = t.Spare(), t.mergeLists(t.Spare())
	t.nameKept(t.hashed, nested)
	t.nameKept(t.Kept, nested)
}

func (t *Table) nameKept(spare []*Column, nested bool) {
	t.keptByName = map[string]*Column{}
	plain, roots, taken := map[string]bool{}, map[string]bool{}, map[string]bool{}
	for _, f := range t.fields {
		if f.Paths == nil {
			plain[f.Name], taken[f.Name] = true, true
		}
		for _, path := range f.Paths {
			roots[path[0]] = true
			taken[path[0]] = taken[path[0]] || !t.isJSON && len(path) > 1 // a cell cannot also be an object
		}
	}
	var renamed []*Column
	for _, c := range spare {
		c.Field = c.Name
		if taken[c.Name] || t.hasPathInto(c.list) || !t.isJSON && strings.ContainsFunc(c.Name, isNotInName) {
			renamed = append(renamed, c)
		} else {
			taken[c.Name] = true
		}
		t.keptByName[c.Name] = c
	}
	for _, c := range renamed {
		name := c.Name
		if strings.ContainsFunc(name, isNotInName) {
			name = cmp.Or(strings.Join(Words(name), "_"), "column")
		}
		c.Field = name
		for n := 2; taken[c.Field] || roots[c.Field]; n++ {
			c.Field = name + "_" + strconv.Itoa(n)
		}
		taken[c.Field] = true
	}
	for _, c := range spare {
		c.keptName = c.Field
		if path := t.Path(c); nested && !t.isJSON && len(path) > 1 && !plain[path[0]] && !t.hasPathInto(c.list) {
			c.Field, c.keptPath = c.Name, path
		}
	}
}

func isNotInName(r rune) bool {
	return r != '_' && (r < '0' || r > '9') && (r < 'a' || r > 'z') && (r < 'A' || r > 'Z')
}

// JSON returns a cell as a JSON value, or "" if it is missing. Text is a string, and a member of a JSON object stays as
// it is.
func (r *Row) JSON(c *Column) string {
	text := r.Text(c)
	switch {
	case r.table.isJSON:
		return compact(string(r.raw[c.indexes[0]]))
	case r.isTyped(c) && gjson.Valid(text):
		return text
	case r.MissingText(c):
		return ""
	}
	return JSONString(text)
}

// Kept returns the values of [Table.Kept] in a buffer, and appends to hashed what stands for them in the row's hash.
func (r *Row) Kept(buffer, hashed []Member) (_, _ []Member) {
	kept := buffer[:0]
	switch {
	case r.values != nil:
		return appendCells(kept, r.table.Kept, r.keptJSON), appendCells(hashed, r.table.hashed, r.hashedJSON)
	case r.table.isJSON:
		kept = r.members(kept, true)
	default:
		kept = appendCells(kept, r.table.Kept, r.JSON)
	}
	return kept, append(hashed, kept...)
}

func appendCells(to []Member, columns []*Column, asJSON func(*Column) string) []Member {
	for _, c := range columns {
		if value := asJSON(c); value != "" {
			to = append(to, Member{c.keptName, value, c.keptPath})
		}
	}
	return to
}

// Unkept appends the members of a JSON object that [Row.Kept] leaves out.
func (r *Row) Unkept(to []Member) []Member { return r.members(to, false) }

func (r *Row) members(to []Member, kept bool) []Member {
	for name, value := range gjson.ParseBytes(withoutNaN(r.object)).ForEach {
		switch c := r.table.keptByName[name.Str]; {
		case c != nil && kept:
			r.Text(c) // checks the encoding
			to = append(to, Member{Name: c.Field, JSON: compact(value.Raw)})
		case c == nil && !kept:
			to = append(to, Member{Name: name.Str, JSON: compact(value.Raw)})
		}
	}
	return to
}

func compact(value string) string {
	var b bytes.Buffer
	if strings.IndexAny(value, "{[") == 0 && json.Compact(&b, []byte(value)) == nil {
		return b.String()
	}
	return value
}

// JSONString returns text as a JSON string.
func JSONString(text string) string {
	if !strings.ContainsFunc(text, func(r rune) bool { return r < ' ' || r == '"' || r == '\\' }) {
		return `"` + text + `"`
	}
	quoted, _ := json.Marshal(text) // cannot fail for a string
	return string(quoted)
}

func (t *Table) isKept(c *Column) bool { return slices.ContainsFunc(t.hashed, c.Is) }
