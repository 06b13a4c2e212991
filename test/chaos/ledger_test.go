//go:build linux || darwin

package chaos

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	standard "github.com/standard-webhooks/standard-webhooks/libraries/go"
	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/internal/retry"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	"github.com/granary-dev/granary/test/testkit"
)

const ledgerApp = `
app: ledger
edition: 2
events:
  payment:
    fields: {id: string, at: time, card: string, device: string, cents: int, currency: string}
    id: id
    time: at
  update: {fields: {payment: string, at: time, status: string, refunded: int}, time: at}
  dispute: {fields: {id: string, payment: string, at: time, reason: string, cents: int}, id: id, time: at}
sources:
  provider:
    verify: standard
    events: {payment.created: payment, payment.updated: update, dispute.created: dispute}
lists: {rates: {type: string, columns: {eur: double}}}
labels:
  fraud: {of: payment, by: dispute.payment, where: reason == 'fraudulent', otherwise: false}
  failed: {of: payment, by: update.payment, where: "status in ['failed', 'voided']"}
  refund: {of: payment, by: update.payment, where: refunded > 0, amount: update.refunded, running: true}
  disputed: {of: payment, by: dispute.payment, amount: dispute.cents}
derive: {eur: "cents * lists.rates[currency].eur"}
entities:
  card:
    key: card
    features: &features
      payments: {count: payment, unless: failed}
      spent: {sum: payment.eur, over: 2d, outcome: approve, unless: failed}
      usual: {avg: payment.eur, unless: failed}
      refunded: {sum: refund.amount, over: 30d}
      disputed: {sum: disputed.amount}
      frauds: {count: fraud}
      linked: {max: payment.device.frauds}
  device: {key: device, features: *features}
decide:
  payment: {stops: [], rules: [{name: large, when: eur > 9000, then: decline}]}
`

const (
	ledgerSecret             = "whsec_dGhlIHNlY3JldCBvZiB0aGUgbGVkZ2VyIHRlc3Q="
	ledgerStart, ledgerHours = 1_700_000_000, 100
)

var ledgerRates = map[string]float64{"eur": 1, "usd": 0.93, "jpy": 0.0061}

// ledgerPayment is a payment at the end of its life.
type ledgerPayment struct {
	id                 string
	keys               map[string]string
	at                 int
	eur                float64
	failed, fraud      bool
	refunded, disputed int
}

// newLedger returns payments, and their webhooks in a random order with repeats.
func newLedger(random *rand.Rand, n int) (payments []ledgerPayment, webhooks []string) {
	add := func(format string, args ...any) {
		for range 1 + random.IntN(5)/3 {
			webhooks = append(webhooks, fmt.Sprintf(format, args...))
		}
	}
	for i := range n {
		currency, cents := []string{"eur", "usd", "jpy"}[random.IntN(3)], 100+random.IntN(10_000)
		p := ledgerPayment{id: fmt.Sprint("p", i), at: ledgerStart + random.IntN(ledgerHours*3600),
			keys: map[string]string{"card": fmt.Sprint(random.IntN(40)), "device": fmt.Sprint(random.IntN(7))},
			eur:  float64(cents) * ledgerRates[currency], failed: random.IntN(6) == 0}
		add(`{"type":"payment.created","id":%q,"at":%d,"card":%q,"device":%q,"cents":%d,"currency":%q}`,
			p.id, p.at, p.keys["card"], p.keys["device"], cents, currency)
		add(`{"type":"payout.paid","id":"o%d","card":"0","cents":1}`, i)
		const update = `{"type":"payment.updated","payment":%q,"at":%d,"status":%q,"refunded":%d}`
		add(update, p.id, p.at+1, map[bool]string{true: "failed", false: "succeeded"}[p.failed], 0)
		for part := random.IntN(6) - 2; part > 0; part-- { // two totals may have the same time
			p.refunded += 1 + random.IntN(cents/4)
			add(update, p.id, p.at+100-part/2, "succeeded", p.refunded)
		}
		for d := random.IntN(9) - 6; d > 0; d-- {
			reason, amount := []string{"fraudulent", "not_received"}[random.IntN(2)], 1+random.IntN(cents)
			p.fraud, p.disputed = p.fraud || reason == "fraudulent", p.disputed+amount
			add(`{"type":"dispute.created","id":"d%d-%d","payment":%q,"at":%d,"reason":%q,"cents":%d}`,
				i, d, p.id, p.at+1000*d, reason, amount)
		}
		payments = append(payments, p)
	}
	random.Shuffle(len(webhooks), func(i, j int) { webhooks[i], webhooks[j] = webhooks[j], webhooks[i] })
	return payments, webhooks
}

