package backtest

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/apps/analyze/training"
	"github.com/granary-dev/granary/grains/app/plan"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// stored is a [training.Source]. With an app, it yields only what is asked for.
type stored struct {
	events []training.Event
	app    *plan.App
	read   int
	mu     sync.Mutex
}

func (s *stored) Read(_ context.Context, ranges ...training.Range) iter.Seq2[training.Event, error] {
	events := slices.DeleteFunc(slices.Clone(s.events), func(e training.Event) bool {
		if s.app == nil || len(ranges) == 0 {
			return false
		}
		declared := s.app.Event(e.Type)
		at := declared.Time(declared.Read(e.JSON), e.Arrived)
		return !slices.ContainsFunc(ranges, func(r training.Range) bool {
			return (r.Type == "" || r.Type == e.Type) && at >= r.From && (r.To == 0 || at < r.To) && e.Arrived >= r.ArrivedFrom
		})
	})
	s.mu.Lock()
	defer s.mu.Unlock()
	s.read += len(events)
	return sequence(events)
}

const scoredApp = `
app: a
edition: 2
events: {pay: {fields: {id: string, at: time, card: string, value: double, currency: string}, id: id, time: at}}
entities: {card: {key: card, %s}}
labels: {fraud: {of: pay, otherwise: false, after: 20m}}
models: {risk: {learn: fraud, inputs: [value]}}
decide:
  pay:
    amount: value
    costs: {fee: 15, margin: 0.3, review: 2}
    rules:
      - {name: large, when: value > 90.0, then: decline}
      - {name: likely, when: risk >= 0.8, then: hold}
      - {name: again, when: card.n > 0, then: review}
`

const (
	plainCard    = "features: {n: {count: pay, over: 3m}}"
	windowedCard = "features: {n: {count: pay, over: 15m, outcome: decline}}"
)

// minute returns a time in Unix microseconds.
func minute(n int) int64 { return (1_700_000_000 + 60*int64(n)) * 1e6 }

// journal returns a payment per minute with its decision, and some labels, in random order. Times repeat and are late.
func journal(t *testing.T, random *rand.Rand, a *plan.App, minutes int) (events []training.Event) {
	history := random.IntN(2) == 0
	add := func(e training.Event) {
		e.Seq, e.History, e.Live = uint64(len(events)), history, !history
		events = append(events, e)
	}
	for i := range minutes {
		card, at := random.IntN(6), minute(i-random.IntN(4))/1e6
		add(training.Event{Type: "pay", Arrived: minute(i / 2 * 2), Owner: fmt.Sprint("a/card/", card),
			JSON: fmt.Sprintf(`{"id":"p%d","at":%d,"card":"%d","value":%.2f,"currency":"C%d"}`, i, at, card,
				100*random.Float64(), random.IntN(3))})
		if random.IntN(3) == 0 {
			add(training.Event{Type: "fraud_label", Arrived: minute(i + 5),
				JSON: fmt.Sprintf(`{"id":"p%d","at":%d,"value":%t}`, i, at+300, random.IntN(3) > 0)})
		}
	}
	e := a.Event("pay")
	for i := range events {
		if events[i].Type == "pay" { // the run below takes these scores
			score := &appv1.Score{Model: "risk", Value: new(float64(random.IntN(20)) / 20)}
			events[i].Judgment = &pb.Judgment{Decision: &appv1.Decision{Version: 1, Scores: []*appv1.Score{score}}}
		}
	}
	for r, err := range Run(t.Context(), editOf(a, a), sequence(events)) {
		if err != nil {
			t.Fatal(err)
		}
		r.Decision.Version = 1
		events[r.Seq].Judgment = &pb.Judgment{Decision: r.Decision, Values: e.EncodeValues(r.Values, r.Precisions)}
	}
	random.Shuffle(len(events), func(i, j int) { events[i], events[j] = events[j], events[i] })
	return events
}

func editOf(active, file *plan.App) Query {
	return Query{App: file, Event: file.Event("pay"), Active: active.Active, SpecOf: specOf(active), WithJSON: true,
		Journaled: Unchanged(active.Active, file.Active)}
}

func response(t *testing.T, least pass, q Query, source *stored) *appv1.BacktestAppResponse {
	t.Helper()
	res := &appv1.BacktestAppResponse{}
	out := Output{WithEdited: true, Changed: func(d *appv1.ChangedDecision) error {
		res.Changed = append(res.Changed, d)
		return nil
	}}
	var err error
	res.Report, err = compareFrom(t.Context(), least, q, source, out)
	if err != nil {
		t.Fatal(err)
	}
	return res
}

