package starter

import (
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/granary-dev/granary/dataset/tabular"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/internal/lazyregexp"
)

// hasMembers is the reason for leaving out an object whose members are columns. It is not reported.
const hasMembers = "an object"

// flattened matches a header that a tool has made from a nested member.
var flattened = lazyregexp.MustCompile(`^[A-Za-z_]\w*(\.\w+)+$`)

// describeNested marks the JSON members that hold others, and those around the row of a Debezium change record.
func (d *Draft) describeNested(t *tabular.Table) {
	if !t.IsJSON() {
		return
	}
	parents, row := map[string]bool{}, tabular.EnvelopeRow(t.Header)
	for _, c := range d.columns {
		path := t.Path(c.Column)
		parents[strings.Join(path[:len(path)-1], ".")] = true
	}
	for _, c := range d.columns {
		title, inRow := strings.CutPrefix(c.Name, row+".")
		switch {
		case parents[c.Name]:
			c.unwanted = hasMembers
		case row != "" && inRow:
			c.title, c.words = title, wordsOf(title)
		case row != "" && c.Name != strings.TrimSuffix(row, "after")+"ts_ms":
			c.unwanted = "outside the row of a change record"
		case slices.Contains(t.Lists, c.Name):
			c.unwanted = "a list, whose items --member would read as the events"
		}
	}
}

// assignPaths gives a from to each field whose column has another name, so that a live event fills it too.
func (d *Draft) assignPaths(t *tabular.Table) {
	for _, c := range d.declared() {
		path := t.Path(c.Column)
		switch {
		case c == d.label, len(t.Parts(c.Column)) > 1, c.Name == c.Field, t.IsComputed(c.Column):
		case path == nil:
			c.from = d.headerPaths(t, c)
		case isValidPath(path):
			c.from = []string{spec.JoinPath(path)}
		}
	}
}

// headerPaths accepts the field's name and the header, because a table does not tell which one live events have.
func (d *Draft) headerPaths(t *tabular.Table, c *column) []string {
	path := []string{c.Name}
	if flattened.MatchString(c.Name) {
		path = strings.Split(c.Name, ".")
	}
	isTaken := d.names[path[0]] || slices.Contains(t.Header, c.Field) || len(path) > 1 && isInColumn(t, path)
	if isTaken || !isValidPath(path) {
		return nil
	}
	return []string{c.Field, spec.JoinPath(path)}
}

// isInColumn reports whether a path leads through another column, which has a value and no members.
func isInColumn(t *tabular.Table, path []string) bool {
	for n := 1; n < len(path); n++ {
		if slices.Contains(t.Header, strings.Join(path[:n], ".")) {
			return true
		}
	}
	return false
}

func isValidPath(path []string) bool {
	return len(path) <= spec.MaxPathDepth && !slices.Contains(path, "") && (path[0] != "$" || len(path) == 1) &&
		utf8.ValidString(strings.Join(path, ""))
}
