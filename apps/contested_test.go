package apps_test

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/granary-dev/granary/grains/app"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

const oncePerShop = `
app: a
edition: 2
events: {pay: {fields: {card: string, shop: string, town: string, cents: int}}}
entities:
  card: {key: card, features: {n: {count: pay}}}
  shop: {key: shop, features: {total: {sum: pay.cents, over: 1d}, told: {count: pay, over: 1d, %s}}}
  town: {key: town, features: {told: {count: pay, %[1]s}}}
decide:
  pay:
    rules:
      - {name: stolen, when: "card.startsWith('x')", then: decline}
      - {name: once, when: "%s", then: review}
`

// burst sends requests of a size at once.
func (r *rig) burst(events []string, size int) (decisions []*appv1.Decision) {
	var mu sync.Mutex
	var wg sync.WaitGroup
	for request := range slices.Chunk(events, size) {
		wg.Go(func() {
			res := r.sendAs("pay", false, request...)
			mu.Lock()
			defer mu.Unlock()
			decisions = append(decisions, res.Decisions...)
		})
	}
	wg.Wait()
	r.must(r.Barrier.AwaitAll(r.t.Context()))
	return decisions
}

// countExact returns how many decisions have an outcome. None of those may be marked.
func (r *rig) countExact(decisions []*appv1.Decision, outcome string) (n int) {
	for _, d := range decisions {
		if d.Outcome != outcome {
			continue
		}
		n++
		if len(d.Row.Incomplete)+len(d.Unavailable) > 0 {
			r.t.Errorf("a decision is marked: %v", d)
		}
	}
	return n
}

func TestRuleFiresOncePerShopInABurst(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		selects, when string
		cards, stolen int
	}{
		"rule":           {"rule: once", "shop.told == 0 && shop.total + cents >= 1000", 40, 0},
		"equal events":   {"rule: once", "shop.told == 0 && shop.total + cents >= 1000", 2, 0},
		"one candidate":  {"rule: once", "shop.told == 0 && shop.total == 900", 40, 0},
		"two entities":   {"rule: once", "shop.told == 0 && town.told == 0", 40, 0},
		"owner's state":  {"outcome: review", "shop.told == 0 && card.n == 2", 10, 5},
		"after declines": {"outcome: [approve, review]", "shop.told == 0", 40, 30},
		"third":          {"outcome: [approve, review]", "shop.told == 2", 40, 20},
	} {
		runInBubble(t, name, func(t *testing.T) {
			r := newLabelRig(t, 4, fmt.Sprintf(oncePerShop, c.selects, c.when))
			r.sleeps = true
			time.Sleep(app.Fence)
			for _, size := range []int{1, 7, 40} {
				var events []string
				for i := range 40 {
					card := fmt.Sprint(size, "-", i%c.cards)
					if i%c.cards < c.stolen {
						card = "x" + card
					}
					events = append(events, fmt.Sprintf(`{"card":%q,"shop":"%d","town":"%[2]d","cents":100}`, card, size))
				}
				if n := r.countExact(r.burst(events, size), "review"); n != 1 {
					t.Errorf("in requests of %d, the rule fires %d times", size, n)
				}
				r.want("total", 4000, fmt.Sprint(size))
			}
		})
	}
}

func TestPostponedEventKeepsItsOwnersOrder(t *testing.T) {
	t.Parallel()
	for _, pipelined := range []bool{false, true} {
		runInBubble(t, fmt.Sprint("pipelined ", pipelined), func(t *testing.T) {
			r := newLabelRig(t, 4, fmt.Sprintf(oncePerShop, "rule: once", "shop.told == 0"))
			r.sleeps = true
			time.Sleep(app.Fence)
			request, err := r.Ingest.Prepare(t.Context(), &appv1.SendEventsRequest{App: "a", Event: "pay", Events: []string{
				`{"card":"c","shop":"s","cents":1}`, `{"card":"c","shop":"s","cents":2}`, `{"card":"c","shop":"other"}`}})
			r.must(err)
			if pipelined {
				request.Pipeline()
			}
			request.Start(t.Context(), r.Ingest.Grains.Router, false)
			res, err := request.Wait(t.Context())
			r.must(err)
			for i, d := range res.Decisions {
				earlier := d.Row.Values[slices.Index(d.Features, "card.n")].GetIntValue()
				if marked := len(d.Row.Incomplete) > 0; earlier != int64(i) || marked != (pipelined && i == 1) {
					t.Errorf("decision %d is %v", i, d)
				}
			}
		})
	}
}

const limitWithAhead = `
app: a
edition: 2
events: {pay: {id: id, time: at, fields: {id: string, at: time, card: string, shop: string, cents: int}}}
entities:
  card: {key: card, features: {n: {count: pay}}}
  shop:
    key: shop
    features:
      spent: {sum: pay.cents, over: 2d, ahead: 2d, outcome: approve}
      tries: {count: pay, over: 1h}
      previous: {last: pay.id, ahead: 0s}
decide: {pay: {entity: %s, rules: [{name: limit, when: shop.spent + cents > 1000, then: decline}]}}
`

func TestLimitWithAheadHoldsForLatePayments(t *testing.T) {
	t.Parallel()
	for _, owner := range []string{"card", "shop"} {
		runInBubble(t, owner, func(t *testing.T) {
			r := newLabelRig(t, 4, fmt.Sprintf(limitWithAhead, owner))
			r.sleeps = true
			time.Sleep(app.Fence)
			for _, late := range []time.Duration{0, 30 * time.Hour, 240 * time.Hour} {
				for _, size := range []int{1, 4, 20} {
					pay := func(id any, age time.Duration, cents int) string {
						return fmt.Sprintf(`{"id":"%v%d-%v","shop":"%[1]v%[2]d","card":"%[3]v","at":%d,"cents":%d}`,
							late, size, id, r.Registry.Now().Add(-age).Unix(), cents)
					}
					r.sendAs("pay", true, pay("first", late, 500))
					r.sendAs("pay", true, pay("newest", 0, 0))
					var events []string
					for i := range 20 {
						events = append(events, pay(i, late+time.Duration(1+i)*2*time.Hour, 100))
					}
					if n := r.countExact(r.burst(events, size), "approve"); n != 5 {
						t.Errorf("%v late in requests of %d: %d payments are approved, want 5", late, size, n)
					}
				}
			}
		})
	}
}
