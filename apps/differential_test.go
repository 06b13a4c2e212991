package apps_test

import (
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/granary-dev/granary/apps/analyze/backtest"
	"github.com/granary-dev/granary/apps/analyze/training"
	"github.com/granary-dev/granary/apps/revise/erase"
	"github.com/granary-dev/granary/apps/stored/history"
	"github.com/granary-dev/granary/cluster/history/scan"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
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
  offer: {id: id, time: at, fields: {id: string, at: time, a: string, device: string}}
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
      offers: {count: offer_shown, over: 20m, as: payee}
      most: {max: transfer.cents, over: 20m}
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
  appeal: payee.seen + 3 * payee.frauds - payee.offers * device.seen
rank:
  offer: {each: payee, from: request, where: payee.large <= payer.large + 2, score: appeal}
decide:
  transfer:
    entity: payer
    rules:
      - {name: large, when: cents > 50, points: 10}
      - {name: total, when: points > 0 && share > 0.5, then: decline}
      - {name: again, when: device.declines > 1 || net.frauds > 0, then: review}
`

// evaluation has the outcome and each feature of a transfer or an offered account, as JSON.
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

// differential sends random events to a node, whose decisions and rankings all other drivers must repeat.
type differential struct {
	*rig
	pick func(int) int
	// disorderly events are late or early, and their labels also come first, out of order, and for stopped ones. The
	// closed loop supports none of that.
	disorderly bool
	clock      time.Time
	live       map[string]evaluation
	previews   map[string]evaluation
}

// advance also deletes the keys that have expired.
func (d *differential) advance() {
	d.clock = d.clock.Add(time.Minute)
	d.ahead.Store(int64(time.Until(d.clock)))
	now := func(context.Context) (int64, error) { return d.clock.UnixMicro(), nil }
	d.must(erase.Cleaner{Service: d.Erase, Time: now}.Sweep(d.t.Context(), 1))
}

func (d *differential) play(rounds int) {
	round := append(slices.Repeat([]func(){d.transfer, d.label}, 3), d.offer)
	for _, step := range slices.Repeat(round, rounds) {
		d.advance()
		step()
	}
}

func (d *differential) eventTime() int64 {
	if d.disorderly {
		return d.clock.Unix() + 200 - int64(d.pick(700))
	}
	return d.clock.Unix()
}

func (d *differential) transfer() {
	id, device := fmt.Sprint(len(d.live)), d.pick(5)
	extras := []string{"", `,"tip":0.5,"lines":[]`, `,"tip":null,"lines":[{"sku":"x"},{},{"sku":"y"}]`,
		`,"tip":0,"lines":[{"sku":"z"}]`}
	text := fmt.Sprintf(`{"id":%q,"at":%d,"a":%d,"b":%d,"device":%d,"net":%d,"cents":%d%s}`,
		id, d.eventTime(), d.pick(4), d.pick(4), device, d.pick(4), d.pick(100), extras[len(d.live)%len(extras)])
	preview, err := d.Reads.Preview(d.t.Context(), &appv1.PreviewEventRequest{App: "a", Event: "transfer", Json: text})
	d.must(err)
	d.previews[id] = evaluationOf(preview.Decision, preview.Features, valuesOf(preview.Row))
	decision := d.sendAs("transfer", true, text).Decisions[0]
	d.live[id] = evaluationOf(decision, decision.Features, valuesOf(decision.Row))
	if d.pick(8) == 0 {
		d.mistake("wrong"+id, device)
	}
}

// mistake sends a transfer with a label and retracts it. A retraction does not take back the
// renewal of a ttl, so the device must just have been renewed.
func (d *differential) mistake(id string, device int) {
	d.sendAs("transfer", true, fmt.Sprintf(`{"id":%q,"at":%d,"a":%d,"b":%d,"device":%d,"cents":%d,"tip":9,`+
		`"lines":[{"sku":"w"}]}`, id, d.eventTime(), d.pick(4), d.pick(4), device, d.pick(200)))
	d.sendAs("fraud_label", true, fmt.Sprintf(`{"id":%q,"at":%d}`, id, d.eventTime()))
	d.takeBack("transfer", id)
}

func (d *differential) offer() {
	text := fmt.Sprintf(`{"id":"%d","at":%d,"a":%d,"device":%d,"items":[0,1,2,3],"limit":3}`,
		len(d.live), d.eventTime(), d.pick(4), d.pick(5))
	_, err := d.Rankings.Rank(d.t.Context(), &appv1.RankRequest{App: "a", Event: "offer", Json: text, Fresh: true})
	d.must(err)
	d.must(d.Barrier.AwaitDelivery(d.t.Context(), map[uint64]uint64{1: 0}))
}

func (d *differential) label() {
	id := fmt.Sprint(len(d.live) + 1 - d.pick(12))
	tookPlace := d.live[id] != nil && d.live[id]["outcome"] != "decline"
	if !d.disorderly && !tookPlace {
		return
	}
	text := fmt.Sprintf(`{"id":%q,"at":%d,"value":%t}`, id, d.eventTime(), d.pick(3) > 0)
	d.sendAs("fraud_label", true, text)
}

func (d *differential) history() *history.Reader {
	scanner := &scan.Cluster{Catalog: d.Grains.Catalog, Router: d.node.Router(), Now: d.Now}
	return &history.Reader{App: d.app(), Locate: d.Locate, Scanner: scanner, Scanned: new(atomic.Uint64)}
}

// stored reads the history once, without its journaled values. edit, which may be nil, gets each decided event.
func (d *differential) stored(edit func(*training.Event)) iter.Seq2[training.Event, error] {
	var events []training.Event
	for e, err := range d.history().Events(d.t.Context()) {
		d.must(err)
		switch {
		case e.Ranked != nil:
			e.Ranked.Values = nil
			clear(e.Ranked.ItemValues)
		case e.Judgment != nil:
			e.Judgment.Values = nil
			if edit != nil {
				edit(&e)
			}
		}
		events = append(events, e)
	}
	return func(yield func(training.Event, error) bool) {
		slices.Values(events)(func(e training.Event) bool { return yield(e, nil) })
	}
}

// compare reports a driver's first difference.
func (d *differential) compare(driver string, got, live map[string]evaluation) {
	if len(got) != len(live) || len(live) == 0 {
		d.t.Errorf("%s has %d rows, but there were %d live", driver, len(got), len(live))
	}
	for _, id := range slices.Sorted(maps.Keys(live)) {
		if len(got[id]) == 0 {
			d.t.Errorf("%s lacks event %s", driver, id)
			return
		}
		for name, value := range got[id] {
			if want := live[id][name]; value != want {
				d.t.Errorf("%s, event %s: %s is %s, but was %s live", driver, id, name, value, want)
				return
			}
		}
	}
}

// query selects the features and derived values whose names match a pattern.
func (d *differential) query(event, pattern string) training.Query {
	a, selected := d.app().App, regexp.MustCompile(pattern)
	q := training.Query{App: a, Event: a.Event(event)}
	for i, c := range q.Event.Columns {
		if i >= len(q.Event.Fields) && selected.MatchString(c.Name) {
			q.Columns = append(q.Columns, i)
		}
	}
	return q
}

func (d *differential) collect(q training.Query, rows iter.Seq2[*training.Row, error]) map[string]evaluation {
	all := map[string]evaluation{}
	for row, err := range rows {
		d.must(err)
		all[row.ID] = evaluation{}
		for _, i := range q.Columns {
			maps.Copy(all[row.ID], evaluationOf(nil, []string{q.Event.Columns[i].Name}, row.Values[i:]))
		}
	}
	return all
}

// compareTraining selects each column alone, which must not change its value.
func (d *differential) compareTraining() {
	ctx, events := d.t.Context(), d.stored(nil)
	q := d.query("transfer", "")
	for _, column := range q.Columns {
		q.Columns = []int{column}
		d.compare("training", d.collect(q, q.Rows(ctx, events)), d.live)
	}
}

// compareOffers computes the values that the rankings have journaled.
func (d *differential) compareOffers() {
	ctx, q := d.t.Context(), d.query("offer_shown", "")
	journaled := d.collect(q, q.Rows(ctx, d.history().Events(ctx)))
	d.compare("training on offers", d.collect(q, q.Rows(ctx, d.stored(nil))), journaled)
}

// compareLateRetraction retracts transfers that other events have counted. An export must correct those events, and
// later ones must not count the transfers. It compares only accounts, which have no ttl that the transfers renewed.
func (d *differential) compareLateRetraction() {
	var ids []string
	for id := d.pick(9); id < len(d.live); id += 9 {
		ids = append(ids, fmt.Sprint(id))
	}
	d.takeBack("transfer", ids...)
	d.play(3)
	ctx, events := d.t.Context(), d.stored(nil)
	for _, event := range []string{"transfer", "offer_shown"} {
		q := d.query(event, "payer|payee|share")
		exported := d.collect(q, q.RowsOf(ctx, d.history()))
		d.compare("training after a retraction", d.collect(q, q.Rows(ctx, events)), exported)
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
	d.compare("the backtest", got, d.live)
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
	d.compare("the closed loop", got, d.live)
}

func TestAllDriversEvaluateAlike(t *testing.T) {
	t.Parallel()
	for seed := range uint64(4) {
		runInBubble(t, fmt.Sprint("seed ", seed), func(t *testing.T) {
			d := &differential{rig: newRig(t, 1, transfers), pick: rand.New(rand.NewPCG(seed, 1)).IntN,
				disorderly: seed > 0, live: map[string]evaluation{}, previews: map[string]evaluation{}}
			d.clock = d.Now().UTC().Truncate(time.Second)
			d.play(40)
			d.compare("preview", d.previews, d.live)
			d.compareTraining()
			d.compareOffers()
			d.compareOutcomes()
			if !d.disorderly {
				d.compareClosedLoop()
			}
			d.compareLateRetraction()
		})
	}
}
