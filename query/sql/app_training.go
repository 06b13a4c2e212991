package sql

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/granary-dev/granary/apps/analyze/training"
	"github.com/granary-dev/granary/apps/stored/eventlog"
	"github.com/granary-dev/granary/apps/stored/history"
	"github.com/granary-dev/granary/cluster/history/scan"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/aggregate"
	appplan "github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

// The values of a training set are the flags, these, the columns of the event's plan, each label with its time and
// its maturity, and the stopColumns.
const (
	jsonSlot = flagSlots + iota
	eventTimeSlot
	idSlot
	firstFieldSlot
)

func labelSlot(e *appplan.Event, label int) int {
	return firstFieldSlot + len(e.Columns) + labelSlots*label
}

func firstStopSlot(e *appplan.Event) int { return labelSlot(e, len(e.Labels)) }

func (a App) trainingTable(e *appplan.Event) *Table {
	columns := append(slices.Clip(flagColumns), column{name: "json", declared: typeJSON, slot: jsonSlot}.hide(),
		ownerColumn, timeColumn.by(0).hide(), column{name: "id", declared: typeText, slot: idSlot}.hide(),
		column{name: "event_time", declared: typeTimestamp, slot: eventTimeSlot}.by(byEventTime))
	for i, c := range planColumns(e, firstFieldSlot) {
		if i < len(e.Fields) && e.Fields[i].Name == e.EventSpec.Time {
			c.dimension = byEventTime
		}
		columns = append(columns, c)
	}
	for i, l := range e.Labels {
		label := appColumn(l.Name, appv1.Type_TYPE_INT, false, labelSlot(e, i))
		if label.rank = addedRank; spec.Index(e.Fields, l.Name) >= 0 {
			label.rank = decisionRank // such a field is a file's label column, which an import leaves empty
		}
		columns = append(columns, label, column{name: l.Name + "_time", declared: typeTimestamp, slot: label.slot + 1}.hide())
	}
	if e.Decider != nil {
		columns = append(columns, stopColumns(firstStopSlot(e))...)
	}
	for i, l := range e.Labels {
		if l.OtherwiseFalse {
			columns = append(columns, column{name: l.Name + spec.MatureSuffix, declared: typeBoolean, slot: labelSlot(e, i) + 2})
		}
	}
	return &Table{
		Description: fmt.Sprintf("Training set of the app %s: each %s with the features before it", a.name(), e.Name),
		Type:        sqlv1.TableType_TABLE_TYPE_EVENT, Scan: eventlog.Request(a.name(), app.EventType), NeedsHistory: true,
		columns: resolveNames(columns),
		source: func(ctx context.Context, r *read) iter.Seq2[batch, error] {
			return func(yield func(batch, error) bool) {
				if err := a.trainingSet(ctx, r, e, yield); err != nil {
					yield(batch{}, TempFileError(err))
				}
			}
		},
	}
}

// trainingSet applies only the conditions on the event time, because a row may depend on any earlier event.
func (a App) trainingSet(ctx context.Context, r *read, e *appplan.Event, yield func(batch, error) bool) (err error) {
	flagger := newFlagger(r)
	events := &history.Reader{App: a.App, Locate: a.Services.Locate, Scanner: a.Scanner, At: r.At,
		Scanned: r.s.run.Scanned, Reserve: r.s.files.reserve}
	q := training.Query{App: a.App.App, Event: e, WithJSON: r.uses(jsonSlot), From: r.EventTime.From / 1000,
		ExpiredBefore: events.ExpiredBefore(a.State.Active), Reserve: r.s.files.reserve, Progress: r.s.run.Progress}
	if r.EventTime.To != 0 {
		q.To = max(0, r.EventTime.To/1000) + 1
	}
	for i := range e.Columns {
		if flagger.all && !e.IsRead(i) || r.uses(firstFieldSlot+i) {
			q.Columns = append(q.Columns, i)
		}
	}
	for slot := labelSlot(e, 0); slot < firstStopSlot(e); slot++ {
		q.WithLabels = q.WithLabels || r.uses(slot)
	}
	if q.Deleted, err = events.Deleted(ctx); err != nil {
		return err
	}
	if len(a.Active.Spec.Lists) > 0 && slices.ContainsFunc(q.Columns, func(i int) bool { return !e.IsRead(i) }) {
		q.Lists, err = a.Services.Lists.Read(ctx, a.Active.Spec)
		if err != nil {
			return err
		}
	}
	for row, err := range q.RowsOf(ctx, trainingSource(events, e)) {
		if err != nil {
			return err
		}
		values := make([]any, firstStopSlot(e), firstStopSlot(e)+stopSlots)
		values[jsonSlot] = string(readableJSON([]byte(row.JSON)))
		values[eventTimeSlot], values[idSlot] = time.UnixMicro(row.Time), orNull(row.ID)
		copy(values[firstFieldSlot:], row.Values)
		for _, i := range q.Columns {
			f := flagger
			f.allowIncomplete = f.allowIncomplete || row.Precisions[i] == aggregate.Incomplete && row.SeenLive(e.Columns[i])
			f.flag(values, firstFieldSlot+i, row.Precisions[i])
		}
		setLabelValues(values[labelSlot(e, 0):], e, row)
		values = appendStopValues(values, e, row.Event)
		flagger.fit(values)
		record := scan.Row{Key: []byte(row.Owner), Seq: itemSeq(row.Seq, row.Position), Time: row.Arrived}
		if !yield(batch{[]scan.Row{record}, [][]any{values}}, nil) {
			break
		}
	}
	return nil
}
