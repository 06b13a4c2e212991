package apps_test

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/apps/analyze/backtest"
	"github.com/granary-dev/granary/apps/analyze/training"
	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/apps/revise/backfill"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/grains/system/review"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
	"github.com/granary-dev/granary/test/testkit"
)

const (
	lifeEvents = `
app: a
edition: 2
events:
  pay: {id: id, time: at, fields: {id: string, at: time, card: string, device: string, cents: int, currency: string}}
  update: {time: at, fields: {pay: string, at: time, status: string, total: int}}
  dispute: {id: id, time: at, fields: {id: string, pay: string, at: time, reason: string, amount: double}}
lists: {rates: {type: string, columns: {eur: double}}}
labels:
  failed: {of: pay, by: update.pay, where: "status in ['failed', 'retried']", value: status == 'failed'}
  fraud: {of: pay, by: dispute.pay, where: reason == 'fraud', otherwise: false, unless: failed}
  refund: {of: pay, by: update.pay, where: total > 0, amount: update.total, running: true}
  disputed: {of: pay, by: dispute.pay, amount: dispute.amount}
`
	lifeRules = "decide: {pay: {rules: [{name: large, when: cents > 900, then: decline}%s]}}\n"

	plainLife = lifeEvents + "entities: {card: {key: card, features: {n: {count: pay}}}}\n"
	wholeLife = lifeEvents + `
derive:
  eur: cents * lists.rates[currency].eur
  device_frauds: device.frauds
entities:
  card:
    key: card
    features:
      n: {count: pay}
      live: {count: pay, over: 2h, unless: failed}
      spent: {sum: pay.eur, over: 2h, outcome: approve, unless: failed}
      refunded: {sum: refund.amount, over: 3h}
      linked: {max: pay.device_frauds, over: 2h}
  device:
    key: device
    features:
      frauds: {count: fraud}
      risk: {rate: fraud}
      usual: {avg: pay.cents, unless: failed}
      lost: {sum: disputed.amount}
      spent: {sum: pay.eur, unless: failed}
      far: {max: pay.card.linked, over: 2h}
`
)

var (
	beforeLife = plainLife + fmt.Sprintf(lifeRules, "")
	withLife   = wholeLife + fmt.Sprintf(lifeRules, ", {name: limit, when: card.spent + eur > 2500, then: decline}")
)

// lifePayment is a payment with the values that its decision saw, and the news that has arrived.
type lifePayment struct {
	id, card, device, currency string
	at, cents                  int64
	sent, approved, retracted  bool
	eur, deviceFrauds          float64
	linked                     *float64
	news                       []lifeNews
}

type lifeNews struct {
	id, kind string
	at       int64
	amount   float64
}

// latest returns the news of some kinds that has the latest time.
func (p *lifePayment) latest(kinds ...string) (found lifeNews) {
	for _, n := range p.news {
		if slices.Contains(kinds, n.kind) && n.at >= found.at {
			found = n
		}
	}
	return found
}

// life sends payments and their news, and computes every feature by brute force.
type life struct {
	*differential
	payments []*lifePayment
	rates    map[string]float64
	sentNews []func()
	times    int64
}

func newLife(t *testing.T, seed uint64, source string) *life {
	d := &differential{rig: newLabelRig(t, 2, source), pick: rand.New(rand.NewPCG(seed, 2)).IntN,
		live: map[string]evaluation{}}
	d.clock = d.Now().UTC().Truncate(time.Second)
	l := &life{differential: d}
	l.setRates(map[string]float64{"eur": 1, "usd": 0.93, "jpy": 0.0061})
	return l
}

func (l *life) setRates(rates map[string]float64) {
	req := &appv1.EditListRequest{App: "a", List: "rates"}
	for currency, rate := range rates {
		req.Add = append(req.Add, &appv1.ListRow{Key: currency, Json: fmt.Sprintf(`{"eur":%v}`, rate)})
	}
	l.sleeps = true
	_, err := l.Lists.Edit(l.t.Context(), req)
	l.sleeps, l.rates = false, rates
	l.must(err)
}

