package review_test

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/granary-dev/granary/grains/app/plan"
	pb "github.com/granary-dev/granary/proto/granary/review/v1"
	"github.com/granary-dev/granary/test/testkit"
)

const priced = `
app: pay
events:
  payment: {fields: {id: string, at: time, card: string, sum: double, cents: int, currency: string}, id: id, time: at}
entities:
  card: {key: card, features: {tries: {count: payment}}}
derive: {twice: cents * 2}
decide:
  payment:
    otherwise: review
    rules:
      - {name: large, when: cents > 50, points: 7}
      - {name: odd, when: cents % 2 == 1, points: -2}
`

func TestCaseWithFreeTextAsItsCurrencyHasNoAmount(t *testing.T) {
	d := start(t)
	d.Apply(priced)
	d.Send("payment", fmt.Sprintf(`{"id":"a","at":1000000000,"card":"ada","cents":60,"currency":"%033d"}`, 0))
	if c := d.await("a:open")[0]; c.Amount != nil || c.Currency != "" {
		t.Errorf("the case is %v", c)
	}
}

func TestAmountsOfProvidersAreInISOUnits(t *testing.T) {
	const file = `
app: pay
events:
  payment: {fields: {id: string, card: string, currency: string, cents: {type: int, from: PATH}}, id: id}
entities: {card: {key: card, features: {spent: {sum: payment.cents}}}}
decide: {payment: {rules: [{name: all, when: cents > 0, then: review}]}}
`
	for _, c := range []struct{ verify, path, want string }{
		{"adyen", "NotificationRequestItem.amount.value",
			"[UGX 700 JPY 700 IDR 70000 CVE 70000 MGA 700 ISK 7 CLP 7 KWD 700]"},
		{"stripe", "data.object.amount", "[MGA 70000 JPY 700 CLP 700 UGX 7 ISK 7 IDR 700 CVE 700 KWD 700]"},
		{"stripe", "data.object.metadata.cents", "[UGX 700 JPY 700 ISK 700 CLP 700 MGA 700 IDR 700 CVE 700 KWD 700]"},
	} {
		t.Run(c.path, func(t *testing.T) {
			d := start(t)
			source := strings.Replace(file, "PATH", c.path, 1)
			d.Apply(source)
			amount := `"` + strings.ReplaceAll(c.path, ".", `":{"`) + `":700` + strings.Repeat("}", strings.Count(c.path, "."))
			for _, code := range strings.Fields("clp cve idr isk jpy kwd mga ugx") {
				d.Send("payment", fmt.Sprintf(`{"id":%q,"card":"ada","currency":%[1]q,%s}`, code, amount))
			}
			largestFirst := &pb.ListCasesRequest{Order: pb.Order_ORDER_AMOUNT} // and then the newest
			testkit.Eventually(t, "8 cases", func() bool { return len(d.list(largestFirst)) == 8 })
			d.Apply(source + "sources: {hook: {verify: " + c.verify + ", events: {paid: payment}}}")
			var got []any
			cases := d.list(largestFirst)
			for _, c := range cases {
				got = append(got, c.Currency, c.GetAmount())
			}
			if fmt.Sprint(got) != c.want {
				t.Errorf("got %v, want %s", got, c.want)
			}
			d.AwaitFeatures("card", "ada", map[string]any{"spent": 5600})
		})
	}
}

func TestTimelineOfAProviderIsInISOUnits(t *testing.T) {
	d := start(t)
	d.Apply(`
app: pay
sources: {hook: {verify: adyen, events: {AUTHORISATION: payment, REFUND: refund}}}
events:
  payment:
    fields: {id: string, card: string, currency: string, cents: {type: int, from: NotificationRequestItem.amount.value}}
    id: id
  refund:
    fields: {id: string, payment: string, cents: {type: int, from: NotificationRequestItem.amount.value}}
    id: id
labels: {refunded: {of: payment, by: refund.payment, amount: refund.cents}}
entities: {card: {key: card, features: {spent: {sum: payment.cents}}}}
decide: {payment: {rules: [{name: queued, when: currency != 'CLP', then: review}]}}
`)
	const amount = `"NotificationRequestItem":{"amount":{"value":%d}}}`
	for code, want := range map[string]string{"ISK": "313 100", "CLP": "313 100", "IDR": "3130000 1000000",
		"EUR": "31300 10000"} {
		d.Send("payment", fmt.Sprintf(`{"id":%q,"card":"ada","currency":%[1]q,`, code)+fmt.Sprintf(amount, 31300))
		d.Send("refund", fmt.Sprintf(`{"id":%q,"payment":%[1]q,`, code)+fmt.Sprintf(amount, 10000))
		testkit.Eventually(t, "the refund", func() bool { return len(d.getDecision(code).Timeline) == 1 })
		res := d.getDecision(code)
		if got := fmt.Sprintf("%.0f %.0f", res.Case.GetAmount(), res.Timeline[0].GetAmount()); got != want {
			t.Errorf("%s: the payment and its refund are %s, want %s", code, got, want)
		}
	}
}

