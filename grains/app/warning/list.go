package warning

import (
	"fmt"
	"slices"

	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/grains/app/table"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// listWarnings says what a new version leaves as it is in the stored lists.
func listWarnings(before, after *appv1.Spec) (warnings []string) {
	for _, old := range before.GetLists() {
		command := "granary app list " + before.App + " " + old.Name
		switch l := spec.Find(after.GetLists(), old.Name); {
		case l == nil:
			warnings = append(warnings,
				fmt.Sprintf("the list %s keeps its rows for a rollback; %s --clear deletes them", old.Name, command))
		case !table.SameKeys(old, l):
			warnings = append(warnings,
				fmt.Sprintf("the rows of the list %s match as before until %s --from FILE replaces them", old.Name, command))
		}
	}
	return warnings
}

// filledFromListWarnings names the lists that a backfill reads.
func filledFromListWarnings(before *appv1.Spec, r plan.Resolution) (warnings []string) {
	isUnsupplied := func(s *pb.SeriesSpec) bool { return s.UnsuppliedFrom != 0 && s.Since == r.Since }
	if !slices.ContainsFunc(r.Version.Series, isUnsupplied) {
		return nil
	}
	v, err := plan.Compile(r.Version)
	if err != nil {
		return nil // the file is refused elsewhere
	}
	known, added := v.BackfilledLists(before, r.Since)
	for _, list := range known {
		warnings = append(warnings, fmt.Sprintf("the backfill gives earlier events the present rows of the list %s, not "+
			"those of their time", list.Name))
	}
	for _, list := range added {
		warnings = append(warnings, fmt.Sprintf("the backfill needs the rows of the list %s; %s", list.Name,
			plan.LoadRemedy(v.Spec.App, list.Name)))
	}
	return warnings
}
