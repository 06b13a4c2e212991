package backtest

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/granary-dev/granary/apps/analyze/training"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const compared = `
app: a
edition: 2
events: {pay: {fields: {id: string, card: string, value: double, currency: string}, id: id}}
entities: {card: {key: card, features: {n: {count: pay}, declines: {count: pay, outcome: decline}}}}
labels: {fraud: {of: pay}}
lists: {watched: {type: string}}
derive: {doubled: value * 2.0}
decide:
  pay:
    amount: value
    rules:
      - {name: watched, when: card in lists.watched, then: decline}
      - {name: large, when: doubled > 200.0, then: decline}
      - {name: again, when: card.declines > 0, then: review}
      - {name: odd, when: value == 7.0, points: 5}
      - {name: total, when: points > 5, then: review}
`

func draft(t *testing.T, source string, edits ...func(*appv1.Spec)) *plan.App {
	t.Helper()
	parsed, err := spec.Parse(source)
	if err != nil {
		t.Fatal(err)
	}
	for _, edit := range edits {
		edit(parsed)
	}
	a, err := plan.Draft(parsed)
	if err != nil {
		t.Fatal(err)
	}
	return a
}

func sequence(events []training.Event) func(func(training.Event, error) bool) {
	return func(yield func(training.Event, error) bool) {
		for _, e := range events {
			if !yield(e, nil) {
				return
			}
		}
	}
}

// decided returns payments with the decisions of a file.
func decided(t *testing.T, a *plan.App, payments ...string) (events []training.Event) {
	for i, fields := range payments {
		events = append(events, training.Event{Type: "pay", JSON: fmt.Sprintf(`{"id":"p%d",%s}`, i, fields),
			Arrived: int64(1 + i), Seq: uint64(i)})
	}
	e := a.Event("pay")
	for r, err := range Run(t.Context(), Query{App: a, Event: e}, sequence(events)) {
		if err != nil {
			t.Fatal(err)
		}
		r.Decision.Version = 1
		events[r.Seq].Judgment = &pb.Judgment{Decision: r.Decision, Values: e.EncodeValues(r.Values, r.Precisions)}
	}
	return events
}

func report(t *testing.T, q Query, events []training.Event) *appv1.BacktestReport {
	t.Helper()
	q.Event = q.App.Event("pay")
	r, err := Compare(t.Context(), q, &stored{events: events}, Output{})
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// reportOf counts results that are in order.
func reportOf(t *testing.T, q Query, results []Result) *appv1.BacktestReport {
	t.Helper()
	reporter := newReporter(t.Context(), q, sorted, Output{})
	defer reporter.close()
	var failed error
	for _, result := range results {
		failed = errors.Join(failed, reporter.add(result))
	}
	r, err := reporter.finish(t.Context())
	if failed != nil || err != nil {
		t.Fatal(failed, err)
	}
	return r
}

func summary(all []*appv1.BacktestDifference) string {
	var parts []string
	for _, d := range all {
		parts = append(parts,
			fmt.Sprintf("%s>%s %s:%s %v", d.FromOutcome, d.ToOutcome, d.Cause.Kind, d.Cause.Name, d.Examples))
	}
	return strings.Join(parts, ", ")
}

var payments = []string{`"card":"a","value":90`, `"card":"a","value":1`, `"card":"b","value":7`,
	`"card":"c","value":500`}

func specOf(a *plan.App) func(uint32) (*appv1.Spec, error) {
	return func(uint32) (*appv1.Spec, error) { return a.Active.Spec, nil }
}

// Each change is tested as the edit, and as one that was applied before an edit without effect.
func TestCausesOfChangedFiles(t *testing.T) {
	const shadow = "      - {name: trial, when: value > 0.0, then: decline, shadow: true}\n"
	first := draft(t, compared)
	events := decided(t, first, payments...)
	for _, c := range []struct{ old, new, want string }{
		{"200.0", "100.0", "approve>decline rule:large [p0], approve>review decisions: [p1]"},
		{"* 2.0", "* 0.1", "decline>approve feature:doubled [p3]"},
		{"points: 5", "points: 6", "approve>review rule:odd [p2]"},
		{"200.0, then: decline", "200.0, then: review", "decline>review rule:large [p3]"},
		{"200.0, then: decline", "200.0, then: decline, shadow: true", "decline>approve rule:large [p3]"},
		{"    rules:", "    otherwise: pass\n    rules:", "approve>pass rule: [p0 p1 p2]"},
		{"name: large", "name: renamed", ""},
	} {
		source := strings.Replace(compared, c.old, c.new, 1)
		second := draft(t, source)
		r := report(t, Query{App: second, Active: first.Active, SpecOf: specOf(first)}, events)
		if got := summary(r.EditChanges); got != c.want || r.OtherChanges != nil {
			t.Errorf("the edit %q: got %q and %v, want %q", c.new, got, r.OtherChanges, c.want)
		}
		for _, file := range []string{source, source + shadow} {
			r = report(t, Query{App: draft(t, file), Active: second.Active, SpecOf: specOf(first)}, events)
			if got := summary(r.OtherChanges); got != c.want || r.EditChanges != nil {
				t.Errorf("after %q: got %q and %v, want %q", c.new, got, r.EditChanges, c.want)
			}
		}
	}
}

func TestCausesOutsideTheFile(t *testing.T) {
	a := draft(t, compared)
	watched := plan.NewLists()
	if err := watched.Set(a.Active.Spec.Lists[0], []*appv1.ListRow{{Key: "b"}}); err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		lists  *plan.Lists
		change func(events []training.Event, q *Query)
		want   string
	}{
		"later row":   {lists: watched},
		"later block": {lists: blockedCards("b")},
		"unjournaled lookup": {watched, func(events []training.Event, _ *Query) {
			events[2].Judgment.Decision.Lookups = nil
		}, "approve>decline lists: [p2]"},
		"unread lists": {watched, func(events []training.Event, _ *Query) {
			events[2].Judgment.Decision.Lookups = nil
			events[2].Judgment.Decision.Unavailable = []string{"lists"}
		}, "approve>decline degraded:lists [p2]"},
		"no decision": {nil, func(events []training.Event, _ *Query) { events[3].Judgment = nil }, ">decline undecided: []"},
		"lost version": {watched, func(events []training.Event, q *Query) {
			events[2].Judgment.Decision.Lookups = nil
			q.SpecOf = func(uint32) (*appv1.Spec, error) { return nil, nil }
		}, "approve>decline version: [p2]"},
		// The rule reads no feature that counts decisions, although the app has one.
		"other input": {nil, func(events []training.Event, _ *Query) {
			events[2].JSON = strings.Replace(events[2].JSON, `"value":7`, `"value":8`, 1)
			d := events[2].Judgment.Decision
			d.Outcome, d.Rule, d.Matched = "review", "total", []string{"odd", "total"}
		}, "review>approve input:total [p2]"},
		// The decision missed an earlier decline of its card, which came late or could not be read.
		"stale feature": {nil, func(events []training.Event, _ *Query) {
			events[3].JSON = strings.Replace(events[3].JSON, `"c"`, `"b"`, 1)
			events[3].Arrived = 1
			events[2].Judgment.Decision.Unavailable = []string{"card"}
		}, ""},
	} {
		events := decided(t, a, payments...)
		edited := draft(t, strings.Replace(compared, "name: large", "name: renamed", 1))
		q := Query{App: edited, Active: a.Active, SpecOf: specOf(a), Lists: c.lists}
		if c.change != nil {
			c.change(events, &q)
		}
		r := report(t, q, events)
		if got := summary(r.OtherChanges); got != c.want || r.EditChanges != nil {
			t.Errorf("%s: got %q and %v, want %q", name, got, r.EditChanges, c.want)
		}
	}
}

func TestFirstDecisionsAreChangesOfTheEdit(t *testing.T) {
	const bare = "app: a\nevents: {pay: {fields: {id: string, card: string}}}\n" +
		"entities: {card: {key: card, features: {n: {count: pay}}}}"
	events := []training.Event{{Type: "pay", JSON: `{"id":"p","card":"c","value":500}`, Arrived: 1}}
	r := report(t, Query{App: draft(t, compared), Active: draft(t, bare).Active}, events)
	if got := summary(r.EditChanges); got != ">decline undecided: []" || r.OtherChanges != nil {
		t.Errorf("got %q and %v", got, r.OtherChanges)
	}
}

func TestCompareReportsAndReleasesExhaustedSpace(t *testing.T) {
	a, edited := draft(t, compared), draft(t, strings.Replace(compared, "200.0", "100.0", 1))
	source, noSpace := &stored{events: decided(t, a, payments...)}, errors.New("no space")
	for refused, calls := 1, 1; refused <= calls+1; refused++ {
		var used int64
		calls = 0
		q := Query{App: edited, Event: edited.Event("pay"), Active: a.Active, CacheBytes: 1}
		q.Reserve = func(bytes int64) error {
			if bytes > 0 {
				calls++
			}
			if bytes > 0 && calls == refused {
				return noSpace
			}
			used += bytes
			return nil
		}
		_, err := Compare(t.Context(), q, source, Output{Changed: func(*appv1.ChangedDecision) error { return nil }})
		if errors.Is(err, noSpace) != (refused <= calls) || used != 0 {
			t.Fatalf("reservation %d of %d: got %v, with %d bytes left", refused, calls, err, used)
		}
	}
}

func TestMoneyKeepsCurrenciesApart(t *testing.T) {
	a := draft(t, compared)
	var fields []string
	var labels []training.Event
	for i, p := range []struct{ card, value, currency, label string }{
		{"y", "9000", "JPY", "true"}, {"a", "500", "EUR", "true"}, {"b", "60", "eur", "true"}, {"c", "300", "EUR", "false"},
		{"c", "20", "EUR", "false"}, {"d", "150", "EUR", ""}, {"e", "5", "EUR", "false"},
		{"f", "-40", "EUR", "true"}, {"g", "null", "EUR", "true"}, {"h", "1e300", "EUR", "true"},
		{"i", "7", strings.Repeat("x", 33), "true"},
	} {
		fields = append(fields, fmt.Sprintf(`"card":%q,"value":%s,"currency":%q`, p.card, p.value, p.currency))
		if p.label != "" {
			labels = append(labels, training.Event{Type: "fraud_label", Arrived: 100, Seq: uint64(100 + i),
				JSON: fmt.Sprintf(`{"id":"p%d","value":%s}`, i, p.label)})
		}
	}
	edited := draft(t, strings.Replace(compared, "200.0", "100.0", 1))
	r := report(t, Query{App: edited, Active: a.Active, SpecOf: specOf(a)}, append(decided(t, a, fields...), labels...))
	var got string
	for _, m := range r.Money {
		got += fmt.Sprintln(m.Decisions, m.Currency, m.Caught, m.Missed, m.Refused, m.Reviewed, m.Unlabelled)
	}
	const want = `actual EUR 500 60 300 20 150
