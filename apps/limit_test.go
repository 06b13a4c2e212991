package apps_test

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/granary-dev/granary/grains/app"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

const sharedLimit = `
app: a
edition: 2
events: {pay: {id: id, fields: {id: string, card: string, shop: string, cents: int, unit: string}}}
lists: {rates: {type: string, columns: {eur: double}}}
derive: {eur: "cents * lists.rates[unit].eur"}
entities:
  card: {key: card, features: {n: {count: pay}}}
  shop: {key: shop, features: {spent: {sum: pay.%s, over: 1d, outcome: approve}}}
decide: {pay: {rules: [{name: limit, when: shop.spent + %[1]s > 1000, then: decline}]}}
`

func TestSharedLimitHoldsInABurst(t *testing.T) {
	t.Parallel()
	for value, fitting := range map[string]int32{"cents": 10, "eur": 5} {
		runInBubble(t, value, func(t *testing.T) {
			r := newLabelRig(t, 4, fmt.Sprintf(sharedLimit, value))
			r.sleeps = true
			_, err := r.Lists.Replace(t.Context(), &appv1.ReplaceListRequest{App: "a", List: "rates",
				Rows: []*appv1.ListRow{{Key: "gbp", Json: `{"eur":2}`}}})
			r.must(err)
			time.Sleep(app.Fence)
			approves := func(id any, cents int) bool {
				text := fmt.Sprintf(`{"id":"%v","card":"%[1]v","shop":"x","cents":%d,"unit":"gbp"}`, id, cents)
				return r.sendAs("pay", id == "large", text).Decisions[0].Outcome == "approve"
			}
			if approves("large", 5000) { // its hold must end with the decision
				t.Fatal("a payment above the limit is approved")
			}
			var approved atomic.Int32
			var wg sync.WaitGroup
			for card := range 40 {
				wg.Go(func() {
					if approves(card, 100) {
						approved.Add(1)
					}
				})
			}
			wg.Wait()
			r.must(r.Barrier.AwaitAll(t.Context()))
			r.want("spent", 1000, "x")
			if approved.Load() != fitting {
				t.Errorf("%d payments are approved, want %d", approved.Load(), fitting)
			}
		})
	}
}

func TestDeclinedPaymentsUseNoneOfASharedLimit(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 4, fmt.Sprintf(sharedLimit, "cents"))
		r.sleeps = true
		time.Sleep(app.Fence)
		for _, size := range []int{1, 7, 40} {
			var events []string
			for i := range 40 {
				cents := []int{5000, 100}[i%2]
				events = append(events, fmt.Sprintf(`{"id":"%d-%d","card":"%[2]d","shop":"%[1]d","cents":%[3]d}`, size, i, cents))
			}
			if n := r.countExact(r.burst(events, size), "approve"); n != 10 {
				t.Errorf("in requests of %d, %d payments are approved, want 10", size, n)
			}
		}
	})
}
