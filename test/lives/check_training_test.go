package lives_test

import (
	"slices"
	"time"

	model "github.com/granary-dev/granary/test/lives"
)

func (r *run) trainingSet() map[string]readings {
	return r.match("training set", r.query(selectAll+"a_pay_features"), r.model.Stored("pay"))
}

func (r *run) checkTrainingSet() {
	rows, payments := r.trainingSet(), r.model.Stored("pay")
	for i, p := range payments {
		if isSampled(i, len(payments)) {
			r.checkTrainingRow(p, rows[p.ID])
		}
	}
}

func (r *run) checkTrainingRow(p *model.Record, row readings) {
	const reader = "training set"
	a := r.app()
	for name, column := range sorted(a.Columns()) {
		got := row.get(sqlName(name))
		if got.Incomplete && p.Route != model.Imported && r.model.TooLate(column, p.Event, p.Route) {
			r.counts["left out as incomplete in a late decision's row"]++
			continue
		}
		r.compareFeature(reader, name+" of "+p.ID, column.Definition, p.Keys[column.KeyField], got, r.model.Row(column, p))
	}
	more := row.get(a.Name("device") + "_devicepays").Value
	if count, ok := more.(float64); ok {
		more = count + float64(p.Cents)
	}
	r.compare(reader, "more of "+p.ID, row.get("more").Value, model.Exactly(more))
	for _, label := range a.Labels() {
		r.compare("training label", label+" of "+p.ID, row.get(label).Value, r.model.Label(a, label, p))
	}
	r.compare("training label", "fraud_mature of "+p.ID, row.get("fraud_mature").Value, r.model.Mature(p))
}

// checkRangedExport checks that a range selects rows and changes none.
func (r *run) checkRangedExport(from time.Duration) {
	const reader = "ranged export"
	whole := r.trainingSet()
	rows := r.query(selectAll+"a_pay_features WHERE event_time >= '%s'", sqlTime(from))
	byID := r.match(reader, rows, r.paymentsFrom(from))
	for _, p := range r.paymentsFrom(from) {
		id, row := p.ID, byID[p.ID]
		for name, column := range sorted(r.app().Columns()) {
			got, want := row.get(sqlName(name)), whole[id].get(sqlName(name))
			got.Approximate = got.Approximate || want.Approximate
			r.compareFeature(reader, name+" of "+id, column.Definition, p.Keys[column.KeyField], got, model.Exactly(want.Value))
		}
		for _, label := range append(r.app().Labels(), "fraud_mature") {
			r.compare(reader, label+" of "+id, row.get(label).Value, model.Exactly(whole[id].get(label).Value))
		}
	}
}

func (r *run) paymentsFrom(from time.Duration) []*model.Record {
	return slices.DeleteFunc(r.model.Stored("pay"), func(p *model.Record) bool { return p.At < from })
}
