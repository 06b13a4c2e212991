package history

import (
	"context"
	"time"

	"github.com/granary-dev/granary/apps/analyze/training"
)

// periodGrowth is the ratio of two consecutive periods of [Reader.Recent].
const periodGrowth = 16

// Recent returns at most n events of a type, from the shortest of some growing periods that has as many. With an error,
// it returns those that it has found.
func (r *Reader) Recent(ctx context.Context, event string, n int) (found []training.Event, _ error) {
	now, created := r.Locate.Apps.Now().UnixMicro(), r.App.State.Created
	for period := time.Minute.Microseconds(); ; period *= periodGrowth {
		from := max(now-period, created)
		events, err := r.arrivedFrom(ctx, event, from, n)
		if len(events) > len(found) {
			found = events
		}
		if err != nil || len(found) == n || from == created {
			return found, err
		}
	}
}

func (r *Reader) arrivedFrom(ctx context.Context, event string, from int64, n int) (events []training.Event, _ error) {
	wanted := training.Range{Type: event, ArrivedFrom: from, Needs: &training.Needs{WholeJSON: true}}
	for e, err := range r.Read(ctx, wanted) {
		if err != nil {
			return events, err
		}
		if e.Type == event && e.Arrived >= from {
			events = append(events, e)
		}
		if len(events) == n {
			break
		}
	}
	return events, nil
}
