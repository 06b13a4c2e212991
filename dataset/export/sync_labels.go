package export

import (
	"context"
	"fmt"
	"time"

	"github.com/granary-dev/granary/internal/sqlvalue"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

// retractedLabels has the labels that were retracted since the last run. The table does not show those of expired rows,
// and cannot tell the others from expired labels.
type retractedLabels struct {
	// idColumn is the index of the column with the keys of byID.
	idColumn int
	byID     map[string][]retractedLabel
}

type retractedLabel struct {
	column  int
	oldTime int64
	// newValue and newTime are NULL unless another label is in force.
	newValue, newTime *sqlv1.Value
}

// retractionWatermark returns the time from which the next run must read retractions. It allows for clock skew, and for
// retractions that are under way.
func (r *syncRun) retractionWatermark(now time.Time) string {
	if len(r.layout.labelTimes) == 0 {
		return ""
	}
	return now.Add(-5 * time.Minute).UTC().Format(time.DateTime)
}

func (r *syncRun) loadRetractedLabels(ctx context.Context) error {
	from, synced := sqlvalue.Timestamp(textValue(r.manifest.RetractionsFrom))
	if !synced || len(r.layout.labelTimes) == 0 || len(r.manifest.ExpiredThrough) == 0 {
		return nil
	}
	statement := fmt.Sprintf(`SELECT id_column, id, label_column, old_time, new_value, new_time
		FROM "sync:retracted:%s" WHERE time >= '%s'`, r.manifest.Table, from.UTC().Format(time.DateTime))
	r.retracted.byID = map[string][]retractedLabel{}
	return r.Query(ctx, statement, func(row *sqlv1.Row) error {
		v := row.Values
		idColumn, id, column := r.layout.index(v[0].GetText()), v[1].GetText(), r.layout.index(v[2].GetText())
		if _, isLabel := r.layout.labelTimes[column]; idColumn < 0 || !isLabel {
			return errAppChanged
		}
		old, _ := sqlvalue.Timestamp(v[3])
		r.retracted.idColumn = idColumn
		r.retracted.byID[id] = append(r.retracted.byID[id], retractedLabel{column, old.UnixMicro(), v[4], v[5]})
		return nil
	})
}

// selectRetracted marks the days that have a row with a retracted label.
func (r *syncRun) selectRetracted(ctx context.Context) error {
	var checked int64
	for _, d := range r.days {
		if d.merged != nil || len(r.retracted.byID) == 0 {
			continue
		}
		checked++
		r.Progress("looking for retracted labels in day", checked)
		err := r.eachText(ctx, d.file, r.retracted.idColumn, func(id string) error {
			if r.retracted.byID[id] != nil {
				d.merged = &mergedDay{}
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// replaceRetracted corrects the labels of a file's row.
func (r *syncRun) replaceRetracted(row *sqlv1.Row) {
	for _, l := range r.retracted.byID[row.Values[r.retracted.idColumn].GetText()] {
		timeColumn := r.layout.labelTimes[l.column]
		at, labelled := sqlvalue.Timestamp(row.Values[timeColumn])
		if labelled && at.UnixMicro() == l.oldTime {
			row.Values[l.column], row.Values[timeColumn] = l.newValue, l.newTime
		}
	}
}