func TestColumnsFollowTheActiveVersion(t *testing.T) {
	d := start(t)
	d.Apply(priced)
	d.Send("payment", `{"id":"b","at":1000000000,"card":"ada","currency":"money"}`)
	d.Send("payment", `{"id":"a","at":1000000001,"card":"ada","sum":2.5,"cents":60,"currency":"eur"}`)
	expect := func(want ...string) {
		t.Helper()
		for i, listed := range d.await("a:open b:open") {
			for _, c := range []*pb.Case{listed, d.get(listed).Case} {
				got := fmt.Sprintf("%s %t %v %q %d", c.AmountField, c.Amount != nil, c.GetAmount(), c.Currency, c.GetPoints())
				for _, shown := range c.Shown {
					got += fmt.Sprintf(" %s=%v", shown.Name, plan.FromProto(shown.Value))
				}
				if got != want[i] {
					t.Errorf("got %s, want %s", got, want[i])
				}
			}
		}
	}
	expect(`cents true 60 "EUR" 7`, `cents false 0 "MONEY" 0`)
	d.Apply(strings.Replace(priced, "{twice:", "{later: cents + 1, twice:", 1) +
		"    amount: sum\n    show: [card, card.tries, twice, later]")
	expect(`sum true 2.5 "EUR" 7 card=ada card.tries=1 twice=120 later=<nil>`,
		`sum false 0 "MONEY" 0 card=ada card.tries=0 twice=<nil> later=<nil>`)
}

func TestOrdersAndTotalsCoverTheWholeQueue(t *testing.T) {
	d, random := start(t), rand.New(rand.NewPCG(3, 9))
	d.Apply(priced)
	const n = 300 // more than one batch of reads
	var events []string
	for i := range n {
		cents := fmt.Sprint(random.IntN(120) - 20)
		if i%10 == 0 {
			cents = "null"
		}
		events = append(events, fmt.Sprintf(`{"id":"%d","at":%d,"card":"%d","cents":%s,"currency":%q}`, i,
			1_000_000_000+random.IntN(100), i, cents, []string{"EUR", "USD"}[i%2]))
	}
	d.Send("payment", events...)
	var all []*pb.Case
	testkit.Eventually(t, "every case", func() bool { all = d.list(&pb.ListCasesRequest{}); return len(all) == n })
	d.mark(all[0], genuine)
	all = all[1:]

	for order, value := range map[pb.Order]func(*pb.Case) (float64, bool){
		pb.Order_ORDER_UNSPECIFIED: func(c *pb.Case) (float64, bool) { return float64(c.Time.Seconds), true },
		pb.Order_ORDER_AMOUNT:      func(c *pb.Case) (float64, bool) { return c.GetAmount(), c.Amount != nil },
		pb.Order_ORDER_POINTS:      func(c *pb.Case) (float64, bool) { return float64(c.GetPoints()), true },
	} {
		for _, sign := range []float64{1, -1} {
			rank := func(c *pb.Case) float64 {
				if v, ok := value(c); ok {
					return sign * v
				}
				return 1e18
			}
			want := slices.SortedStableFunc(slices.Values(all), func(a, b *pb.Case) int { return cmp.Compare(rank(a), rank(b)) })
			got := d.list(&pb.ListCasesRequest{State: open, Order: order, Ascending: sign > 0, Totals: true, PageSize: 70})
			if !slices.EqualFunc(got, want, func(a, b *pb.Case) bool { return a.Name == b.Name }) {
				t.Errorf("%v times %v lists %d cases, want %d, or their order differs", order, sign, len(got), len(want))
			}
		}
	}

	res, err := d.ListCases(t.Context(), &pb.ListCasesRequest{State: open, Totals: true, PageSize: 1})
	d.must(res, err)
	if len(res.Totals) != 2 {
		t.Fatalf("the totals are %v", res.Totals)
	}
	for _, total := range res.Totals {
		var cases, without uint32
		var amount float64
		var points int64
		for _, c := range all {
			if c.Currency != total.Currency {
				continue
			} else if c.Amount == nil {
				without++
			}
			cases, amount, points = cases+1, amount+c.GetAmount(), points+int64(c.GetPoints())
		}
		if total.Cases != cases || total.WithoutAmount != without || *total.Amount != amount || *total.Points != points {
			t.Errorf("got %v, want %d cases, %d without an amount, %v and %d points", total, cases, without, amount, points)
		}
	}
	_, err = d.ListCases(t.Context(), &pb.ListCasesRequest{State: open, Ascending: true, PageToken: res.NextPageToken})
	if !strings.Contains(fmt.Sprint(err), "does not match") {
		t.Errorf("the token of another order gets %v", err)
	}
}