// The reference reads everything in order, trains and never spills. An unused derived value gives each version its own
// rows.
func TestCheapPassesReportAsTheFullOne(t *testing.T) {
	cards := []string{plainCard, plainCard, windowedCard, "ttl: 15m, " + windowedCard,
		"features: {n: {count: pay, rule: large}}"}
	edit := strings.NewReplacer("90.0", "60.0", "likely", "renamed", "0.8, then: hold", "0.5, then: check",
		"again", "repeated")
	shortenTTL := func(s *appv1.Spec) { // below the window, as a stored version may have it
		s.Entities[0].TtlMicros = min(s.Entities[0].TtlMicros, 6*60e6)
	}
	const apart = "derive: {unused: value + 1.0}"
	for seed := range 15 {
		random := rand.New(rand.NewPCG(uint64(seed), 1))
		first := fmt.Sprintf(scoredApp, cards[seed%len(cards)])
		decider, active := draft(t, first, shortenTTL), draft(t, strings.Replace(first, "90.0", "80.0", 1), shortenTTL)
		events := journal(t, random, decider, 120)
		for i := 0; seed%3 == 0 && i < 40; i++ {
			events[i].Judgment = nil
		}
		from, to := minute(55)*random.Int64N(2), minute(110)*random.Int64N(2)
		query := func(file string, cacheBytes int) Query {
			q := editOf(active, draft(t, file, shortenTTL))
			q.SpecOf, q.From, q.To, q.CacheBytes = specOf(decider), from, to, cacheBytes
			q.EditTime = from * int64(seed%2)
			return q
		}
		file := edit.Replace(first)
		want := response(t, full, query(file+apart, 0), &stored{events: events})
		if r := want.Report; len(r.EditChanges) < 2 || r.OtherChanges == nil || r.Models[0].AveragePrecision == nil {
			t.Fatalf("seed %d tests too little: %v", seed, r)
		}
		for i, q := range []Query{query(file, 1), query(file+apart, 3*entryBytes), query(file, 1)} {
			if i == 2 {
				q.Spread = spreadOver(q, events, decider)
			}
			got := response(t, streamed, q, &stored{events: events, app: decider})
			if !proto.Equal(got, want) {
				t.Fatalf("seed %d:\ngot  %v\nwant %v", seed, got, want)
			}
		}
	}
}

func TestRangeCountsTheOutcomesBeforeIt(t *testing.T) {
	first := strings.NewReplacer("90.0", "70.0", "15m", "30m", "n > 0", "n > 1").
		Replace(fmt.Sprintf(scoredApp, windowedCard))
	active, file := draft(t, first), draft(t, strings.Replace(first, "70.0", "50.0", 1))
	for seed := range 8 {
		events := journal(t, rand.New(rand.NewPCG(uint64(seed), 1)), active, 90)
		q := editOf(active, file)
		q.From, q.EditTime = minute(55), minute(55-seed)
		want := response(t, full, q, &stored{events: events})
		got := response(t, streamed, q, &stored{events: events, app: active})
		if len(want.Report.EditChanges) == 0 || !proto.Equal(got, want) {
			t.Errorf("seed %d:\ngot  %v\nwant %v", seed, got, want)
		}
	}
}

func TestRangeAgreesWithTheWholeHistory(t *testing.T) {
	first := strings.NewReplacer("90.0", "70.0", "15m", "30m", "n > 0", "n > 1").
		Replace(fmt.Sprintf(scoredApp, windowedCard))
	active, file := draft(t, first), draft(t, strings.Replace(first, "70.0", "50.0", 1))
	from, disagreements := minute(55), 0
	changes := func(res *appv1.BacktestAppResponse) *appv1.BacktestAppResponse {
		isEarlier := func(d *appv1.ChangedDecision) bool { return d.Time.AsTime().UnixMicro() < from }
		return &appv1.BacktestAppResponse{Changed: slices.DeleteFunc(res.Changed, isEarlier)}
	}
	for seed := range 8 {
		source := &stored{events: journal(t, rand.New(rand.NewPCG(uint64(seed), 1)), active, 90), app: active}
		q := editOf(active, file)
		want := changes(response(t, streamed, q, source))
		q.From = from
		ranged := response(t, streamed, q, source)
		if got := changes(ranged); !proto.Equal(got, want) {
			t.Errorf("seed %d:\ngot  %v\nwant %v", seed, ranged, want)
		}
		q.EditTime = from
		assumed := response(t, streamed, q, source)
		if !proto.Equal(changes(assumed), want) {
			disagreements++
		}
	}
	if disagreements == 0 {
		t.Error("no decision before the range affects it")
	}
}

