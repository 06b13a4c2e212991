package stats

import (
	"time"

	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/tally"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// dataEnds has the time to which the ages of each type of event are measured. As in a training set, that is the latest
// time of such an event or of its labels, but a tally knows only its day.
type dataEnds map[string]int64

func dataEndsOf(t *pb.Tally, now time.Time) dataEnds {
	ends := dataEnds{}
	note := func(event string, day int64) {
		ends[event] = min(now.UnixMicro(), max(ends[event], (day+1)*tally.DayMicros-1))
	}
	for _, day := range t.Days {
		for _, c := range day.Outcomes {
			if c.Decisions > 0 {
				note(c.Event, max(day.Day, c.LabelDay))
			}
		}
		for _, h := range day.Histograms { // the days of version 1 of the tally have no outcomes
			if h.Label == 0 {
				note(h.Event, day.Day)
			}
		}
	}
	return ends
}

// firstImmatureDay returns the first day of which some part is not mature.
func (ends dataEnds) firstImmatureDay(l *plan.Label) int64 {
	return (ends[l.Event] - l.Maturity()) / tally.DayMicros
}
