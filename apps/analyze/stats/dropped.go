package stats

import (
	"slices"
	"strings"
	"time"

	"github.com/granary-dev/granary/grains/app/faults"
	"github.com/granary-dev/granary/grains/app/plan"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Dropped returns the members that were dropped, and that the newest version would still drop. It adds the names that
// this node has found, by type of event, so that they appear before their report.
func Dropped(app *plan.App, state *pb.Faults, found map[string][]string, now time.Time) (all []*appv1.DroppedMembers) {
	for _, e := range app.Newest().Events {
		names := slices.DeleteFunc(faults.Dropped(state, e.Name, found[e.Name], now.UnixMicro()), e.Keeps)
		if e.StoreDeclared && len(names) > 0 {
			slices.Sort(names)
			all = append(all, &appv1.DroppedMembers{Event: e.Name, Names: names})
		}
	}
	slices.SortFunc(all, func(a, b *appv1.DroppedMembers) int { return strings.Compare(a.Event, b.Event) })
	return all
}