func (l *life) payment(n int) *lifePayment {
	for len(l.payments) <= n {
		l.payments = append(l.payments, &lifePayment{id: fmt.Sprint(len(l.payments)), card: fmt.Sprint(l.pick(4)),
			device: fmt.Sprint(l.pick(5)), currency: []string{"eur", "usd", "jpy"}[l.pick(3)], cents: int64(l.pick(1000))})
	}
	return l.payments[n]
}

func (l *life) play(rounds int) {
	for _, step := range slices.Repeat([]func(){l.pay, l.report, l.report}, rounds) {
		l.advance()
		step()
	}
}

func (l *life) pay() {
	p := l.payment(len(l.live))
	p.at = l.clock.Unix() - int64(l.pick(200))
	want := l.features("card", p.card, p.at)
	device := l.features("device", p.device, p.at)
	text := fmt.Sprintf(`{"id":%q,"at":%d,"card":%q,"device":%q,"cents":%d,"currency":%q}`,
		p.id, p.at, p.card, p.device, p.cents, p.currency)
	d := l.sendAs("pay", true, text).Decisions[0]
	l.live[p.id] = evaluationOf(d, d.Features, valuesOf(d.Row))
	for i, name := range d.Features {
		entity, feature, _ := strings.Cut(name, ".")
		if all := map[string]map[string]*float64{"card": want, "device": device}[entity]; all != nil {
			l.compareValue("the decision on "+p.id, name, d.Row.Values[i], all[feature])
		}
	}
	p.sent, p.approved, p.eur = true, d.Outcome == "approve", float64(p.cents)*l.rates[p.currency]
	p.deviceFrauds, p.linked = *device["frauds"], want["linked"]
}

// report sends news of a recent or future payment, or repeats some. Its time is before that of any later decision.
func (l *life) report() {
	if len(l.sentNews) > 0 && l.pick(5) == 0 {
		l.sentNews[l.pick(len(l.sentNews))]()
		return
	}
	p := l.payment(max(0, len(l.live)+1-l.pick(8)))
	l.times++
	n := lifeNews{id: fmt.Sprint("d", l.times), at: l.clock.UnixMilli() - int64(200+l.pick(900))*1000 + l.times,
		kind: []string{"failed", "retried", "refund", "refund", "fraud", "other", "pending"}[l.pick(7)]}
	event, members := "update", fmt.Sprintf(`"status":%q`, n.kind)
	switch n.kind {
	case "refund":
		n.amount = float64(1 + l.pick(900))
		members += fmt.Sprintf(`,"total":%v`, n.amount)
	case "fraud", "other":
		n.amount = float64(l.pick(9000)) / 100
		event, members = "dispute", fmt.Sprintf(`"id":%q,"reason":%q,"amount":%v`, n.id, n.kind, n.amount)
	}
	text := fmt.Sprintf(`{"pay":%q,"at":%d,%s}`, p.id, n.at, members)
	send := func() { l.sendAs(event, true, text) }
	send()
	p.news, l.sentNews = append(p.news, n), append(l.sentNews, send)
}

