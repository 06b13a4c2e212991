package dataset

import (
	"slices"
	"strconv"
	"strings"

	"github.com/granary-dev/granary/dataset/tabular"
	"github.com/granary-dev/granary/grains/app/dropped"
)

// noteDropped finds the members of a valid row that the app will not store. Each row counts as an owner of its own.
func (a *appParser) noteDropped(text string, line int) {
	if a.declared.StoreDeclared {
		_, shape := dropped.Filter(text, a.declared, a.routed)
		a.dropped.Add(text, shape, strconv.Itoa(line), a.declared, a.routed)
	}
}

// droppedNames returns the columns that the app will not store, and then the members of its cells. JSON has no header,
// and its names may be data, so it gets the list that a node would make.
func (a *appParser) droppedNames(t *tabular.Table) (names []string) {
	if !a.declared.StoreDeclared {
		return nil
	}
	members := a.dropped.Found()
	if t.IsJSON() {
		return members
	}
	members = slices.DeleteFunc(members, func(name string) bool { return !strings.Contains(name, ".") })
	for _, c := range t.Kept {
		members = slices.DeleteFunc(members, func(name string) bool { return name == c.Field })
		if !t.IsZone(c) && !a.isRead(c.Field) {
			names = append(names, c.Name)
		}
	}
	return append(names, members...)
}
