package backtest

import (
	"fmt"
	"math"
	"testing"

	"github.com/granary-dev/granary/apps/analyze/training"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

func TestAveragePrecisionTreatsTiesAsOneThreshold(t *testing.T) {
	measure := func(scores map[bool][]float64) *float64 {
		r := ranking{newSorter(t.Context(), Query{})}
		defer r.close()
		for label, all := range scores {
			for _, score := range all {
				_ = r.addScore(score, label, 1) // it stays in memory
			}
		}
		precision, _ := r.averagePrecision(t.Context())
		return precision
	}
	got := *measure(map[bool][]float64{true: {0.5, 0.9, 0.5, -2}, false: {0.5, -1, 0.95}})
	if want := (1.0/2 + 3.0/5 + 3.0/5 + 4.0/7) / 4; math.Abs(got-want) > 1e-12 {
		t.Errorf("got %v, want %v", got, want)
	}
	if measure(map[bool][]float64{true: {0.5}}) != nil {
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
	var results []Result
	score := 1.0
	for row, err := range (training.Query{App: a, Event: q.Event, WithLabels: true}).Rows(t.Context(), events) {
		if err != nil {
			t.Fatal(err)
		}
		score /= 2
		results = append(results, Result{Row: row, Decision: &appv1.Decision{Scores: []*appv1.Score{{Value: new(score)}}}})
	}
	r := reportOf(t, q, results)
	got := fmt.Sprint(r.Tested.Unlabelled, r.Stopped.Unlabelled, r.HeldOut.Positive, r.Models[0].Measured.Events,
		r.Models[0].GetAveragePrecision())
	if want := "1 1 1 3 0.8"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
