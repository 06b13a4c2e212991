package warning

import (
	"fmt"
	"slices"

	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/internal/excerpt"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// OfNewFields names the fields whose members the stored events have lost, because the earlier spec did not declare
// them. That spec may be nil.
func OfNewFields(before, after *appv1.Spec) (warnings texts) {
	for _, old := range before.GetEvents() {
		names := newFields(old.Name+".", old.Fields, spec.Find(after.Events, old.Name).GetFields())
		if old.StoreDeclared && !old.Implicit && names != nil {
			warnings.add("the stored events have no values for %s, because undeclared members were not stored; a backfill, "+
				"training set or backtest finds none in them", excerpt.List(names, maxNames))
		}
	}
	return warnings
}

// newFields names the fields, and the members of lists, that read none of the earlier paths.
func newFields(prefix string, was, now []*appv1.Field) (names []string) {
	for _, f := range now {
		paths := readPaths(f)
		i := slices.IndexFunc(was, func(old *appv1.Field) bool {
			return slices.ContainsFunc(readPaths(old), func(path string) bool { return slices.Contains(paths, path) })
		})
		if i >= 0 {
			names = append(names, newFields(prefix+f.Name+".", was[i].Members, f.Members)...)
		} else if paths != nil {
			names = append(names, prefix+f.Name)
		}
	}
	return names
}

// storeWarnings takes the active spec, which may be nil, and the new one.
func storeWarnings(before, after *appv1.Spec) (warnings texts) {
	for _, old := range before.GetEvents() {
		if !old.StoreDeclared && !old.Implicit && spec.Find(after.Events, old.Name).GetStoreDeclared() {
			warnings.add("the %s events that are already stored keep their undeclared members", old.Name)
		}
	}
	return warnings
}

// storeHarms finds a rollback to the default of storing whole events, for which the restored file need not have asked.
func storeHarms(before, after *appv1.Spec) (harms texts) {
	for _, e := range after.Events {
		if after.Defaults == 0 && !e.StoreDeclared && !e.Implicit && spec.Find(before.Events, e.Name).GetStoreDeclared() {
			harms.add("%s events are stored with their undeclared members again; to prevent that, apply the version's file "+
				"instead", e.Name)
		}
	}
	return harms
}

// storeCheck counts the events that lose members.
func storeCheck(e *plan.Event) check {
	text := fmt.Sprintf("the undeclared members of %s events are no longer stored without store: all", e.Name)
	if e.Implicit {
		text += " on " + e.Gives[0].Event
	}
	return check{text: text, verb: wouldChange, isDefault: !e.Implicit, affects: func(s Stored) (drops bool) {
		plan.DropUndeclared(s.JSON, func(string, string) { drops = true }, e)
		return drops
	}}
}