active EUR 500 60 300 20 150
tested EUR 560 0 300 20 150
actual JPY 9000 0 0 0 0
active JPY 9000 0 0 0 0
tested JPY 9000 0 0 0 0
`
	if got != want || r.EditChanges[0].Events.Money[0].Positive != 60 ||
		!strings.Contains(fmt.Sprint(r.Warnings), "leaves out 4 of the events") {
		t.Errorf("got %swant %sin %v", got, want, r)
	}
}

func TestThresholdsCountMoney(t *testing.T) {
	a := draft(t, compared+"      - {name: likely, when: own >= 0.25, then: review}\nmodels: {own: {learn: fraud}}")
	e := a.Event("pay")
	var results []Result
	for i, score := range []float64{0.24, 0.25, 0.95} {
		row := &training.Row{Labels: []*pb.Label{{Value: i == 2}}}
		row.Reset(e, e.Read(fmt.Sprintf(`{"value":%d}`, 1<<i)))
		results = append(results,
			Result{Row: row, Decision: &appv1.Decision{Outcome: "approve", Scores: []*appv1.Score{{Value: &score}}}})
	}
	var got string
	for _, threshold := range reportOf(t, Query{App: a, Event: e}, results).Models[0].Thresholds[5:8] {
		money := threshold.Events.Money[0]
		got += fmt.Sprintln(threshold.Probability, threshold.Outcomes, money.Positive, money.Negative)
	}
	if want := "0.2 [] 4 3\n0.25 [review] 4 2\n0.3 [] 4 0\n"; got != want {
		t.Errorf("got %swant %s", got, want)
	}
}

func TestThresholdZeroCountsOnlyScoredEvents(t *testing.T) {
	for _, rule := range []string{"own >= 0.25", "own >= 0"} {
		a := draft(t, compared+"      - {name: likely, when: "+rule+", then: review}\nmodels: {own: {learn: fraud}}")
		e := a.Event("pay")
		var results []Result
		for _, score := range []*float64{nil, new(0.0), new(0.95)} {
			row := &training.Row{Labels: []*pb.Label{{Value: true}}}
			row.Reset(e, e.Read(`{"value":1}`))
			results = append(results,
				Result{Row: row, Decision: &appv1.Decision{Outcome: "approve", Scores: []*appv1.Score{{Value: score}}}})
		}
		var got string
		for _, threshold := range reportOf(t, Query{App: a, Event: e}, results).Models[0].Thresholds[:2] {
			got += fmt.Sprintln(threshold.Probability, threshold.Events.Positive)
		}
		if want := "0 2\n0.01 1\n"; got != want {
			t.Errorf("with %s, got %swant %s", rule, got, want)
		}
	}
}
