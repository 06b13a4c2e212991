package backtest

import (
	"fmt"
	"testing"

	"github.com/granary-dev/granary/internal/apps/training"
	"github.com/granary-dev/granary/internal/kinds/app/plan"
	"github.com/granary-dev/granary/internal/kinds/app/spec"
)

func TestFeaturesCountTheDecisionsOfTheBacktest(t *testing.T) {
	parsed, err := spec.Parse(`app: a
events: {e: {fields: {card: string, cents: int}}}
entities: {card: {key: card, features: {declines: {count: e, outcome: decline}}}}
derive: {known: card.declines > 0}
decide: {e: {rules: [{name: large, when: cents > 9, then: decline}, {name: again, when: known, then: review}]}}`)
	if err != nil {
		t.Fatal(err)
	}
	a, _ := plan.Draft(parsed)
	events := func(yield func(training.Event, error) bool) {
		for i, cents := range []int{1, 10, 1} {
			yield(training.Event{Type: "e", JSON: fmt.Sprintf(`{"card":"c","cents":%d}`, cents), Arrived: int64(1 + i)}, nil)
		}
	}
	for from, want := range map[int64]string{1: "[approve decline review]", 3: "[review]"} {
		var open, closed []string
		for r, err := range Run(t.Context(), Query{App: a, Event: a.Event("e"), From: from, ClosedLoop: true}, events) {
			if err != nil {
				t.Fatal(err)
			}
			open = append(open, r.Decision.Outcome)
			closed = append(closed, r.Obeyed.Outcome)
		}
		if fmt.Sprint(open) != want || fmt.Sprint(closed) != want {
			t.Errorf("from %d: got %v and %v, want %s", from, open, closed, want)
		}
	}
}
