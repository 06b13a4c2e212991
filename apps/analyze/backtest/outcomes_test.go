package backtest

import (
	"fmt"
	"testing"

	"github.com/granary-dev/granary/apps/analyze/training"
	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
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

func TestOwnDecisionsEndWithTheirKey(t *testing.T) {
	parsed, err := spec.Parse(`app: a
events: {e: {fields: {card: string}}, visit: {fields: {card: string}}}
entities: {card: {key: card, ttl: 10s, features: {declines: {count: e, outcome: decline}, visits: {count: visit}}}}
decide: {e: {otherwise: decline}}`)
	if err != nil {
		t.Fatal(err)
	}
	a, _ := plan.Draft(parsed)
	const second = 1_000_000
	for name, c := range map[string]struct {
		events map[int64]string // by the second of their arrival
		query  Query
		want   string
	}{
		"idle":    {events: map[int64]string{1: "e", 9: "e", 17: "e", 30: "e"}, want: "0 1 2 0 "},
		"renewed": {events: map[int64]string{1: "visit", 2: "e", 9: "visit", 17: "e"}, want: "0 1 "},
		"deleted": {map[int64]string{1: "e", 2: "e", 3: "e"}, Query{Deleted: func(string) int64 { return second }},
			"<nil> 0 1 "},
		"expired": {map[int64]string{1: "e", 2: "e"}, Query{ExpiredBefore: func(*pb.SeriesSpec) int64 { return 1 }},
			"0 incomplete 1 incomplete "},
	} {
		events := func(yield func(training.Event, error) bool) {
			for at, event := range c.events {
				yield(training.Event{Type: event, JSON: `{"card":"c"}`, Arrived: at * second}, nil)
			}
		}
		c.query.App, c.query.Event, c.query.CacheBytes = a, a.Event("e"), 1
		got := ""
		for r, err := range Run(t.Context(), c.query, events) {
			if err != nil {
				t.Fatal(err)
			}
			got += fmt.Sprint(r.Values[1], " ")
			if r.Precisions[1] == aggregate.Incomplete {
				got += "incomplete "
			}
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
