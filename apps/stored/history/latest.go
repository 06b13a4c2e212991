package history

import (
	"cmp"
	"context"
	"math"
	"slices"
	"time"

	"github.com/granary-dev/granary/apps/analyze/training"
	"github.com/granary-dev/granary/apps/stored/eventlog"
	"github.com/granary-dev/granary/cluster/history/scan"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/wire"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	scanv1 "github.com/granary-dev/granary/proto/granary/scan/v1"
)

const (
	// maxAfterGuess is the number of later events at which a guess of the latest time is given up.
	maxAfterGuess = 1 << 10
	// rangeGrowth is the factor by which a search for the latest event widens its range.
	rangeGrowth = 8
)

// LatestTime implements [training.LabelSource]. It first guesses that the events end with the imported history, or at
// atLeast. If they do not, it searches backwards.
func (r *Reader) LatestTime(ctx context.Context, event string, atLeast int64) (int64, error) {
	same, err := r.Locate.HasSameTime(ctx, r.App, r.App.Active.Spec, event)
	if err == nil {
		err = r.loadOrder(ctx)
	}
	if err != nil {
		return 0, err
	}
	if !same {
		return r.parseLatest(ctx, r.App.Active.Event(event), atLeast)
	}
	s := latestSearch{reader: r, event: event, latest: atLeast}
	end := max(atLeast, r.order.Load().Watermark)
	complete, err := s.scanLatest(ctx, end, maxAfterGuess)
	if err != nil || complete && s.latest >= end {
		return s.latest, err
	}
	if !complete {
		end = cmp.Or(r.At, r.Locate.Apps.Now().UnixMicro())
	}
	err = s.startGrouping(ctx)
	if err != nil {
		return 0, err
	}
	for span := time.Minute.Microseconds(); ; span *= rangeGrowth {
		from := max(s.latest, end-span)
		_, err = s.scanLatest(ctx, from, math.MaxInt)
		if err != nil || s.latest >= from {
			return s.latest, err
		}
	}
}

// parseLatest reads every event, because scans select by the time that was read on arrival.
func (r *Reader) parseLatest(ctx context.Context, declared *plan.Event, latest int64) (int64, error) {
	all := training.Range{Type: declared.Name, Needs: training.NeedsOf(declared, declared.EventSpec.Time)}
	for e, err := range r.Read(ctx, all) {
		if err != nil {
			return 0, err
		}
		if e.Type == declared.Name {
			latest = max(latest, timeOf(declared, e))
		}
	}
	return latest, nil
}

func timeOf(declared *plan.Event, e training.Event) int64 {
	return declared.Time(declared.Read(e.JSON), e.FallbackTime())
}

// latestSearch looks for the latest journaled event time of a type of event.
type latestSearch struct {
	reader *Reader
	event  string
	latest int64
	// grouping is nil during the first guess, whose pages must stay short.
	grouping *scan.Grouping
}

// startGrouping lets the leaders find the latest time among the records that [latestSearch.advance] treats alike.
func (s *latestSearch) startGrouping(ctx context.Context) error {
	field := func(number uint32, t appv1.Type) *scanv1.Input {
		return &scanv1.Input{Source: scanv1.Source_SOURCE_ROUTING, Number: number, Type: int32(t)}
	}
	spec := &scanv1.Grouping{Event: s.event, Terms: []*scanv1.Term{
		{Input: field(wire.RoutingTime, appv1.Type_TYPE_TIME), Measured: true},
		{Input: field(wire.RoutingApplied, 0), Exact: true},
		{Input: field(wire.RoutingUndecided, 0), Exact: true},
	}}
	ok, err := s.reader.SeparateRetracted(ctx, spec, 0)
	if ok {
		s.grouping = &scan.Grouping{Spec: spec}
	}
	return err
}

// latestOf returns the latest time of the records that a row stands for.
func latestOf(row *scan.Row) int64 {
	if row.Group == nil || row.Group.Totals[0].IsNull() {
		return wire.Time(row.Value)
	}
	return int64(row.Group.Totals[0].Max)
}

// scanLatest reads the events from a time on. It stops early, and reports false, if they exceed a limit.
func (s *latestSearch) scanLatest(ctx context.Context, from int64, limit int) (complete bool, _ error) {
	r, name := s.reader, s.reader.App.Active.Spec.App
	request := eventlog.Request(name, app.EventType, app.RecheckType)
	request.At, request.Project, request.Columns = r.At, true, &scanv1.Columns{}
	request.AppEvents = []scan.AppEvents{{App: name, Type: s.event, EventTime: scan.Interval{From: from}}}
	request.Fields = []int32{wire.EventType, wire.EventMark, wire.RecheckEvent}
	request.ValueFields = []int32{wire.RoutingApplied, wire.RoutingTime, wire.RoutingUndecided}
	request.Grouping = s.grouping
	for page, err := range r.Scanner.Pages(ctx, request) {
		if err != nil {
			return false, err
		}
		r.notePage(page)
		var later []scan.Row
		for i := range page.Rows {
			at := latestOf(&page.Rows[i])
			if at > from {
				limit--
			}
			if at >= from && at > s.latest {
				later = append(later, page.Rows[i])
			}
		}
		err = s.advance(ctx, later)
		if err != nil || limit < 0 {
			return false, err
		}
	}
	return true, nil
}

// advance takes the time of the latest valid event among some records.
func (s *latestSearch) advance(ctx context.Context, rows []scan.Row) error {
	rows, err := s.reader.withoutRetracted(ctx, rows, 0)
	if err != nil {
		return err
	}
	for _, row := range slices.Backward(rows) { // the last is usually the latest
		at := latestOf(&row)
		if at <= s.latest {
			continue
		}
		e, err := eventlog.Decode(&row)
		if err != nil {
			return err
		}
		// The turn of an undecided event may not have read its time, but its Recheck has.
		if e != nil && e.Type == s.event && e.Mark == nil && !e.Undecided && e.BelongsTo(s.reader.App.State) {
			s.latest = at
		}
	}
	return nil
}
