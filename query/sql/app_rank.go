package sql

import (
	"context"
	"fmt"
	"iter"
	"slices"

	"github.com/granary-dev/granary/cluster/history/scan"
	appplan "github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/grains/app/wire"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// rankingOf returns nil for an event that was stored without a list.
func rankingOf(row *scan.Row) (*appv1.Ranking, error) {
	data := eventOf(row).Ranking()
	if len(data) == 0 {
		return nil, nil
	}
	ranking := &appv1.Ranking{}
	return ranking, ranking.UnmarshalVT(data)
}

// rankingColumns follow the fields of a ranked event.
var rankingColumns = []column{
	rankingColumn("list_id", typeText, func(r *appv1.Ranking) any { return r.Id }).by(byCase),
	rankingColumn("variant", typeText, func(r *appv1.Ranking) any { return orNull(r.Variant) }),
	rankingColumn("version", typeInteger, func(r *appv1.Ranking) any { return int64(r.Version) }),
	rankingColumn("shown", typeInteger, func(r *appv1.Ranking) any { return int64(len(r.Items)) }),
	rankingColumn("degraded", typeBoolean, func(r *appv1.Ranking) any { return len(r.Unavailable) > 0 }),
	rankingColumn("fallback", typeBoolean, func(r *appv1.Ranking) any { return r.Fallback }),
	rankingColumn("unavailable", typeJSON, func(r *appv1.Ranking) any { return list(r.Unavailable) }).hide(),
	rankingColumn("failed", typeJSON, func(r *appv1.Ranking) any { return list(r.Failed) }).hide(),
}

func rankingColumn(name, declared string, of func(*appv1.Ranking) any) column {
	return column{name: name, declared: declared, get: func(row *scan.Row, buffer *[]byte) (value, error) {
		ranking, err := rankingOf(row)
		if ranking == nil || err != nil {
			return value{}, err
		}
		return computed(of(ranking), buffer)
	}}.from(wire.EventRanked)
}

// shownTable reads the records of the requests, and has a row for each of their items.
func (a App) shownTable(e *appplan.Event) *Table {
	request := a.Active.Event(e.ShownBy)
	fields := planColumns(e, 0)[:len(e.Fields)] // those of the request come first
	storedEvents{App: a, event: request}.markFields(fields)
	fields[spec.Index(e.Fields, spec.ShownList)].dimension = byCase
	t := a.eventTable(request)
	t.Description = fmt.Sprintf("Items that the app %s has returned for each %s", a.name(), e.ShownBy)
	t.columns = resolveNames(slices.Concat(eventColumns, fields))
	t.source = func(ctx context.Context, r *read) iter.Seq2[batch, error] {
		r.Project, r.Columns.WholeJson = false, true
		return func(yield func(batch, error) bool) {
			for requests, err := range a.remaining(ctx, r, scanned) {
				if err != nil {
					yield(batch{}, err)
					return
				}
				for i := range requests.rows {
					if !yield(shownRows(e, &requests.rows[i])) {
						return
					}
				}
			}
		}
	}
	return t
}

func shownRows(e *appplan.Event, request *scan.Row) (b batch, _ error) {
	ranking, err := rankingOf(request)
	if err != nil {
		return b, err
	}
	stored := &pb.Event{Json: string(eventOf(request).JSON()), Ranked: &pb.Ranked{Ranking: ranking}}
	for i := range ranking.GetItems() {
		row := *request
		row.Seq = itemSeq(request.Seq, i+1)
		b.rows = append(b.rows, row)
		b.values = append(b.values, e.Read(appplan.Shown(stored, i).Json))
	}
	return b, nil
}

// itemSeq tells the rows of one record apart for [scanRows.id].
func itemSeq(seq uint64, position int) uint64 { return seq*(appplan.MaxLimit+1) + uint64(position) }
