package lives_test

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"

	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
	model "github.com/granary-dev/granary/test/lives"
)

const selectAll = "SELECT *, _approximate, _incomplete FROM "

func receiveAll[T any](stream grpc.ServerStreamingClient[T], err error) (all []*T) {
	succeed(err)
	for {
		message, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return all
		}
		succeed(err)
		all = append(all, message)
	}
}

func (r *run) query(format string, args ...any) (rows []readings) {
	req := &sqlv1.StreamQueryRequest{Sql: fmt.Sprintf(format, args...)}
	var columns []*sqlv1.Column
	for _, res := range receiveAll(sqlv1.NewSQLServiceClient(r.conn).StreamQuery(r.ctx, req)) {
		columns = append(columns, res.Columns...)
		for _, row := range res.Rows {
			rows = append(rows, readingsOfSQL(columns, row))
		}
	}
	return rows
}

func readingsOfSQL(columns []*sqlv1.Column, row *sqlv1.Row) readings {
	values := map[string]any{}
	for i, c := range columns {
		switch v := row.Values[i].Kind.(type) {
		case *sqlv1.Value_Integer:
			values[c.Name] = float64(v.Integer)
		case *sqlv1.Value_Real:
			values[c.Name] = v.Real
		case *sqlv1.Value_Text:
			values[c.Name] = v.Text
		}
	}
	approximate, _ := values["_approximate"].(string)
	incomplete, _ := values["_incomplete"].(string)
	all := readings{}
	for _, c := range columns {
		quoted := `"` + c.Name + `"`
		all[c.Name] = model.Reading{Value: values[c.Name], Approximate: strings.Contains(approximate, quoted),
			Incomplete: strings.Contains(incomplete, quoted)}
	}
	return all
}

func sqlName(column string) string { return strings.ReplaceAll(column, ".", "_") }

func sqlTime(at time.Duration) string { return model.Epoch.Add(at).Format(time.RFC3339) }

// match checks that there is exactly one row for each record, and returns the rows by id.
func (r *run) match(reader string, rows []readings, records []*model.Record) map[string]readings {
	byID, got, want := map[string]readings{}, map[string]int{}, map[string]int{}
	for _, record := range records {
		want[record.ID]++
		got[record.ID] = 0
	}
	for _, row := range rows {
		id := fmt.Sprint(row.get("id").Value)
		byID[id] = row
		got[id]++
	}
	for id, count := range sorted(got) {
		r.compare(reader, "the number of rows for "+id, count, model.Exactly(want[id]))
	}
	return byID
}

func (r *run) checkEntityTables() {
	at := r.model.Latest() + grid
	for _, entity := range model.Entities {
		if len(r.app().FeaturesOf(entity)) == 0 {
			continue
		}
		listed := map[int]bool{}
		for _, row := range r.query(selectAll+"a_%s WHERE _at = '%s'", r.app().Name(entity), sqlTime(at)) {
			key := 1 + slices.Index(r.keys(entity), fmt.Sprint(row.get("key").Value))
			listed[key] = true
			r.checkKey("entity table", entity, key, at, row)
		}
		for key := 1; key <= keyCounts[entity]; key++ {
			if !listed[key] {
				r.checkUnlisted(entity, key, at)
			}
		}
	}
}

// checkUnlisted checks that a key without a row has counted nothing.
func (r *run) checkUnlisted(entity string, key int, at time.Duration) {
	a := r.app()
	for _, name := range a.FeaturesOf(entity) {
		if d := a.Define(a.Features[name]); d.Aggregate == "count" {
			r.compare("entity table", fmt.Sprintf("%s of the unlisted %s %d", name, entity, key), 0.0, r.model.Read(d, key, at))
		}
	}
}

func (r *run) checkEventTables() {
	var selects []string
	var all []*model.Record
	for _, eventType := range []string{"pay", "login", "dispute", "update", "refund"} {
		selects = append(selects, "SELECT id FROM a_"+eventType)
		all = append(all, r.model.Stored(eventType)...)
	}
	r.match("event table", r.query("%s", strings.Join(selects, " UNION ALL ")), all)
	r.checkLineTable()

	stored, rekeyed := r.checkStoredKeys(), r.app().Rekeyed["card"]
	ofCard := slices.DeleteFunc(r.model.Stored("pay"), func(p *model.Record) bool {
		return stored[p.ID].get(model.KeyField("card", rekeyed)).Value != model.KeyText(2, rekeyed)
	})
	rows := r.query("SELECT id FROM a_pay WHERE %s = '%s'", model.KeyField("card", rekeyed), model.KeyText(2, rekeyed))
	r.match("events by key", rows, ofCard)

	var ids []string
	for _, p := range ofCard {
		ids = append(ids, "'"+p.ID+"'")
	}
	r.match("events by id", r.query("SELECT id FROM a_pay WHERE id IN (%s)", strings.Join(ids, ", ")), ofCard)
}

func (r *run) checkDecisionTable() {
	const reader = "decision table"
	payments, columns := r.model.Stored("pay"), r.app().Columns()
	rows := r.match(reader, r.query(selectAll+"a_pay_decisions"), payments)
	for _, p := range payments {
		r.compare(reader, "the outcome of "+p.ID, rows[p.ID].get("outcome").Value, model.Exactly(p.Outcome))
		for name, column := range sorted(columns) {
			r.compare(reader, name+" of "+p.ID, rows[p.ID].get(sqlName(name)).Value, r.model.Journaled(column, p))
		}
	}
	r.checkDecisionLabels(payments)
}

// checkDecisionLabels compares the labels of all decisions, and of a range of them, with those of the training set.
func (r *run) checkDecisionLabels(payments []*model.Record) {
	const reader = "decision label"
	trained, decided := "id, fraud_mature", "id, _fraud_mature AS fraud_mature"
	for _, label := range r.app().Labels() {
		trained += fmt.Sprintf(", %s, _%[1]s_time", label)
		decided += fmt.Sprintf(", _%s AS %[1]s, _%[1]s_time", label)
	}
	want := r.match(reader, r.query("SELECT %s FROM a_pay_features", trained), payments)
	all := r.query("SELECT %s FROM a_pay_decisions", decided)
	r.match(reader, all, payments)
	from := (r.model.Latest() / 2).Truncate(time.Second)
	recent := r.query("SELECT %s FROM a_pay_decisions WHERE event_time >= '%s'", decided, sqlTime(from))
	r.match(reader, recent, r.paymentsFrom(from))
	for _, row := range slices.Concat(all, recent) {
		id := fmt.Sprint(row.get("id").Value)
		for name, got := range sorted(row) {
			r.compare(reader, name+" of "+id, got.Value, model.Exactly(want[id].get(name).Value))
		}
	}
}
