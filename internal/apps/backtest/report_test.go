package backtest

import (
	"fmt"
	"math"
	"testing"

	"github.com/granary-dev/granary/internal/apps/training"
	"github.com/granary-dev/granary/internal/kinds/app/plan"
	"github.com/granary-dev/granary/internal/kinds/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

func TestAveragePrecisionTreatsTiesAsOneThreshold(t *testing.T) {
	r := ranking{{0.5, true, 1}, {0.9, true, 1}, {0.5, false, 1}, {0.5, true, 1}, {0.1, true, 1}, {0.2, false, 1},
		{0.95, false, 1}}
	if got, want := *r.averagePrecision(), (1.0/2+3.0/5+3.0/5+4.0/7)/4; math.Abs(got-want) > 1e-12 {
		t.Errorf("got %v, want %v", got, want)
	}
	if (ranking{{0.5, true, 1}}).averagePrecision() != nil {
		t.Error("positives alone have an average precision")
	}
}

func TestReportOfStoppedAndHeldOutEvents(t *testing.T) {
	parsed, err := spec.Parse(`
app: a
events: {pay: {fields: {id: string, at: time, card: string, cents: int}, id: id, time: at}}
entities: {card: {key: card, features: {n: {count: pay}}}}
labels: {fraud: {of: pay, otherwise: false, after: 1m}}
models: {own: {learn: fraud}}
decide: {pay: {rules: [{name: model, when: own > 0.5, then: decline}]}}
`)
	if err != nil {
		t.Fatal(err)
	}
	a, err := plan.Draft(parsed)
	if err != nil {
		t.Fatal(err)
	}
	decisions := []*appv1.Decision{{Outcome: "decline", Stopped: true}, {Outcome: "approve"},
		{Outcome: "approve", Holdout: &appv1.Holdout{Weight: 4}}, {Outcome: "approve"}}
	events := func(yield func(training.Event, error) bool) {
		for i, d := range decisions {
			yield(training.Event{Type: "pay", JSON: fmt.Sprintf(`{"id":"p%d","at":%d}`, i, i+1),
				Judgment: &pb.Judgment{Decision: d}}, nil)
		}
		yield(training.Event{Type: "fraud_label", JSON: `{"id":"p2","at":1000}`}, nil)
	}
	q := Query{App: a, Event: a.Active.Event("pay")}
	reporter, score := NewReporter(q, 0), 1.0
	for row, err := range (training.Query{App: a, Event: q.Event, WithLabels: true}).Rows(t.Context(), events) {
		if err != nil {
			t.Fatal(err)
		}
		score /= 2
		reporter.Add(Result{Row: row, Decision: &appv1.Decision{Scores: []*appv1.Score{{Value: new(score)}}}})
	}
	r := reporter.Report()
	got := fmt.Sprint(r.Tested.Unlabelled, r.Stopped.Unlabelled, r.HeldOut.Positive, r.Models[0].Measured.Events,
		r.Models[0].GetAveragePrecision())
	if want := "1 1 1 3 0.8"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
