package sql

import (
	"context"
	"fmt"
	"iter"
	"time"

	"github.com/granary-dev/granary/internal/apps/entities"
	"github.com/granary-dev/granary/internal/apps/history"
	"github.com/granary-dev/granary/internal/apps/training"
	"github.com/granary-dev/granary/internal/kinds/app"
	appplan "github.com/granary-dev/granary/internal/kinds/app/plan"
	"github.com/granary-dev/granary/internal/kinds/app/spec"
	"github.com/granary-dev/granary/internal/query/scan"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
	scanv1 "github.com/granary-dev/granary/proto/granary/scan/v1"
)

var rowLabelsField = wireFieldNamed(&pb.Routing{}, "row_labels")

// withRowLabels returns the source of a type of event. That of a label's own event also has the labels that imported
// rows hold, each as the event that it stands for.
func (a App) withRowLabels(e *appplan.Event) source {
	if !e.Implicit || len(e.Gives) == 0 {
		return scanned
	}
	return func(ctx context.Context, r *read) iter.Seq2[batch, error] {
		return func(yield func(batch, error) bool) {
			for b, err := range scanned(ctx, r) {
				if !yield(b, err) {
					return
				}
			}
			err := a.scanRowLabels(ctx, r, e.Gives[0].Label, yield)
			if err != nil {
				yield(batch{}, err)
			}
		}
	}
}

func (a App) scanRowLabels(ctx context.Context, r *read, label *appplan.Label, yield func(batch, error) bool) error {
	order, err := entities.HistoryOrder(ctx, a.Services.Locate.Grains, a.name())
	if err != nil || order.Watermark == 0 { // no history was decided
		return err
	}
	request := history.Request(a.name(), app.EventType)
	request.At, request.Time, request.Project = r.At, r.Time, true
	decided := scan.Interval{To: order.Watermark + 1}
	request.AppEvents = []scan.AppEvents{{App: a.name(), Type: label.Event, EventTime: decided}}
	request.ValueFields, request.Columns = numbersOf(appliedField, routedIDField, rowLabelsField), &scanv1.Columns{}
	for rows, err := range r.scan(ctx, request) {
		var b batch
		for i := 0; err == nil && i < len(rows); i++ {
			if len(rowLabelsField.bytesIn(rows[i].Value)) > 0 && a.owns(&rows[i]) {
				b.rows, err = appendRowLabel(b.rows, rows[i], label.Name)
			}
		}
		if err != nil || !yield(b, nil) {
			return err
		}
	}
	return nil
}

// appendRowLabel appends the event of a label, if a record holds it.
func appendRowLabel(rows []scan.Row, record scan.Row, name string) (_ []scan.Row, err error) {
	routing := &pb.Routing{}
	err = routing.UnmarshalVTUnsafe(record.Value)
	held := spec.Find(routing.RowLabels, name)
	if held == nil {
		return rows, err
	}
	record.EventTime = time.UnixMicro(held.Time).UnixNano()
	record.Data, err = (&pb.Event{Type: spec.LabelEvent(name), Json: rowLabelJSON(routing.Id, held)}).MarshalVT()
	return append(rows, record), err
}

func rowLabelJSON(id string, held *pb.RowLabel) string {
	at := time.UnixMicro(held.Time).UTC().Format(time.RFC3339Nano)
	return fmt.Sprintf(`{%q:%s,%q:false,%q:%q,%q:true}`, spec.LabelIDField, appendString(nil, id),
		spec.LabelValueField, spec.LabelTimeField, at, spec.LabelImportedMember)
}

// trainingSource is [App.withRowLabels] for a training set.
func trainingSource(events *history.Reader, e *appplan.Event) training.Source {
	if !e.Implicit || len(e.Gives) == 0 {
		return events
	}
	return rowLabelSource{events, e.Gives[0].Label}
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
