package sql

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/granary-dev/granary/internal/apps/training"
	"github.com/granary-dev/granary/internal/kinds/app"
	appplan "github.com/granary-dev/granary/internal/kinds/app/plan"
	"github.com/granary-dev/granary/internal/query/scan"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

func wireFieldNamed(m proto.Message, name protoreflect.Name) *wireField {
	return wireFieldOf(m.ProtoReflect().Descriptor().Fields().ByName(name))
}

// bytesIn returns a field of a message that a turn has already decoded, so that it cannot be malformed.
func (f *wireField) bytesIn(data []byte) []byte {
	w, _ := f.find(data)
	return w.bytes
}

var (
	eventTypeField = wireFieldNamed(&pb.Event{}, "type")
	eventJSONField = wireFieldNamed(&pb.Event{}, "json")
	appliedField   = wireFieldNamed(&pb.Routing{}, "applied")

	// ownerColumn is the ENTITY/KEY in whose history an event is stored.
	ownerColumn = metadata("owner", typeText, func(r *scan.Row, _ *[]byte) value {
		return text(r.Key[bytes.IndexByte(r.Key, '/')+1:])
	}).hide()
)

func (a App) eventScan() scan.Request {
	return scan.Request{Source: scan.Events, Name: app.EntityKind, Types: []string{app.EventType},
		Keys: scan.Prefix(a.name() + "/"), Details: true}
}

// owns reports whether an event counts, which one of a deleted app of the same name does not.
func (a App) owns(row *scan.Row) bool {
	applied, _ := appliedField.find(row.Value)
	return row.Outcome == scan.Applied && (applied.number == 0 || int64(applied.number) >= a.State.Created)
}

func (a App) eventTable(e *appplan.Event) *Table {
	json := metadata("json", typeJSON, func(r *scan.Row, _ *[]byte) value { return text(eventJSONField.bytesIn(r.Data)) })
	columns := []column{json.hide(), ownerColumn, positionColumn, timeColumn, eventTimeColumn}
	for i, f := range e.Fields {
		columns = append(columns, appColumn(f.Name, f.Type, false, i))
	}
	return &Table{
		Description: fmt.Sprintf("Stored %s events of the app %s", e.Name, a.name()),
		Type:        sqlv1.TableType_TABLE_TYPE_EVENT, Scan: a.eventScan(), columns: resolveNames(columns),
		has: func(row *scan.Row) bool { return string(eventTypeField.bytesIn(row.Data)) == e.Name && a.owns(row) },
		source: func(ctx context.Context, r *read) iter.Seq2[batch, error] {
			r.Project = false
			parse := slices.ContainsFunc(r.columns, func(i int) bool { return r.table.columns[i].get == nil })
			return func(yield func(batch, error) bool) {
				for b, err := range scanned(ctx, r) {
					for i := 0; parse && i < len(b.rows); i++ {
						b.values = append(b.values, e.Read(string(eventJSONField.bytesIn(b.rows[i].Data))))
					}
					if !yield(b, err) {
						return
					}
				}
			}
		},
	}
}

// The values of a training set are the flags, these, and the columns of the event's plan.
const (
	jsonSlot = flagSlots + iota
	eventTimeSlot
	firstFieldSlot
)

func (a App) trainingTable(e *appplan.Event) *Table {
	columns := append(slices.Clip(flagColumns), column{name: "json", declared: typeJSON, slot: jsonSlot}.hide(),
		ownerColumn, timeColumn.by(0).hide(),
		column{name: "event_time", declared: typeTimestamp, slot: eventTimeSlot}.by(byEventTime))
	for i, c := range e.Columns {
		columns = append(columns, appColumn(c.Name, c.Type, c.List, firstFieldSlot+i))
		if i < len(e.Fields) && c.Name == e.EventSpec.Time {
			columns[len(columns)-1].dimension = byEventTime
		}
	}
	return &Table{
		Description: fmt.Sprintf("Training set of the app %s: each %s with the features before it", a.name(), e.Name),
		Type:        sqlv1.TableType_TABLE_TYPE_EVENT, Scan: a.eventScan(), NeedsHistory: true,
		columns: resolveNames(columns),
		source: func(ctx context.Context, r *read) iter.Seq2[batch, error] {
			return func(yield func(batch, error) bool) {
				err := a.trainingSet(ctx, r, e, yield)
				if _, onDisk := errors.AsType[*fs.PathError](err); onDisk {
					err = r.s.files.unusable(err)
				}
				if err != nil {
					yield(batch{}, err)
				}
			}
		},
	}
}

func (a App) trainingSet(ctx context.Context, r *read, e *appplan.Event, yield func(batch, error) bool) error {
	flagger, history := newFlagger(r), &appHistory{App: a, read: r}
	q := training.Query{App: a.App.App, Event: e, WithJSON: r.uses(jsonSlot), From: r.EventTime.From / 1000,
		Reserve: r.s.files.reserve}
	q.ExpiredBefore = func(series *pb.SeriesSpec) int64 {
		return max(history.expiredBefore, app.ExpiredWithOwners(a.State, a.State.Active, series, a.Service.Now().UnixMicro()))
	}
	if r.EventTime.To != 0 {
		q.To = max(0, r.EventTime.To/1000) + 1
	}
	for i := range e.Columns {
		if flagger.all && i >= len(e.Fields) || r.uses(firstFieldSlot+i) {
			q.Columns = append(q.Columns, i)
		}
	}
	deletions, err := a.Service.Deletions(ctx, a.name())
	if err != nil {
		return err
	}
	q.Deleted = func(key string) int64 { return deletions[app.KeyHash(key)] }
	for row, err := range q.Rows(ctx, history.events(ctx)) {
		if err != nil {
			return err
		}
		values := append(make([]any, firstFieldSlot, firstFieldSlot+len(row.Values)), row.Values...)
		values[jsonSlot], values[eventTimeSlot] = row.JSON, time.UnixMicro(row.Time)
		for _, i := range q.Columns {
			flagger.flag(values, firstFieldSlot+i, row.Precisions[i])
		}
		if !yield(batch{[]scan.Row{{Key: []byte(row.Owner), Seq: row.Seq, Time: row.Arrived}}, [][]any{values}}, nil) {
			break
		}
	}
	return nil
}

// appHistory reads the events of all types. It ignores the conditions of the read, because a row needs earlier events.
type appHistory struct {
	App
	read          *read
	expiredBefore int64
}

func (h *appHistory) events(ctx context.Context) iter.Seq2[training.Event, error] {
	request := h.eventScan()
	request.At = h.read.At
	return func(yield func(training.Event, error) bool) {
		for page, err := range h.Scanner.Pages(ctx, request) {
			if err != nil {
				yield(training.Event{}, err)
				return
			}
			if page.ExpiredBefore >= h.State.Created {
				h.expiredBefore = max(h.expiredBefore, page.ExpiredBefore)
			}
			h.read.s.run.Scanned.Add(uint64(len(page.Rows)))
			for i := range page.Rows {
				row := &page.Rows[i]
				e := training.Event{Type: string(eventTypeField.bytesIn(row.Data)),
					JSON: string(eventJSONField.bytesIn(row.Data)), Arrived: row.Time, Owner: string(row.Key), Seq: row.Seq}
				if h.owns(row) && !yield(e, nil) {
					return
				}
			}
		}
	}
}
