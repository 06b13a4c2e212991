package apps_test

import (
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/granary-dev/granary/internal/apps/apptest"
	"github.com/granary-dev/granary/internal/apps/backtest"
	"github.com/granary-dev/granary/internal/apps/erase"
	"github.com/granary-dev/granary/internal/apps/history"
	"github.com/granary-dev/granary/internal/apps/training"
	"github.com/granary-dev/granary/internal/kinds/app/plan"
	"github.com/granary-dev/granary/internal/kinds/app/spec"
	"github.com/granary-dev/granary/internal/query/scan"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Steps are whole minutes apart, and no ttl is, so the real time that a test takes decides nothing. A stopped transfer
// has no sample for its net.
const transfers = `
app: a
edition: 2
events:
  transfer:
    id: id
    time: at
    replaces: true
    fields: {id: string, at: time, a: string, b: string, device: string, net: string, cents: int, tip: double,
      lines: [{sku: string}]}
labels:
  fraud: {of: transfer}
entities:
  account:
    roles: {payer: a, payee: b}
    features:
      seen: {count: transfer, over: 1h}
      received: {sum: transfer.cents, over: 30m, as: payee, outcome: approve}
      large: {count: transfer, over: 1h, rule: large}
      frauds: {count: fraud}
      skus: {last: transfer.lines.sku, n: 3}
  device:
    key: device
    ttl: 750s
    features:
      seen: {count: transfer}
      declines: {count: transfer, outcome: decline}
      risk: {rate: fraud}
      tip: {last: transfer.tip}
      basket: {last: transfer.lines.sku}
  net: {key: net, ttl: 570s, features: {frauds: {count: fraud}, risk: {rate: fraud}}}
derive:
  share: cents / (1 + payer.received)
decide:
  transfer:
    entity: payer
    rules:
      - {name: large, when: cents > 50, points: 10}
      - {name: total, when: points > 0 && share > 0.5, then: decline}
      - {name: again, when: device.declines > 1 || net.frauds > 0, then: review}
`

// evaluation has the outcome and each feature of a transfer, as JSON.
type evaluation map[string]string

func evaluationOf(d *appv1.Decision, names []string, values []any) evaluation {
	e := evaluation{}
	if d != nil {
		e["outcome"] = d.Outcome
	}
	for i, name := range names {
		text, _ := json.Marshal(values[i])
		e[name] = string(text)
	}
	return e
}

func valuesOf(row *appv1.FeatureRow) (values []any) {
	for _, v := range row.Values {
		values = append(values, plan.FromProto(v))
	}
	return values
}

// differential sends random transfers to a node, whose decisions all other drivers must repeat.
type differential struct {
	*rig
	pick func(int) int
	// disorderly events are late or early, and their labels also come first, out of order, and for stopped ones. The
	// closed loop supports none of that.
	disorderly bool
	clock      time.Time
	live       map[string]evaluation
	previews   map[string]evaluation
	script     strings.Builder
}

// advance also deletes the keys that have expired.
func (d *differential) advance() {
	d.clock = d.clock.Add(time.Minute)
	d.ahead.Store(int64(time.Until(d.clock)))
	now := func(context.Context) (int64, error) { return d.clock.UnixMicro(), nil }
	d.must(erase.Cleaner{Service: d.Erase, Time: now}.Sweep(d.t.Context(), 1))
}

func (d *differential) eventTime() int64 {
	if d.disorderly {
		return d.clock.Unix() + 200 - int64(d.pick(700))
	}
	return d.clock.Unix()
}

func (d *differential) addStep(event, text, rest string) {
	fmt.Fprintf(&d.script, "  - {send: %s, at: %s, with: '%s'%s}\n", event, d.clock.Format(time.RFC3339), text, rest)
}

func (d *differential) transfer() {
	id := fmt.Sprint(len(d.live))
	extras := []string{"", `,"tip":0.5,"lines":[]`, `,"tip":null,"lines":[{"sku":"x"},{},{"sku":"y"}]`,
		`,"tip":0,"lines":[{"sku":"z"}]`}
	text := fmt.Sprintf(`{"id":%q,"at":%d,"a":%d,"b":%d,"device":%d,"net":%d,"cents":%d%s}`,
		id, d.eventTime(), d.pick(4), d.pick(4), d.pick(5), d.pick(4), d.pick(100), extras[len(d.live)%len(extras)])
	preview, err := d.Reads.Preview(d.t.Context(), &appv1.PreviewEventRequest{App: "a", Event: "transfer", Json: text})
	d.must(err)
	d.previews[id] = evaluationOf(preview.Decision, preview.Features, valuesOf(preview.Row))
	decision := d.sendAs("transfer", true, text).Decisions[0]
	d.live[id] = evaluationOf(decision, decision.Features, valuesOf(decision.Row))
	var features []string
	for _, name := range decision.Features {
		features = append(features, name+": "+d.live[id][name])
	}
	d.addStep("transfer", text,
		fmt.Sprintf(", expect: {outcome: %s, features: {%s}}", decision.Outcome, strings.Join(features, ", ")))
}

func (d *differential) label() {
	id := fmt.Sprint(len(d.live) + 1 - d.pick(12))
	tookPlace := d.live[id] != nil && d.live[id]["outcome"] != "decline"
	if !d.disorderly && !tookPlace {
		return
	}
	text := fmt.Sprintf(`{"id":%q,"at":%d,"value":%t}`, id, d.eventTime(), d.pick(3) > 0)
	d.sendAs("fraud_label", true, text)
	d.addStep("fraud_label", text, "")
}

// stored yields the stored events after an edit, which must take away the journaled values.
func (d *differential) stored(edit func(*training.Event)) iter.Seq2[training.Event, error] {
	scanner := &scan.Cluster{Catalog: d.Grains.Catalog, Router: d.node.Router(), Now: d.Now}
	reader := &history.Reader{App: d.app(), Locate: d.Locate, Scanner: scanner, Scanned: new(atomic.Uint64)}
	return func(yield func(training.Event, error) bool) {
		for e, err := range reader.Events(d.t.Context()) {
			if e.Judgment != nil {
				edit(&e)
			}
			if !yield(e, err) {
				return
			}
		}
	}
}

// compare reports a driver's first difference.
func (d *differential) compare(driver string, got map[string]evaluation) {
	for n := range len(d.live) {
		id := fmt.Sprint(n)
		if len(got[id]) == 0 {
			d.t.Errorf("%s lacks transfer %s", driver, id)
			return
		}
		for name, value := range got[id] {
			if want := d.live[id][name]; value != want {
				d.t.Errorf("%s, transfer %s: %s is %s, but was %s live", driver, id, name, value, want)
				return
			}
		}
	}
}

// compareTraining selects each column alone, which must not change its value.
func (d *differential) compareTraining() {
	a := d.app().App
	event := a.Event("transfer")
	events := d.stored(func(e *training.Event) { e.Judgment.Values = nil })
	for i := len(event.Fields); i < len(event.Columns); i++ {
		q, got := training.Query{App: a, Event: event, Columns: []int{i}}, map[string]evaluation{}
		for row, err := range q.Rows(d.t.Context(), events) {
			d.must(err)
			got[row.ID] = evaluationOf(nil, []string{event.Columns[i].Name}, row.Values[i:])
		}
		d.compare("training", got)
	}
}

// compareOutcomes hides the stored outcomes, so the backtest must count its own.
func (d *differential) compareOutcomes() {
	a := d.app().App
	event, got := a.Event("transfer"), map[string]evaluation{}
	events := d.stored(func(e *training.Event) {
		e.Judgment = &pb.Judgment{Decision: &appv1.Decision{Stopped: e.Judgment.Decision.Stopped}}
	})
	first := len(event.Fields)
	for r, err := range backtest.Run(d.t.Context(), backtest.Query{App: a, Event: event}, events) {
		d.must(err)
		got[r.ID] = evaluationOf(r.Decision, spec.Names(event.Columns[first:]), r.Values[first:])
	}
	d.compare("the backtest", got)
}

func (d *differential) compareClosedLoop() {
	a := d.app().App
	event, got := a.Event("transfer"), map[string]evaluation{}
	events := d.stored(func(e *training.Event) { e.Judgment, e.History, e.Live = nil, true, false })
	first := len(event.Fields)
	for r, err := range backtest.Run(d.t.Context(), backtest.Query{App: a, Event: event, ClosedLoop: true}, events) {
		d.must(err)
		got[r.ID] = evaluationOf(r.Obeyed, spec.Names(event.Columns[first:]), r.ObeyedValues[first:])
	}
	d.compare("the closed loop", got)
}

func (d *differential) compareAppTest() {
	a := d.app().App
	examples, err := spec.Examples("tests:\n  all:\n"+d.script.String(), a.Active.Spec)
	d.must(err)
	result, err := apptest.Run(d.t.Context(), a, nil, examples[0])
	d.must(err)
	for _, diff := range result.Differences {
		d.t.Errorf("app test, line %d: %s is %s, but was %s live", diff.Line, diff.Name, diff.Got, diff.Want)
	}
}

func TestAllDriversEvaluateAlike(t *testing.T) {
	t.Parallel()
	for seed := range uint64(4) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			d := &differential{rig: newRig(t, 1, transfers), pick: rand.New(rand.NewPCG(seed, 1)).IntN,
				disorderly: seed > 0, live: map[string]evaluation{}, previews: map[string]evaluation{}}
			d.clock = d.Now().UTC().Truncate(time.Second)
			for _, step := range slices.Repeat([]func(){d.transfer, d.label}, 120) {
				d.advance()
				step()
			}
			d.compare("preview", d.previews)
			d.compareTraining()
			d.compareOutcomes()
			d.compareAppTest()
			if !d.disorderly {
				d.compareClosedLoop()
			}
		})
	}
}
