package stats

import (
	"slices"
	"time"

	"github.com/granary-dev/granary/grains/app/plan"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Days returns the outcomes of the latest days with decisions, oldest first.
func Days(active *plan.Version, t *pb.Tally, days uint32, now time.Time) (all []*appv1.DayStats) {
	ends := dataEndsOf(t, now)
	for i := len(t.Days) - 1; i >= 0 && days > 0; i-- {
		events := eventsOfDay(active, t.Days[i], ends)
		if len(events) > 0 {
			all = slices.Insert(all, 0, events...)
			days--
		}
	}
	return all
}

func eventsOfDay(active *plan.Version, day *pb.DayTally, ends dataEnds) (events []*appv1.DayStats) {
	for _, c := range day.Outcomes {
		if c.Decisions == 0 { // it has only labels of decisions from before outcomes were counted by day
			continue
		}
		e := findOrAdd(&events, &appv1.DayStats{Day: dateOf(day.Day).Format(time.DateOnly), Event: c.Event},
			func(e *appv1.DayStats) bool { return e.Event == c.Event })
		d := decisions{labels: labelsOf(active, c.Event)}
		d.add(c, ends, d.outcome(&e.Outcomes, c.Outcome))
	}
	return events
}
