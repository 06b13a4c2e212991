package apps_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/plan"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// tillFile is an app whose payments belong to cards. The other fields are added to its parts.
type tillFile struct{ top, card, shop, entities, rules string }

func (f tillFile) String() string {
	return fmt.Sprintf(`
app: a
edition: 2
events:
  pay: {id: id, time: at, fields: {id: string, at: time, card: string, shop: string, cents: int}}
  void: {time: at, fields: {pay: string, at: time}}
labels: {failed: {of: pay, by: void.pay}}
%s
entities:
  card: {key: card, features: {n: {count: pay}, %s}}
  shop: {key: shop, features: {n: {count: pay}, %s}}
  %s
decide: {pay: {rules: [%s]}}`, f.top, f.card, f.shop, f.entities, f.rules)
}

const (
	tillRates  = "lists: {rates: {type: string, columns: {eur: int}}}\n"
	tillAtRate = tillRates + "derive: {v: 'cents * lists.rates[shop].eur'}"
)

// till sends payments at the shop s. Its waits take time, so that owners learn of changes as late as they would.
type till struct{ *rig }

func newTill(t *testing.T, f tillFile) till {
	r := newRig(t, 2, f.String())
	r.sleeps = true
	return till{r}
}

func (r till) payment(id any, card string, age time.Duration, cents int) string {
	return fmt.Sprintf(`{"id":"%v","at":%d,"card":%q,"shop":"s","cents":%d}`, id, r.Now().Add(-age).Unix(), card, cents)
}

func (r till) pay(id any, card string, age time.Duration, cents int) *appv1.Decision {
	return r.sendAs("pay", true, r.payment(id, card, age, cents)).Decisions[0]
}

func (r till) setRate(eur int) {
	_, err := r.Lists.Edit(r.t.Context(), &appv1.EditListRequest{App: "a", List: "rates",
		Add: []*appv1.ListRow{{Key: "s", Json: fmt.Sprintf(`{"eur":%d}`, eur)}}})
	r.must(err)
}

func seenBy(d *appv1.Decision, feature string) any {
	return plan.FromProto(d.Row.Values[slices.Index(d.Features, feature)])
}

func TestBackfillWaitsForTheRowsOfANewList(t *testing.T) {
	t.Parallel()
	load := func(r till) { r.setRate(3) }
	for name, c := range map[string]struct {
		before string
		load   func(till)
		want   int64
	}{
		"loaded":     {"", load, 60},
		"new column": {"lists: {rates: {type: string}}", load, 60},
		"left empty": {"", func(r till) {
			_, err := r.Lists.Replace(r.t.Context(), &appv1.ReplaceListRequest{App: "a", List: "rates"})
			r.must(err)
		}, 20},
	} {
		runInBubble(t, name, func(t *testing.T) {
			r := newTill(t, tillFile{top: c.before})
			r.pay(1, "c", 0, 10)
			r.apply(tillFile{top: tillRates + "derive: {v: 'shop in lists.rates ? cents * lists.rates[shop].eur : cents'}",
				card: "spent: {sum: pay.v}"}.String())
			for _, p := range r.parts() {
				r.must(r.run(p, nil))
			}
			time.Sleep(app.Fence)
			status := &appv1.Backfill{}
			r.Lists.DescribeAwaited(t.Context(), r.app(), status)
			d := r.pay(2, "c", 0, 10)
			if d.Version != 1 || status.Blocked != "version 2 waits for the rows of rates" {
				t.Fatalf("version %d decides before the list is loaded: %v", d.Version, status)
			}
			c.load(r)
			r.fill(nil)
			time.Sleep(app.Fence)
			got := seenBy(r.pay(3, "c", 0, 10), "card.spent")
			if got != c.want {
				t.Errorf("card.spent is %v, want %d", got, c.want)
			}
		})
	}
}

// Payments of 10 go on throughout the backfill, and the last round never runs.
func TestNewLimitCountsEveryPaymentAtItsActivation(t *testing.T) {
	t.Parallel()
	for _, entity := range []string{"card", "shop"} {
		t.Run(entity, func(t *testing.T) { testNewLimitOf(t, entity) })
	}
}

func testNewLimitOf(t *testing.T, entity string) {
	t.Parallel()
	const total = "total: {sum: pay.cents}, "
	earlier := func(n int64) int64 { return 10 * n }
	for name, c := range map[string]struct {
		file tillFile
		// value returns v for the payment that follows n others.
		value func(n int64) int64
	}{
		"new list":        {tillFile{top: tillAtRate}, func(int64) int64 { return 30 }},
		"owner's feature": {tillFile{top: "derive: {v: card.total}", card: total}, earlier},
		"shared feature":  {tillFile{top: "derive: {v: shop.total}", shop: total}, earlier},
		"new entity": {tillFile{top: "derive: {v: pair.total}",
			entities: "pair: {key: [card, shop], features: {" + total + "}}"}, earlier},
		"chain": {tillFile{top: "derive: {v: card.sums}", card: "sums: {sum: pay.shop.total}, ", shop: total},
			func(n int64) int64 { return 5 * n * (n - 1) }},
	} {
		runInBubble(t, name, func(t *testing.T) {
			r := newTill(t, tillFile{})
			r.pay(0, "c", 0, 10)
			const spent = "spent: {sum: pay.v, over: 1d, outcome: approve}"
			c.file.rules = "{name: limit, when: " + entity + ".spent + v > 100, then: decline}"
			if entity == "card" {
				c.file.card += spent
				r.apply(c.file.String())
			} else { // outside the owner, only a rollback can bring back a limit on the values of features
				c.file.shop += spent
				r.applyEdited(c.file.String(), func(f *registry.File) { f.Restores = 1 })
			}
			if c.file.top == tillAtRate {
				r.setRate(3)
			}
			parts := r.parts()
			filled := make(chan error, len(parts))
			for _, p := range parts {
				go func() { filled <- r.run(p, nil) }()
			}
			var want int64
			var d *appv1.Decision
			for n := int64(1); d.GetVersion() != 2; n++ {
				if n > 1000 {
					t.Fatal("the version stays pending")
				}
				want += c.value(n - 1)
				time.Sleep(70 * time.Millisecond)
				d = r.pay(n, "c", 0, 10)
			}
			if got := seenBy(d, entity+".spent"); got != want || d.Rule != "limit" {
				t.Errorf("the first decision is %s with %v spent, want %d", d.Outcome, got, want)
			}
			for range parts {
				r.must(<-filled)
			}
		})
	}
}
