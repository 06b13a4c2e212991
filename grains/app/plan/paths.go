package plan

import (
	"maps"
	"slices"

	"github.com/granary-dev/granary/grains/app/spec"
)

// PathsOf returns the paths in the JSON on which some fields depend.
func (e *Event) PathsOf(fields []int) (paths [][]string) {
	computes := slices.ContainsFunc(fields, func(i int) bool { return !e.IsRead(i) })
	wanted := func(field int) bool { return computes || slices.Contains(fields, field) }
	var visit func(m *member, path []string)
	visit = func(m *member, path []string) {
		if slices.ContainsFunc(m.fields, wanted) {
			paths = append(paths, path)
		}
		for _, step := range slices.Sorted(maps.Keys(m.children)) {
			visit(m.children[step], append(slices.Clip(path), step))
		}
	}
	for _, tree := range e.members {
		visit(tree, nil)
	}
	return paths
}

// AllPaths returns the paths from which the event's fields, keys and labels follow. It reports false if they may depend
// on any part of the JSON.
func (e *Event) AllPaths() (paths [][]string, ok bool) {
	hasAliases := slices.ContainsFunc(e.Targets, func(t *Target) bool { return len(t.others) > 0 })
	if hasAliases || e.Ranker != nil || e.ShownBy != "" {
		return nil, false
	}
	fields := make([]int, len(e.Fields))
	for i := range fields {
		fields[i] = i
	}
	paths = e.PathsOf(fields)
	if e.Implicit {
		paths = append(paths, []string{spec.LabelImportedMember})
	}
	return paths, true
}
