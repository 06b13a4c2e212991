package sql

import (
	"bytes"
	"context"
	"fmt"
	"iter"
	"slices"

	"github.com/granary-dev/granary/apps/stored/eventlog"
	"github.com/granary-dev/granary/apps/stored/history"
	"github.com/granary-dev/granary/cluster/history/scan"
	"github.com/granary-dev/granary/grains/app"
	appplan "github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/wire"
	"github.com/granary-dev/granary/internal/pace"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

var (
	// ownerColumn is the ENTITY/KEY in whose history an event is stored.
	ownerColumn = metadata("owner", typeText, func(r *scan.Row, _ *[]byte) value {
		return text(r.Key[bytes.IndexByte(r.Key, '/')+1:])
	}).hide()
	jsonColumn = metadata("json", typeJSON, func(r *scan.Row, _ *[]byte) value {
		return text(readableJSON(eventOf(r).JSON()))
	}).from(wire.EventJSON).hide()
	eventColumns = []column{jsonColumn, ownerColumn.by(byOwner), positionColumn, timeColumn, eventTimeColumn}
)

func eventOf(row *scan.Row) wire.Event { return wire.EventOf(row.Type, row.Data) }

func (a App) owns(row *scan.Row) bool {
	return wire.BelongsTo(wire.Applied(row.Value), a.State.Created)
}

func (a App) eventTable(e *appplan.Event) *Table {
	if e.ShownBy != "" {
		return a.shownTable(e)
	}
	columns := slices.Clone(eventColumns)
	for i, f := range e.Fields {
		columns = append(columns, appColumn(f.Name, f.Type, e.Columns[i].List, i))
		columns[len(columns)-1].definition = e.Columns[i].ID
	}
	stored := storedEvents{App: a, event: e}
	stored.markFields(columns[len(eventColumns):])
	if e.Ranker != nil {
		columns = append(columns, rankingColumns...)
	}
	return &Table{
		Description: fmt.Sprintf("Stored %s events of the app %s", e.Name, a.name()),
		Type:        sqlv1.TableType_TABLE_TYPE_EVENT, Scan: eventlog.Request(a.name(), app.EventType),
		columns: resolveNames(columns), narrow: stored.narrow, groupable: groupableEvents(stored),
		has: func(row *scan.Row) bool { return eventOf(row).Is(e.Name) && a.owns(row) },
		derive: func(row *scan.Row) bool {
			label := rowLabelOf(e)
			return label != nil && eventOf(row).Is(label.Event) && a.toRowLabel(row, label)
		},
		source: func(ctx context.Context, r *read) iter.Seq2[batch, error] {
			return a.computedBy(ctx, r, a.withRowLabels(e), func(row *scan.Row) ([]any, error) {
				return e.Read(string(eventOf(row).JSON())), nil
			})
		},
	}
}

// remaining is a source without the records of retracted events. A view keeps them, so that it repeats its results.
func (a App) remaining(ctx context.Context, r *read, records source) iter.Seq2[batch, error] {
	run := r.s.run
	if _, ok := run.Overlays[r.table]; ok {
		return scanned(ctx, r)
	}
	reader := run.histories[a.name()]
	if reader == nil {
		reader = &history.Reader{App: a.App, Locate: a.Services.Locate, Scanner: a.Scanner, Scanned: run.Scanned}
		run.histories[a.name()] = reader
	}
	return func(yield func(batch, error) bool) {
		grouping, err := a.groupingOf(ctx, r, reader)
		if err == nil {
			err = a.addTop(ctx, r, reader)
		}
		if err != nil {
			yield(batch{}, err)
			return
		}
		r.Grouping = grouping
		for b, err := range records(ctx, r) {
			if err == nil {
				b.rows, err = reader.WithoutRetracted(ctx, b.rows)
				pace.Resume(ctx)
			}
			if !yield(b, err) {
				return
			}
		}
	}
}

// computedBy is [App.remaining] for a table that computes values from each record, if the statement uses any.
func (a App) computedBy(ctx context.Context, r *read, records source, compute func(*scan.Row) ([]any, error),
) iter.Seq2[batch, error] {
	used := slices.ContainsFunc(r.columns, func(i int) bool { return r.table.columns[i].get == nil })
	return func(yield func(batch, error) bool) {
		for b, err := range a.remaining(ctx, r, records) {
			b.values = make([][]any, len(b.rows))
			for i := 0; used && err == nil && i < len(b.rows); i++ {
				b.values[i], err = compute(&b.rows[i])
			}
			if !yield(b, err) {
				return
			}
		}
	}
}