// deliver repeats a webhook at one node after another until it is acknowledged, as a provider does.
func deliver(ctx context.Context, f *fleet, number int, body string) error {
	signer, err := standard.NewWebhook(ledgerSecret)
	id := fmt.Sprint("msg", number) // even a repeat has its own
	for n := number; err == nil; n++ {
		url, now := "http://"+f.nodes[n%len(f.nodes)].listen+"/apps/ledger/sources/provider", time.Now()
		req, _ := http.NewRequestWithContext(ctx, http.MethodPost, url, strings.NewReader(body))
		signature, _ := signer.Sign(id, now, []byte(body))
		req.Header = http.Header{"Webhook-Id": {id}, "Webhook-Signature": {signature},
			"Webhook-Timestamp": {strconv.FormatInt(now.Unix(), 10)}}
		res, failure := http.DefaultClient.Do(req)
		if failure == nil {
			_ = res.Body.Close()
		}
		switch {
		case failure == nil && res.StatusCode == http.StatusOK:
			return nil
		case failure == nil && res.StatusCode/100 == 4 && res.StatusCode != http.StatusTooManyRequests:
			return fmt.Errorf("%s got %s", body, res.Status)
		case !retry.Sleep(ctx, 20*time.Millisecond):
			err = ctx.Err()
		}
	}
	return err
}

// bruteForce returns the features of each ENTITY/KEY. seen has the frauds of the device that each decision saw.
func bruteForce(payments []ledgerPayment, seen map[string]float64, now int) map[string]map[string]float64 {
	all := map[string]map[string]float64{}
	for _, p := range payments {
		for entity, key := range p.keys {
			f := all[entity+"/"+key]
			if f == nil {
				f = map[string]float64{}
				all[entity+"/"+key] = f
			}
			f["refunded"] += float64(p.refunded)
			f["disputed"] += float64(p.disputed)
			f["linked"] = max(f["linked"], seen[p.id])
			if p.fraud {
				f["frauds"]++
			}
			if p.failed {
				continue
			}
			f["payments"]++
			f["usual"] += (p.eur - f["usual"]) / f["payments"]
			if p.at > now-2*24*3600 && p.eur <= 9000 {
				f["spent"] += p.eur
			}
		}
	}
	return all
}

func TestPaymentLedgerThroughFailover(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	f, err := newFleet(t.Context(), fleetOptions{binary: build(t), dir: t.TempDir(), nodes: 3, shards: 8})
	t.Cleanup(func() { must(f.close()) })
	must(err)
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	must(f.start(ctx, f.nodes...))
	_, err = f.healthy(ctx, testkit.Timeout)
	must(err)
	applyApp(t, f, ledgerApp)
	service, rates := appv1.NewAppServiceClient(f.nodes[0].conn), &appv1.EditListRequest{App: "ledger", List: "rates"}
	for currency, rate := range ledgerRates {
		rates.Add = append(rates.Add, &appv1.ListRow{Key: currency, Json: fmt.Sprintf(`{"eur":%v}`, rate)})
	}
	testkit.SucceedsSoon(t, func() error {
		_, err := service.EditList(ctx, rates)
		if err == nil {
			_, err = appv1.NewSourceServiceClient(f.nodes[0].conn).SetSourceSecrets(ctx,
				&appv1.SetSourceSecretsRequest{App: "ledger", Source: "provider", Secrets: []string{ledgerSecret}})
		}
		return err
	})

	payments, webhooks := newLedger(rand.New(rand.NewPCG(92, 1)), 400)
	var providers errgroup.Group
	var killed atomic.Bool
	providers.SetLimit(8)
	for i, body := range webhooks {
		providers.Go(func() error { return deliver(ctx, f, i, body) })
		if i > len(webhooks)/3 && !killed.Swap(true) {
			must(f.nodes[1].kill()) // each node leads some shards
		}
	}
	must(providers.Wait())

	seen := map[string]float64{}
	for _, p := range payments {
		testkit.SucceedsSoon(t, func() error {
			res, err := service.ExplainDecision(ctx, &appv1.ExplainDecisionRequest{App: "ledger", Id: p.id})
			for i, name := range res.GetDecision().GetFeatures() {
				if name == "device.frauds" {
					seen[p.id] = float64(res.Decision.Row.Values[i].GetIntValue())
				}
			}
			return err
		})
	}
	const now = ledgerStart + (ledgerHours+1)*3600
	for grain, want := range bruteForce(payments, seen, now) {
		entity, key, _ := strings.Cut(grain, "/")
		testkit.SucceedsSoon(t, func() error { // the entities follow the acknowledgements
			res, err := service.GetFeatures(ctx, &appv1.GetFeaturesRequest{App: "ledger", Entity: entity, Keys: []string{key},
				At: timestamppb.New(time.Unix(now, 0))})
			for i, name := range res.GetFeatures() {
				value := res.Rows[0].Values[i]
				if got := value.GetDoubleValue() + float64(value.GetIntValue()); math.Abs(got-want[name]) > 1e-6 {
					return fmt.Errorf("%s has %s = %v, want %v", grain, name, got, want[name])
				}
			}
			return err
		})
	}
	for _, m := range []*member{f.nodes[0], f.nodes[2]} {
		must(m.kill())
	}
	for _, m := range f.nodes {
		must(f.verify(ctx, m.process))
	}
}
