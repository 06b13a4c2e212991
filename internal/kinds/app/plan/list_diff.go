package plan

import (
	"fmt"

	"github.com/granary-dev/granary/internal/kinds/app/spec"
	"github.com/granary-dev/granary/internal/kinds/app/table"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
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
