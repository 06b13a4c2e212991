package sql

import (
	"context"
	"fmt"
	"iter"
	"time"

	"github.com/granary-dev/granary/apps/analyze/training"
	"github.com/granary-dev/granary/apps/stored/entities"
	"github.com/granary-dev/granary/apps/stored/eventlog"
	"github.com/granary-dev/granary/apps/stored/history"
	"github.com/granary-dev/granary/cluster/history/scan"
	"github.com/granary-dev/granary/grains/app"
	appplan "github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/grains/app/wire"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
	scanv1 "github.com/granary-dev/granary/proto/granary/scan/v1"
)

// rowLabelOf returns the label whose own event is of a type, or nil.
func rowLabelOf(e *appplan.Event) *appplan.Label {
	if !e.Implicit || len(e.Gives) == 0 {
		return nil
	}
	return e.Gives[0].Label
}

// withRowLabels returns the source of a type of event. That of a label's own event also has the labels that imported
// rows hold, each as the event that it stands for.
func (a App) withRowLabels(e *appplan.Event) source {
	label := rowLabelOf(e)
	if label == nil {
		return scanned
	}
	return func(ctx context.Context, r *read) iter.Seq2[batch, error] {
		return func(yield func(batch, error) bool) {
			for b, err := range scanned(ctx, r) {
				if !yield(b, err) {
					return
				}
			}
			for b, err := range a.remaining(ctx, r, a.decidedHistory(label.Event)) {
				var events batch
				for _, row := range b.rows {
					if a.toRowLabel(&row, label) {
						events.rows = append(events.rows, row)
					}
				}
				if !yield(events, err) {
					return
				}
			}
		}
	}
}

// decidedHistory returns the source of the records of one type of event that may hold labels.
func (a App) decidedHistory(event string) source {
	return func(ctx context.Context, r *read) iter.Seq2[batch, error] {
		return func(yield func(batch, error) bool) {
			order, err := entities.HistoryOrder(ctx, a.Services.Locate.Grains, a.name())
			if err != nil {
				yield(batch{}, err)
				return
			}
			if order.Watermark == 0 { // no history was decided
				return
			}
			request := eventlog.Request(a.name(), app.EventType)
			request.At, request.Time, request.Project = r.At, r.Time, true
			decided := scan.Interval{To: order.Watermark + 1}
			request.AppEvents = []scan.AppEvents{{App: a.name(), Type: event, EventTime: decided}}
			request.ValueFields = []int32{wire.RoutingApplied, wire.RoutingID, wire.RoutingRowLabels}
			request.Columns = &scanv1.Columns{}
			for rows, err := range r.scan(ctx, request) {
				if !yield(batch{rows: rows}, err) {
					return
				}
			}
		}
	}
}

// toRowLabel turns a record into the event of a label, if it holds that label.
func (a App) toRowLabel(row *scan.Row, label *appplan.Label) bool {
	if !wire.HasRowLabels(row.Value) || !a.owns(row) {
		return false
	}
	labelled, _ := eventlog.Decode(row) // a turn has encoded it
	if labelled == nil {
		return false
	}
	held := spec.Find(labelled.RowLabels, label.Name)
	if held == nil {
		return false
	}
	event := &pb.Event{Type: spec.LabelEvent(label.Name), Json: rowLabelJSON(labelled.CaseID, held)}
	row.EventTime = time.UnixMicro(held.Time).UnixNano()
	row.Data, _ = event.MarshalVT() // it cannot fail
	return true
}

func rowLabelJSON(id string, held *pb.RowLabel) string {
	at := time.UnixMicro(held.Time).UTC().Format(time.RFC3339Nano)
	return fmt.Sprintf(`{%q:%s,%q:false,%q:%q,%q:true}`, spec.LabelIDField, appendString(nil, id),
		spec.LabelValueField, spec.LabelTimeField, at, spec.LabelImportedMember)
}

// trainingSource is [App.withRowLabels] for a training set.
func trainingSource(events *history.Reader, e *appplan.Event) training.Source {
	label := rowLabelOf(e)
	if label == nil {
		return events
	}
	return rowLabelSource{events, label}
}

type rowLabelSource struct {
	*history.Reader
	label *appplan.Label
}

func (s rowLabelSource) Read(ctx context.Context, ranges ...training.Range) iter.Seq2[training.Event, error] {
	return func(yield func(training.Event, error) bool) {
		for e, err := range s.Reader.Read(ctx, ranges...) {
			if !yield(e, err) {
				return
			}
		}
		for row, err := range s.Reader.Read(ctx, training.Range{Type: s.label.Event, Needs: &training.Needs{}}) {
			if err != nil {
				yield(training.Event{}, err)
				return
			}
			held := spec.Find(row.RowLabels, s.label.Name)
			if held == nil || row.Type != s.label.Event {
				continue
			}
			e := training.Event{Type: spec.LabelEvent(held.Name), JSON: rowLabelJSON(row.Judgment.GetDecision().GetId(), held),
				Arrived: row.Arrived, Owner: row.Owner, Seq: row.Seq, History: true}
			if !yield(e, nil) {
				return
			}
		}
	}
}
