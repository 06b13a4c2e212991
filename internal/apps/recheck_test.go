package apps_test

import (
	"testing"
	"time"

	"github.com/granary-dev/granary/internal/testkit"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// A new type of event has no backfill, so only its recheck can add an event that the owner's copy did not know.
func TestRecheckAfterClockJump(t *testing.T) {
	r := newRig(t, 1, cardsOnly)
	r.send(sale(1, 1)) // the shard now has a copy of the first version
	r.apply(`
app: a
events: {sale: {fields: {card: string, shop: string}}, refund: {fields: {card: string}}}
entities:
  card: {key: card, features: {n: {count: sale}, refunds: {count: refund}}}
`)
	_, err := r.Send(t.Context(), &appv1.SendEventsRequest{App: "a", Event: "refund", Events: []string{`{"card":"1"}`}})
	r.must(err)
	r.ahead.Add(int64(time.Minute)) // the recheck is due while that copy is still fresh
	testkit.Eventually(t, "the refund to count", func() bool {
		res, err := r.Features(t.Context(),
			&appv1.GetFeaturesRequest{App: "a", Entity: "card", Keys: []string{"1"}, Features: []string{"refunds"}})
		r.must(err)
		return res.Rows[0].Values[0].GetIntValue() == 1
	})
}
