package tabular

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"
)

const (
	maxColumns = 16384
	maxDepth   = 4
)

var (
	jsonObject  = regexp.MustCompile(`^\{\s*("|\}|$)`)
	jsonArray   = regexp.MustCompile(`^\[\s*(\{|\]|$)`)
	stringOrNaN = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|NaN`)
)

// flatten visits the members of an object, and those of nested objects as "outer.inner".
func flatten(object []byte, prefix string, depth int, visit func(name string, value []byte)) error {
	if depth == 1 && bytes.Contains(object, []byte("NaN")) { // Python's missing number
		object = stringOrNaN.ReplaceAllFunc(object, func(token []byte) []byte {
			if token[0] == '"' {
				return token
			}
			return []byte("null")
		})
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

// collectKeys reads the whole file, because a sparse member such as a fraud label may first appear on any line.
func (t *Table) collectKeys() error {
	l, err := t.lines()
	if err != nil {
		return err
	}
	keys := map[string]bool{}
	for text, ok := l.next(); ok; text, ok = l.next() {
		// jsonRows reports invalid lines.
		_ = flatten([]byte(text), "", 1, func(name string, _ []byte) { keys[name] = true })
		if len(keys) > maxColumns {
			return fmt.Errorf("line %d: more than %d distinct member names; remove unused ones", l.line, maxColumns)
		}
	}
	if t.Header = slices.Sorted(maps.Keys(keys)); len(keys) == 0 && l.err == nil {
		return fmt.Errorf("no line is a complete JSON object; convert the file with: jq -c '.'")
	}
	return l.err
}

func (t *Table) jsonRows(l *lineReader, yield func(*Row) bool) error {
	r := &Row{table: t, Cells: make([]string, len(t.Header)), typed: make([]bool, len(t.Header))}
	for text, ok := l.next(); ok; text, ok = l.next() {
		if text = strings.TrimSpace(text); isBlankOrComment(text) {
			continue
		}
		r.Line, r.Err = l.line, nil
		clear(r.Cells)
		if text[0] != '{' {
			r.Fail(nil, "not a JSON object")
		} else if err := flatten([]byte(text), "", 1, r.setMember); err != nil {
			r.Fail(nil, "invalid JSON: %v", err)
		}
		if !yield(r) {
			return nil
		}
	}
	return l.err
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
