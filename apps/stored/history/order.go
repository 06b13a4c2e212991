package history

import (
	"context"
	"time"

	"github.com/granary-dev/granary/apps/analyze/training"
	"github.com/granary-dev/granary/apps/stored/eventlog"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// searchTimeout bounds a search that a request waits for.
const searchTimeout = 10 * time.Second

// MayHaveHistoryAfter reports whether an event that is later than a time was decided as history, or the search has
// timed out. It skips the events for which ignore is true.
func (r *Reader) MayHaveHistoryAfter(ctx context.Context, after int64, ignore func(*pb.Event) bool,
) (bool, error) {
	clock := r.Locate.Grains.Clock
	deadline := clock.Now().Add(searchTimeout)
	var ranges []training.Range
	for _, d := range r.App.Active.Spec.Decide {
		ranges = append(ranges, training.Range{Type: d.Name, From: after + 1, Needs: &training.Needs{WholeJSON: true}})
	}
	for page, err := range (part{reader: r}).pages(ctx, ranges) {
		if err != nil {
			return false, err
		}
		if clock.Now().After(deadline) {
			return true, nil
		}
		for i := range page.Rows {
			e, err := eventlog.Decode(&page.Rows[i])
			if err != nil {
				return false, err
			}
			if e != nil && r.historyTime(e) > after && !ignore(e.Event) {
				return true, nil
			}
		}
	}
	return false, nil
}

// historyTime returns the event time of a record that was decided as history, or else 0.
func (r *Reader) historyTime(e *eventlog.Event) int64 {
	if e.IsRecheck() || e.Arrived < r.App.State.Created || e.Live || e.Mark != nil || !r.App.Decides(e.Type) {
		return 0
	}
	declared := r.App.Active.Event(e.Type)
	at := declared.Time(declared.Read(e.Json), e.Event.Time)
	if (training.Event{Arrived: e.Arrived, History: e.History}).IsLive(at) {
		return 0
	}
	return at
}