// features returns those of a key for a live decision at a time.
func (l *life) features(entity, key string, at int64) map[string]*float64 {
	f := map[string]*float64{}
	for _, name := range []string{"n", "live", "spent", "refunded", "frauds", "genuine", "lost"} {
		f[name] = new(0.0)
	}
	raise := func(name string, value *float64) {
		if value != nil && (f[name] == nil || *value > *f[name]) {
			f[name] = value
		}
	}
	var cents, counted, known float64
	for _, p := range l.payments {
		if !p.sent || p.retracted || map[string]string{"card": p.card, "device": p.device}[entity] != key {
			continue
		}
		recent, failed := p.at > at-7200, p.latest("failed", "retried").kind == "failed"
		*f["n"]++
		if recent {
			raise("linked", new(p.deviceFrauds))
			raise("far", p.linked)
		}
		if recent && !failed {
			*f["live"]++
		}
		if !failed && (entity == "device" || recent && p.approved) {
			*f["spent"] += p.eur
		}
		if !failed {
			cents, counted = cents+float64(p.cents), counted+1
			f["usual"] = new(cents / counted)
		}
		if p.at > at-3*3600 {
			*f["refunded"] += p.latest("refund").amount
		}
		if p.latest("fraud").kind != "" {
			*f["frauds"]++
		} else {
			*f["genuine"]++
		}
		if p.latest("fraud").kind != "" || p.approved && !failed {
			known++
			f["risk"] = new(*f["frauds"] / known)
		}
		for _, n := range p.news {
			if n.kind == "fraud" || n.kind == "other" {
				*f["lost"] += n.amount
			}
		}
	}
	return f
}

func (l *life) compareValue(where, name string, got *appv1.Value, want *float64) {
	l.t.Helper()
	if got.Kind == nil && want == nil {
		return
	}
	number := got.GetDoubleValue() + float64(got.GetIntValue())
	if got.Kind == nil || want == nil || math.Abs(number-*want) > 1e-9 {
		l.t.Fatalf("%s: %s is %v, want %v", where, name, got, *cmp.Or(want, new(math.NaN())))
	}
}

// check compares the present features of all keys.
func (l *life) check(when string) {
	l.t.Helper()
	l.checkOnly("", when)
}

// checkOnly takes the name of one feature, or "" for all.
func (l *life) checkOnly(feature, when string) {
	l.t.Helper()
	l.advance()
	for _, entity := range []string{"card", "device"} {
		keys := []string{"0", "1", "2", "3", "4"}
		res, err := l.Reads.Features(l.t.Context(), &appv1.GetFeaturesRequest{App: "a", Entity: entity, Keys: keys,
			Features: strings.Fields(feature)})
		l.must(err)
		for i, row := range res.Rows {
			want := l.features(entity, keys[i], l.clock.Unix())
			for j, name := range res.Features {
				l.compareValue(when, entity+" "+keys[i]+" "+name, row.Values[j], want[name])
			}
			if len(row.Incomplete)+len(row.Approximate) > 0 {
				l.t.Fatalf("%s: %s %s is inexact: %v", when, entity, keys[i], row)
			}
		}
	}
}

// withoutValues is a history whose decisions have journaled nothing.
type withoutValues struct{ training.Source }

func (s withoutValues) Read(ctx context.Context, ranges ...training.Range) iter.Seq2[training.Event, error] {
	return func(yield func(training.Event, error) bool) {
		for e, err := range s.Source.Read(ctx, ranges...) {
			if e.Judgment != nil {
				e.Judgment.Values = nil
			}
			if !yield(e, err) {
				return
			}
		}
	}
}

func (l *life) lists() *plan.Lists {
	lists, err := l.Lists.Read(l.t.Context(), l.app().Active.Spec)
	l.must(err)
	return lists
}

func (l *life) compareBacktest(events iter.Seq2[training.Event, error]) {
	a := l.app().App
	event, got := a.Event("pay"), map[string]evaluation{}
	first := len(event.Fields)
	for r, err := range backtest.Run(l.t.Context(), backtest.Query{App: a, Event: event, Lists: l.lists()}, events) {
		l.must(err)
		got[r.ID] = evaluationOf(r.Decision, spec.Names(event.Columns[first:]), r.Values[first:])
	}
	l.compare("the backtest", got, l.live)
}

