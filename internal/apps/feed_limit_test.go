package apps_test

import (
	"fmt"
	"testing"

	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/internal/apps/ordered"
)

func TestCurrentFeedSharesALimitWithCalls(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 2, `
app: a
edition: 2
events: {pay: {fields: {card: string, shop: string}, owner: card}}
entities:
  card: {key: card, features: {n: {count: pay}}}
  shop: {key: shop, features: {approved: {count: pay, over: 1d, ahead: 1d, outcome: approve}}}
decide: {pay: {rules: [{name: limit, when: shop.approved >= 10, then: decline}]}}
`)
		call := func() error {
			r.sendAs("pay", true, `{"card":"direct","shop":"x"}`)
			return nil
		}
		r.Ingest.Paced = func(string) routing.Router { return &hookRouter{Router: r.Grains.Router, before: call} }
		var run []ordered.Event
		for i := range 30 {
			run = append(run, ordered.Event{Type: "pay", JSON: fmt.Sprintf(`{"card":"%d","shop":"x"}`, i),
				FallbackID: fmt.Sprint(i), Time: r.Now().UnixMicro()})
		}
		_, err := r.Ingest.DeliverInOrder(t.Context(), "a", run)
		r.must(err)
		r.want("approved", 10, "x")
	})
}
