package tabular

import (
	"bytes"
	"encoding/json"
	"errors"
	"maps"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"
)

const maxDepth = 4

var (
	jsonObject  = regexp.MustCompile(`^\{\s*("|\}|$)`)
	jsonArray   = regexp.MustCompile(`^\[\s*(\{|\]|$)`)
	stringOrNaN = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|NaN`)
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

// flatten visits the members of an object, and those of nested objects as "outer.inner".
func flatten(object []byte, prefix string, depth int, visit func(name string, value []byte)) error {
	if depth == 1 {
		object = withoutNaN(object)
	}
	var members map[string]json.RawMessage
	if err := json.Unmarshal(object, &members); err != nil {
		return err
	}
	for name, value := range members {
		visit(prefix+name, value)
		if value[0] == '{' && depth < maxDepth {
			_ = flatten(value, prefix+name+".", depth+1, visit) // validated above
		}
	}
	return nil
}

// objects makes one pass over the JSON text of each row.
type objects func(yield func(line int, text []byte) bool) error

// openObjects reads the whole file, because a sparse member such as a fraud label may first appear on any line.
func (t Table) openObjects(all objects) (*Table, error) {
	keys, rows := map[string]bool{}, 0
	err := all(func(line int, text []byte) bool {
		if rows++; rows%progressRows == 0 {
			t.progress(line)
		}
		// jsonRows reports invalid objects.
		_ = flatten(text, "", 1, func(name string, _ []byte) { keys[name] = true })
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
	t.Header, t.isJSON = slices.Sorted(maps.Keys(keys)), true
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
	return all(func(line int, text []byte) bool {
		r.reset(line)
		if r.object = text; text[0] != '{' {
			r.Fail(nil, "not a JSON object")
		} else if err := flatten(text, "", 1, r.setMember); err != nil {
			r.Fail(nil, "invalid JSON: %v", err)
		}
		return yield(r)
	})
}

func (r *Row) setMember(name string, value []byte) {
	i, ok := slices.BinarySearch(r.table.Header, name)
	if !ok || string(value) == "null" {
		return
	}
	r.Cells[i], r.typed[i] = string(value), value[0] != '"'
	// Decoding would replace invalid UTF-8, which Row.Text has to see.
	if !r.typed[i] && utf8.Valid(value) && json.Unmarshal(value, &r.Cells[i]) == nil {
		r.Cells[i] = strings.TrimSpace(r.Cells[i])
	}
}
