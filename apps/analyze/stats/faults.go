package stats

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/grains/app/faults"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Faults returns the faults that recent events have had: the raised ones first, and then by their share.
func Faults(app *plan.App, state *pb.Faults, now time.Time) (all []*appv1.FaultStats) {
	for _, e := range state.Events {
		for _, s := range e.Series {
			recent, raised := faults.Recent(s), faults.Raised(s, now.UnixMicro())
			if recent.Count == 0 || !isListed(app, e.Event, s, raised) {
				continue
			}
			all = append(all, &appv1.FaultStats{Event: e.Event, Fault: s.Fault, Name: s.Name, Count: recent.Count,
				Total: recent.Total, Share: faults.Share(recent), UsualShare: faults.Usual(s), Raised: raised,
				StartTime: timestamppb.New(time.UnixMicro(recent.Time)), EndTime: timestamppb.New(time.UnixMicro(s.Updated))})
		}
	}
	rank := func(f *appv1.FaultStats) float64 {
		if f.Raised {
			return 1 + f.Share
		}
		return f.Share
	}
	slices.SortStableFunc(all, func(a, b *appv1.FaultStats) int {
		return cmp.Or(cmp.Compare(rank(b), rank(a)), cmp.Compare(a.Event, b.Event))
	})
	return all
}

// isListed leaves out what the app no longer declares, and an optional field unless senders have stopped sending it.
func isListed(app *plan.App, event string, s *pb.FaultSeries, raised bool) bool {
	checked, active := cmp.Or(app.Newest().Event(event), app.Active.Event(event)), app.Active.Event(event)
	switch s.Fault {
	case appv1.Fault_FAULT_MISSING_FIELD:
		if checked == nil {
			return false
		}
		field := spec.Index(checked.Fields, s.Name)
		return field >= 0 && (raised || !checked.Optional(field))
	case appv1.Fault_FAULT_FAILED_RULE:
		return active != nil && active.Decider != nil && spec.Index(active.Decider.Rules, s.Name) >= 0
	}
	return checked != nil
}

// FaultText describes a fault without its figures, as in "field device is missing".
func FaultText(f *appv1.FaultStats) string {
	switch {
	case f.Fault == appv1.Fault_FAULT_MISSING_FIELD:
		return "field " + f.Name + " is missing"
	case f.Fault == appv1.Fault_FAULT_FAILED_RULE:
		return "rule " + f.Name + " fails"
	case f.Name != "":
		return "refused, most recently because of field " + f.Name
	}
	return "refused as invalid"
}

// FaultSentence describes a raised fault with its shares.
func FaultSentence(f *appv1.FaultStats) string {
	events := fmt.Sprintf("%s of the recent %s events", Percent(f.Share), f.Event)
	usually := " (usually " + Percent(f.GetUsualShare()) + ")"
	if f.Fault == appv1.Fault_FAULT_REFUSED {
		return events + " are " + FaultText(f) + usually
	}
	return FaultText(f) + " in " + events + usually
}

// Percent formats a share, and never rounds a fault away.
func Percent(share float64) string {
	if share > 0 && share < 0.001 {
		return "<0.1%"
	}
	return strconv.FormatFloat(100*share, 'f', 1, 64) + "%"
}