func TestPaymentsLivesEqualBruteForceInEveryDriver(t *testing.T) {
	t.Parallel()
	for seed := range uint64(3) {
		runInBubble(t, fmt.Sprint("seed ", seed), func(t *testing.T) {
			l := newLife(t, seed, withLife)
			l.play(70)
			l.check("at the end")
			q := l.query("pay", "")
			q.Lists = l.lists()
			for _, column := range q.Columns {
				q.Columns = []int{column}
				l.compare("training", l.collect(q, q.RowsOf(t.Context(), withoutValues{l.history()})), l.live)
			}
			l.compareBacktest(l.stored(nil))

			l.setRates(map[string]float64{"eur": 1, "usd": 2, "jpy": 3}) // changes nothing that was decided
			l.check("with other rates")
			l.compareBacktest(l.history().Events(t.Context()))
		})
	}
}

// catchUp runs the part that follows the activation.
func (l *life) catchUp() {
	l.t.Helper()
	parts, err := l.Backfills.Parts(l.t.Context())
	l.must(err)
	if len(parts) != 1 || parts[0].Index != backfill.CatchUp || len(l.Registry.Status("a", l.app()).CatchingUp) == 0 {
		l.t.Fatalf("got the parts %v after the activation", parts)
	}
	l.must(l.run(parts[0], nil))
	time.Sleep(app.Fence)
	if status := l.Registry.Status("a", l.app()); len(status.CatchingUp)+len(status.Incomplete) > 0 {
		l.t.Fatalf("got %v after the catch-up", status)
	}
}

func (l *life) retractSome() {
	for _, p := range l.payments[:len(l.live)] {
		if !p.retracted && l.pick(9) == 0 {
			l.takeBack("pay", p.id)
			p.retracted = true
		}
		if i := slices.IndexFunc(p.news, func(n lifeNews) bool { return n.kind == "other" }); i >= 0 && l.pick(2) == 0 {
			l.takeBack("dispute", p.news[i].id)
			p.news = slices.Delete(p.news, i, i+1)
		}
	}
}

func TestBackfillSuppliesTheValuesThatDecisionsLack(t *testing.T) {
	t.Parallel()
	for seed := range uint64(3) {
		runInBubble(t, fmt.Sprint("seed ", seed), func(t *testing.T) {
			l := newLife(t, seed, beforeLife)
			l.play(30)
			l.apply(withLife)
			l.play(5)
			_, err := l.Retractions.RetractEvents(t.Context(),
				&appv1.RetractEventsRequest{App: "a", Event: "pay", Ids: []string{"33"}})
			if err == nil || answer.Of(err).Reason != registry.BackfillRunning {
				t.Fatalf("the retraction of a payment without its values returned %v", err)
			}
			l.fill(func(int) error { // each round leaves some for the next
				l.play(1)
				return nil
			})
			time.Sleep(app.Fence)
			l.catchUp()
			l.check("after the backfill")

			l.setRates(map[string]float64{"eur": 1, "usd": 0.5, "jpy": 0.01})
			l.play(4)
			l.check("after failures of payments at the old rates")
			l.retractSome()
			l.check("after retractions")

			l.startRebuild(&pb.AppRebuild{})
			l.fill(nil)
			time.Sleep(app.Fence)
			for _, p := range l.payments[:len(l.live)] {
				if slices.Index(l.payments, p) < 30 { // no decision has journaled its value
					p.eur = float64(p.cents) * l.rates[p.currency]
				}
			}
			l.checkOnly("spent", "after a rebuild with other rates")
		})
	}
}

func TestLimitHoldsThroughTheActivationOfAnEditedValue(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		l := newLife(t, 2, withLife)
		l.play(10)
		l.apply(strings.Replace(withLife, "eur: cents *", "eur: 1.0 * cents *", 1))
		l.fill(func(int) error {
			l.play(1)
			return nil
		})
		l.play(3) // some owners have yet to learn of the activation
		time.Sleep(app.Fence)
		l.play(10) // each decision is compared, and the last round has yet to run
		l.catchUp()
		l.check("after the last round")
		l.retractSome()
		l.check("after retractions")
	})
}

