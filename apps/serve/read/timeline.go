package read

import (
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/grains/app/eval"
	"github.com/granary-dev/granary/grains/app/plan"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Timeline returns the changes of an event's labels, oldest first. Ties follow the order of the app's file.
func Timeline(a *registry.App, c *pb.Case) (timeline []*appv1.GivenLabel) {
	for _, label := range a.Active.Labels {
		i := slices.IndexFunc(c.Verdicts, func(v *pb.Verdict) bool { return v.Label == label.Id && v.Item == 0 })
		if i < 0 {
			continue
		}
		for l, added := range eval.Changes(eval.Received(c.Verdicts[i])) {
			change := &appv1.GivenLabel{Name: label.Name, Value: l.Value, Time: timestamppb.New(time.UnixMicro(l.Time))}
			if added != 0 {
				change.Amount = new(float64(added) / plan.AmountScale)
			}
			timeline = append(timeline, change)
		}
	}
	slices.SortStableFunc(timeline, func(a, b *appv1.GivenLabel) int { return a.Time.AsTime().Compare(b.Time.AsTime()) })
	return timeline
}
