package history

import (
	"context"
	"time"

	"github.com/granary-dev/granary/internal/apps/training"
	"github.com/granary-dev/granary/internal/kinds/app"
	"github.com/granary-dev/granary/internal/query/scan"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// searchTimeout bounds a search that a request waits for.
const searchTimeout = 10 * time.Second

// MayHaveHistoryAfter reports whether an event that is later than a time was decided as history, or the search has
// timed out. It skips the events for which ignore is true.
func (r *Reader) MayHaveHistoryAfter(ctx context.Context, after int64, ignore func(*pb.Event) bool,
) (_ bool, err error) {
	clock := r.Locate.Grains.Clock
	deadline := clock.Now().Add(searchTimeout)
	var ranges []training.Range
	for _, d := range r.App.Active.Spec.Decide {
		ranges = append(ranges, training.Range{Type: d.Name, From: after + 1})
	}
	request := Request(r.App.Active.Spec.App, app.EventType)
	request.AppEvents, err = r.selection(ctx, ranges)
	if err != nil {
		return false, err
	}
	for page, err := range r.Scanner.Pages(ctx, request) {
		if err != nil {
			return false, err
		}
		if clock.Now().After(deadline) {
			return true, nil
		}
		rows, err := r.withoutRetracted(ctx, page.Rows, 0)
		if err != nil {
			return false, err
		}
		for i := range rows {
			row, e := &rows[i], &pb.Event{}
			err = e.UnmarshalVTUnsafe(row.Data)
			if err != nil {
				return false, err
			}
			if r.historyTime(row, e) > after && !ignore(e) {
				return true, nil
			}
		}
	}
	return false, nil
}

// historyTime returns the event time of a record that was decided as history, or else 0.
func (r *Reader) historyTime(row *scan.Row, e *pb.Event) int64 {
	if row.Outcome != scan.Applied || row.Time < r.App.State.Created || e.Live || e.Mark != nil || !r.App.Decides(e.Type) {
		return 0
	}
	declared := r.App.Active.Event(e.Type)
	at := declared.Time(declared.Read(e.Json), 0)
	if (training.Event{Arrived: row.Time, History: e.History}).IsLive(at) {
		return 0
	}
	return at
}