func TestApplyWarnsOfABackfillThatReadsAList(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		l := newLife(t, 2, withLife)
		l.play(1)
		for _, c := range []struct{ from, to, want string }{
			{"eur: cents *", "eur: 1.0 * cents *", "the present rows of the list rates"},
			{"rates", "prices", "needs the rows of the list prices"},
			{"n: {count: pay}", "n: {max: pay.eur}", ""}, // the decisions have journaled it
		} {
			file, err := l.Registry.Parse(t.Context(), strings.ReplaceAll(withLife, c.from, c.to), nil, registry.Anyone)
			l.must(err)
			res, err := l.Registry.Apply(t.Context(), file, true, "")
			l.must(err)
			said := fmt.Sprint(res.Warnings)
			if !strings.Contains(said, c.want) || strings.Contains(said, "the backfill") != (c.want != "") {
				t.Errorf("%s: got %s, want %q", c.to, said, c.want)
			}
		}
	})
}

func TestNewAdjustedFeatureCountsExpiredCasesOnce(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		l := newLife(t, 3, strings.Replace(withLife, "usual: {avg: pay.cents, unless: failed}", "", 1))
		l.play(40)
		for id := range 30 {
			l.expire(app.CaseKind, fmt.Sprint("a/pay/", id))
		}
		l.apply(strings.Replace(withLife, "n: {count: pay}", "genuine: {count: pay, unless: fraud}", 1))
		l.fill(nil)
		time.Sleep(app.Fence)
		l.check("after the backfill")
	})
}

func TestPaymentWithoutARateMakesTheSumIncomplete(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		l := newLife(t, 1, withLife)
		pay := func(id, currency string) *appv1.Decision {
			return l.sendAs("pay", true, fmt.Sprintf(`{"id":%q,"card":"c","cents":5,"currency":%q}`, id, currency)).Decisions[0]
		}
		if d := pay("1", "chf"); !slices.Equal(d.Failed, []string{"limit"}) {
			t.Errorf("the failed rules are %v", d.Failed)
		}
		for _, want := range []bool{true, false} {
			d := pay(fmt.Sprint(want), "eur")
			if got := slices.Contains(d.Row.Incomplete, uint32(slices.Index(d.Features, "card.spent"))); got != want {
				t.Errorf("card.spent is incomplete: %t, want %t", got, want)
			}
			l.ahead.Add(int64(2 * time.Hour))
		}
	})
}

func TestFactHasNoTrainerAndGivesNoVerdictUntilAModelLearnsIt(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		l := newLife(t, 1, beforeLife)
		var payments, failures []string
		for id := range 600 {
			cents := (id*37 + 950) % 1000
			payments = append(payments, fmt.Sprintf(`{"id":"%d","card":"%[1]d","cents":%d}`, id, cents))
			failures = append(failures, fmt.Sprintf(`{"id":"%d","value":%t}`, id, cents > 700))
		}
		l.sendAs("pay", true, payments...)
		l.sendAs("failed_label", true, failures...)
		key := plan.LabelKey("a", l.app().Active.Label("failed").Id)
		c, r := &pb.Case{}, &pb.Review{}
		l.must(l.Grains.Get(t.Context(), app.CaseGrain("a/pay/0"), c))
		l.must(l.Grains.Get(t.Context(), review.Grain(c.Flag.Review), r))
		if l.exists(app.LearnerKind+"/"+key) || r.Opened == nil || !proto.Equal(r.Mark, &pb.MarkReview{Failed: true}) {
			t.Fatalf("the label has a trainer, or the review has not closed as failed: %v", r)
		}

		l.apply(beforeLife + "models: {fails: {learn: failed, inputs: [cents]}}")
		l.fill(nil)
		testkit.Eventually(t, "the training", func() bool {
			l.ahead.Add(int64(time.Second))
			trained, err := l.Registry.Models(t.Context(), l.app().Active.Event("pay").Decider)
			return err == nil && trained[0] != nil
		})
		if got, want := len(l.trainer().Sample.Frauds), strings.Count(fmt.Sprint(failures), "true"); got != want {
			t.Errorf("the trainer has %d true examples, want %d", got, want)
		}
	})
}