func TestEditOfRulesNeedsNoPassOfItsOwn(t *testing.T) {
	file := fmt.Sprintf(scoredApp, plainCard)
	a := draft(t, file)
	events := journal(t, rand.New(rand.NewPCG(1, 1)), a, 50)
	unedited, edited := &stored{events: events}, &stored{events: events}
	response(t, streamed, editOf(a, a), unedited)
	file += "      - {name: known, when: card in lists.bad, then: decline}\nlists: {bad: {type: string}}"
	response(t, streamed, editOf(a, draft(t, file)), edited)
	if edited.read != unedited.read {
		t.Errorf("read %d events with the edit, and %d without", edited.read, unedited.read)
	}
}

func TestEventsDuringTheBacktestAreNoChangesOfTheEdit(t *testing.T) {
	first, stricter := draft(t, compared), strings.Replace(compared, "200.0", "100.0", 1)
	q := editOf(draft(t, stricter), draft(t, strings.Replace(stricter, "derive: {", "derive: {unused: value + 1.0, ", 1)))
	events := decided(t, first, `"card":"a","value":90`, `"card":"b","value":90`)
	source, frozen := &stored{events: events[:1]}, false
	q.SpecOf, q.Freeze = specOf(first), func() { frozen = true }
	q.Reserve = func(int64) error { // the first read has begun
		if !frozen {
			source.events = events
		}
		return nil
	}
	if r := response(t, streamed, q, source).Report; r.EditChanges != nil || r.OtherChanges == nil {
		t.Errorf("got %v and %v", r.EditChanges, r.OtherChanges)
	}
}

func TestReportKeepsTheFirstCurrencies(t *testing.T) {
	a := draft(t, strings.Replace(compared, ", outcome: decline", "", 1))
	var fields []string
	for i := range maxCurrencies + 5 {
		fields = append(fields, fmt.Sprintf(`"card":"c","value":1,"currency":"C%03d"`, i))
	}
	events := decided(t, a, fields...)
	slices.Reverse(events)
	money := report(t, editOf(a, a), events).Tested.Money
	if len(money) != maxCurrencies || money[0].Currency != "C000" {
		t.Errorf("got %d currencies, starting with %v", len(money), money[0])
	}
}

func TestCompareCountsProgressAndStopsWhenCanceled(t *testing.T) {
	a := draft(t, compared)
	q := editOf(a, draft(t, compared+"    otherwise: pass"))
	q.Progress = &Progress{}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var steps []uint64
	out := Output{Changed: func(*appv1.ChangedDecision) error {
		steps = append(steps, q.Progress.Steps.Load())
		if len(steps) == 2 {
			cancel()
		}
		return nil
	}}
	_, err := Compare(ctx, q, &stored{events: decided(t, a, payments...)}, out)
	if !errors.Is(err, context.Canceled) || len(steps) != 2 || steps[1] <= steps[0] || q.Progress.Tested.Load() != 4 {
		t.Errorf("got %v after the steps %v and %d events", err, steps, q.Progress.Tested.Load())
	}
}

func TestOutcomesIncludeTheDecisionsBeforeTheRange(t *testing.T) {
	file := strings.NewReplacer("outcome: decline", "outcome: decline, over: 1h", "declines > 0", "declines > 1").
		Replace(compared)
	a := draft(t, file)
	events := decided(t, a, `"card":"a","value":500`, `"card":"a","value":90`, `"card":"a","value":1`)
	for i, at := range []int{0, 58, 59} {
		events[i].Arrived = minute(at)
	}
	q := editOf(a, draft(t, strings.Replace(file, "200.0", "100.0", 1)))
	q.From, q.EditTime = minute(58), minute(58)
	got := summary(report(t, q, events).EditChanges)
	if want := "approve>decline rule:large [p1], approve>review decisions: [p2]"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestEachVersionCountsItsOwnOutcomes(t *testing.T) {
	first := draft(t, compared)
	rollback := editOf(draft(t, strings.Replace(compared, "200.0", "100.0", 1)), first)
	r := report(t, rollback, decided(t, first, payments...))
	if r.Changes != nil || len(r.EditChanges) != 2 {
		t.Errorf("got %v and %v", r.Changes, r.EditChanges)
	}
}
