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
type Member struct{ Name, JSON string }

// Keep reserves the spare columns for [Row.Kept], and names them in their Field. A name differs from those of the
// fields and the other columns. Except in JSON, one such as "Card Type" becomes card_type.
func (t *Table) Keep() {
	t.keptByName = map[string]*Column{}
	taken := map[string]bool{}
	for _, f := range t.fields {
		taken[f.Name] = true
	}
	spare := t.Spare()
	var renamed []*Column
	for _, c := range spare {
		if c.Field = c.Name; taken[c.Name] || !t.isJSON && strings.ContainsFunc(c.Name, isNotInName) {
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
		for n := 2; taken[c.Field]; n++ {
			c.Field = name + "_" + strconv.Itoa(n)
		}
		taken[c.Field] = true
	}
	t.Kept = spare
}

func isNotInName(r rune) bool {
	return r != '_' && (r < '0' || r > '9') && (r < 'a' || r > 'z') && (r < 'A' || r > 'Z')
}

// Kept appends the values of [Table.Kept]. Text is a string, a missing value is absent, and the members of a JSON
// object stay as they are.
func (r *Row) Kept(to []Member) []Member {
	if r.table.isJSON {
		return r.keptMembers(to)
	}
	for _, c := range r.table.Kept {
		if text := r.Text(c); r.isTyped(c) && gjson.Valid(text) {
			to = append(to, Member{c.Field, text})
		} else if !r.MissingText(c) {
			to = append(to, Member{c.Field, JSONString(text)})
		}
	}
	return to
}

func (r *Row) keptMembers(to []Member) []Member {
	for name, value := range gjson.ParseBytes(withoutNaN(r.object)).ForEach {
		c := r.table.keptByName[name.Str]
		if c == nil {
			continue
		}
		r.Text(c) // checks the encoding
		var compact bytes.Buffer
		if value.Type == gjson.JSON && json.Compact(&compact, []byte(value.Raw)) == nil {
			value.Raw = compact.String()
		}
		to = append(to, Member{c.Field, value.Raw})
	}
	return to
}

// JSONString returns text as a JSON string.
func JSONString(text string) string {
	if !strings.ContainsFunc(text, func(r rune) bool { return r < ' ' || r == '"' || r == '\\' }) {
		return `"` + text + `"`
	}
	quoted, _ := json.Marshal(text) // cannot fail for a string
	return string(quoted)
}

func (t *Table) isKept(c *Column) bool { return slices.ContainsFunc(t.Kept, c.Is) }
