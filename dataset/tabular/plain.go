package tabular

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/granary-dev/granary/internal/lazyregexp"
)

var jsonValues = lazyregexp.MustCompile(`^\s*\[\s*("|\d+\s*[,\]])`)

// openLines makes a row with one cell of each line that is not empty.
func (t Table) openLines(text source) (*Table, error) {
	t.Header, t.Lines = t.options.Columns, true
	t.read = func(yield func(*Row) bool) error {
		l, err := t.lines(text)
		if err != nil {
			return err
		}
		r := &Row{table: &t, Cells: make([]string, 1)}
		for line, ok := l.next(); ok; line, ok = l.next() {
			r.reset(l.line)
			r.Cells[0] = strings.TrimSpace(line)
			if r.Cells[0] != "" && !yield(r) {
				return nil
			}
		}
		return l.err
	}
	return t.bind()
}

// openValues makes a row with one cell of each element of a JSON array.
func (t Table) openValues(text source) (*Table, error) {
	name, _ := json.Marshal(t.options.Columns[0]) // a string cannot fail
	return t.openObjects(func(yield func(int, []byte) bool) error {
		return t.jsonDocument(text, "")(func(line int, value []byte) bool {
			return yield(line, slices.Concat([]byte("{"), name, []byte(":"), value, []byte("}")))
		})
	})
}

// IsDecoration reports whether a line is a rule or a row count of an SQL shell, or a code fence of Markdown.
func IsDecoration(line string) bool {
	return strings.HasPrefix(line, "```") || decoration.MatchString(line)
}
