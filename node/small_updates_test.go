package node

import (
	"fmt"
	"testing"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/persistence/retention"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// Sealing takes no snapshot after the last updates of a large entity, but their expiry needs one.
func TestPinnedUpdatesExpire(t *testing.T) {
	t.Parallel()
	t.Run("max age", func(t *testing.T) {
		expirePinnedUpdates(t, &retention.Policy{Kind: app.EntityKind, MaxAge: durationpb.New(oneDay)}, 0)
	})
	t.Run("latest", func(t *testing.T) {
		expirePinnedUpdates(t, &retention.Policy{Kind: app.EntityKind, LatestPerKey: true}, 1)
	})
}

func expirePinnedUpdates(t *testing.T, policy *retention.Policy, kept int) {
	c := newAppCluster(t, 1, nil)
	c.applySource("pay", `
app: pay
events: {payment: {fields: {id: string, card: string, shop: string}, id: id}}
entities:
  card: {key: card, features: {all: {count: payment}}}
  shop: {key: shop, features: {all: {count: payment}, ids: {distinct: payment.id, over: 30d}}}`)
	var payments []string
	for id := range 500 {
		payments = append(payments, appPayment(id, "ada", "s"))
	}
	c.send("pay", payments...)
	c.compact()
	c.send("pay", appPayment("a", "ada", "s"), appPayment("b", "ada", "s"))
	c.compact()
	c.stopAndVerify()
	c.start(0)
	c.dial()

	c.setPolicy(policy)
	c.compact()
	if policy.MaxAge != nil {
		c.pass(3 * oneDay)
		c.compact()
	}
	history, err := granaryv1.NewGrainServiceClient(c.conn).History(t.Context(),
		&granaryv1.HistoryRequest{Grain: app.EntityGrain("pay/shop/s")})
	c.must(err)
	c.expect(fmt.Sprint(len(history.Records), c.count("pay", "shop", "s")), fmt.Sprint(kept, 502))
	c.stopAndVerify()
}
