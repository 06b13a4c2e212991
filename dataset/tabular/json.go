package tabular

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/go-json-experiment/json/jsontext"
	"github.com/tidwall/gjson"

	"github.com/granary-dev/granary/internal/lazyregexp"
)

const maxDepth = 4

var (
	jsonObject  = lazyregexp.MustCompile(`^\{\s*("|\}|$)`)
	jsonArray   = lazyregexp.MustCompile(`^\[\s*(\{|\]|$)`)
	stringOrNaN = lazyregexp.MustCompile(`"(?:[^"\\]|\\.)*"|NaN`)
)

// withoutNaN replaces Python's missing number with null.
func withoutNaN(object []byte) []byte {
	if !bytes.Contains(object, []byte("NaN")) {
		return object
	}
	return stringOrNaN.ReplaceAllFunc(object, func(token []byte) []byte {
		if token[0] == '"' {
			return token
		}
		return []byte("null")
	})
}

// flattener visits the members of an object, and those of nested objects as "outer.inner".
type flattener struct {
	depth int
	// wanted names the members to visit below that depth and in arrays.
	wanted map[string]bool
	// visit must not keep the path.
	visit func(name string, path []string, value []byte)
}

func (t *Table) newFlattener(visit func(name string, path []string, value []byte)) *flattener {
	return &flattener{cmp.Or(t.options.Depth, maxDepth), t.wantedNames(), visit}
}

func (f *flattener) flatten(object []byte) error {
	object = withoutNaN(object)
	if !json.Valid(object) {
		return json.Unmarshal(object, new(json.RawMessage))
	}
	f.walk(object, "", make([]string, 0, f.depth), false)
	return nil
}

func (f *flattener) walk(container []byte, prefix string, parent []string, onlyWanted bool) {
	for step, value := range membersOf(container) {
		name := prefix + step
		if onlyWanted && !f.wanted[name] {
			continue
		}
		path := append(parent, step)
		f.visit(name, path, value)
		takesAll := value[0] == '{' && len(path) < f.depth && !onlyWanted
		if takesAll || (value[0] == '{' || value[0] == '[') && f.wanted[name] {
			f.walk(value, name+".", path, !takesAll)
		}
	}
}

// membersOf splits valid JSON, and names the items of an array by their indexes. Of equal names, the last one counts.
func membersOf(container []byte) map[string][]byte {
	members := map[string][]byte{}
	for name, value := range gjson.ParseBytes(container).ForEach {
		members[name.String()] = container[value.Index:][:len(value.Raw)]
	}
	return members
}

// objects makes one pass over the JSON text of each row.
type objects func(yield func(line int, text []byte) bool) error

// openObjects reads the whole file, because a sparse member such as a fraud label may first appear on any line.
func (t Table) openObjects(all objects) (*Table, error) {
	keys, rows := map[string][]string{}, 0
	names := t.newFlattener(func(name string, path []string, _ []byte) {
		if len(path) > len(keys[name]) { // a nested member wins over one with dots in its name
			keys[name] = slices.Clone(path)
		}
	})
	err := all(func(line int, text []byte) bool {
		if rows++; rows%progressRows == 0 {
			t.progress(line)
		}
		if text[0] == '{' {
			_ = names.flatten(text) // jsonRows reports invalid objects
		}
		return len(keys) <= maxColumns
	})
	switch {
	case err != nil:
		return nil, err
	case len(keys) > maxColumns:
		return nil, errors.New("more than 16,384 distinct member names; remove unused ones")
	case rows == 0:
		return nil, errEmpty
	case len(keys) == 0:
		return nil, errors.New("no row is a valid JSON object with members; check the file with jq")
	}
	t.Header, t.isJSON, t.fields = slices.Sorted(maps.Keys(keys)), true, t.fieldsForJSON()
	for _, name := range t.Header {
		t.paths = append(t.paths, keys[name])
	}
	t.read = func(yield func(*Row) bool) error { return t.jsonRows(all, yield) }
	return t.bind()
}

func (t *Table) jsonLines(text source) objects {
	return func(yield func(int, []byte) bool) error {
		l, err := t.lines(text)
		if err != nil {
			return err
		}
		for line, ok := l.next(); ok; line, ok = l.next() {
			if line = strings.TrimSpace(line); !isBlankOrComment(line) && !yield(l.line, []byte(line)) {
				return nil
			}
		}
		return l.err
	}
}

func (t *Table) jsonRows(all objects, yield func(*Row) bool) error {
	r := t.newTypedRow()
	r.raw = make([][]byte, len(t.Header))
	cells := t.newFlattener(r.setMember)
	return all(func(line int, text []byte) bool {
		r.reset(line)
		if r.object = text; text[0] != '{' {
			r.Fail(nil, "not a JSON object")
		} else if err := cells.flatten(text); err != nil {
			r.Fail(nil, "invalid JSON: %v", err)
		}
		return yield(r)
	})
}

// hasInvalidEscape reports whether a cell has a lone surrogate, which reads as U+FFFD.
func (r *Row) hasInvalidEscape(c *Column) bool {
	isInvalid := func(i int) bool { return i < len(r.raw) && r.raw[i] != nil && !jsontext.Value(r.raw[i]).IsValid() }
	return slices.ContainsFunc(c.indexes, isInvalid)
}

func (r *Row) setMember(name string, _ []string, value []byte) {
	i, ok := slices.BinarySearch(r.table.Header, name)
	if !ok || string(value) == "null" {
		return
	}
	r.Cells[i], r.typed[i], r.raw[i] = string(value), value[0] != '"', value
	// Decoding would replace invalid UTF-8, which Row.Text has to see.
	if !r.typed[i] && utf8.Valid(value) && json.Unmarshal(value, &r.Cells[i]) == nil {
		r.Cells[i] = strings.TrimSpace(r.Cells[i])
	}
}
