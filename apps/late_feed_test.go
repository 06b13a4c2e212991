package apps_test

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/messaging/ordered"
)

const dailyLimit = `
app: a
events: {pay: {fields: {at: time, card: string, cents: int}, time: at}}
entities: {card: {key: card, features: {spent: {sum: pay.cents, over: 1d, %s outcome: approve}}}}
decide: {pay: {rules: [{name: limit, when: card.spent + cents > 1000, then: decline}]}}
`

// latePayment has its times as ages.
type latePayment struct {
	card, cents int
	made, sent  time.Duration
}

// latePayments returns ten days of 50 cards, in order of arrival. A card spends half of its limit on an average day,
// and a tenth of the payments are up to 12 hours late.
func latePayments() (all []latePayment) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 2500 {
		p := latePayment{card: random.IntN(50), cents: 1 + random.IntN(200)}
		p.sent = time.Duration(random.IntN(10*86400)) * time.Second
		p.made = p.sent
		if random.IntN(10) == 0 {
			p.made += time.Duration(random.IntN(12*3600)) * time.Second
		}
		all = append(all, p)
	}
	slices.SortFunc(all, func(a, b latePayment) int { return cmp.Compare(b.sent, a.sent) })
	return all
}

// fits reports whether every day that contains a payment stays within the limit.
func (p latePayment) fits(approved []latePayment) bool {
	all := append(slices.Clip(approved), p)
	return !slices.ContainsFunc(all, func(last latePayment) bool {
		inDay := func(other latePayment) bool { return other.made >= last.made && other.made < last.made+24*time.Hour }
		sum := 0
		for _, other := range all {
			if inDay(other) {
				sum += other.cents
			}
		}
		return inDay(p) && sum > 1000
	})
}

// With -v, it prints the figures of docs/design/evaluation.md.
func TestLimitHoldsOnALateFeed(t *testing.T) {
	t.Parallel()
	for name, ahead := range map[string]string{"default": "", "five minutes": "ahead: 5m,"} {
		runInBubble(t, name, func(t *testing.T) {
			r, payments, commits := newRig(t, 2, fmt.Sprintf(dailyLimit, ahead)), latePayments(), 0
			count := func() error {
				commits++
				return nil
			}
			r.Ingest.Paced = func(string) routing.Router { return hookRouter{r.Grains.Router, count} }
			var run []ordered.Event
			for i, p := range payments {
				run = append(run, ordered.Event{Type: "pay", FallbackID: fmt.Sprint(i), Time: r.Now().Add(-p.sent).UnixMicro(),
					JSON: fmt.Sprintf(`{"at":%d,"card":"%d","cents":%d}`, r.Now().Add(-p.made).Unix(), p.card, p.cents)})
			}
			approved, counts := map[int][]latePayment{}, map[string]int{}
			for i, d := range r.feed("a", run...) {
				p := payments[i]
				counts[fmt.Sprintf("%s, fits: %t, late: %t", d.Outcome, p.fits(approved[p.card]), p.made != p.sent)]++
				if d.Outcome == "approve" {
					approved[p.card] = append(approved[p.card], p)
				}
			}
			t.Log(commits, "commits;", counts)
			excess := counts["approve, fits: false, late: true"] + counts["approve, fits: false, late: false"]
			if (excess == 0) != (ahead == "") || counts["decline, fits: true, late: false"] > 0 {
				t.Errorf("got %v", counts)
			}
		})
	}
}
