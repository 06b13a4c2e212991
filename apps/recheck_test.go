package apps_test

import (
	"testing"
	"time"

	"github.com/granary-dev/granary/grains/app"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
	"github.com/granary-dev/granary/test/testkit"
)

// A new type of event has no backfill, so only its recheck can add an event that the owner's copy did not know.
func TestRecheckAfterClockJump(t *testing.T) {
	inBubble(t, func(t *testing.T) {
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
			res, err := r.Reads.Features(t.Context(),
				&appv1.GetFeaturesRequest{App: "a", Entity: "card", Keys: []string{"1"}, Features: []string{"refunds"}})
			r.must(err)
			return res.Rows[0].Values[0].GetIntValue() == 1
		})
	})
}

func TestBackfillFindsTheDecisionOfAnOldRecheck(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 1, cardsOnly)
		const owner = "a/card/ada"
		event, arrived := &pb.Event{Type: "sale", Json: sale("ada", "x")}, r.Now().UnixMicro()
		declined := &pb.Judgment{Decision: &appv1.Decision{Outcome: "decline"}}
		r.must(r.Grains.Ask(t.Context(), app.CaseGrain("a/sale/1"),
			&pb.Open{Event: event, Owner: owner, Arrived: arrived, Judgment: declined}, nil))
		// An event of an unknown type makes the owner expect a recheck.
		r.must(r.Grains.Ask(t.Context(), app.EntityGrain(owner), &pb.Event{Type: "other", Json: "{}"}, &pb.Stored{}))
		r.must(r.Grains.Ask(t.Context(), app.EntityGrain(owner), &pb.Recheck{Event: event, Arrived: arrived, Id: "1"}, nil))
		r.apply(cardsOnly +
			"  shop: {key: shop, features: {n: {count: sale, outcome: decline}}}\ndecide: {sale: {rules: []}}")
		r.fill(nil)
		r.want("n", 1, "x")
	})
}
