package integration

import (
	"fmt"
	"testing"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/persistence/retention"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit/sample"
	"github.com/granary-dev/granary/test/testkit/simtime"
)

// Sealing takes no snapshot after the last updates of a large entity, but their expiry needs one.
func TestPinnedUpdatesExpire(t *testing.T) {
	t.Parallel()
	simtime.Run(t, "max age", func(t *testing.T) {
		expirePinnedUpdates(t, &retention.Policy{Kind: app.EntityKind, MaxAge: durationpb.New(oneDay)}, 0)
	})
	simtime.Run(t, "latest", func(t *testing.T) {
		expirePinnedUpdates(t, &retention.Policy{Kind: app.EntityKind, LatestPerKey: true}, 1)
	})
}

func expirePinnedUpdates(t *testing.T, policy *retention.Policy, kept int) {
	c := newCluster(t, 1, nil)
	c.ApplySource("pay", `
app: pay
events: {payment: {fields: {id: string, card: string, shop: string}, id: id}}
entities:
  card: {key: card, features: {all: {count: payment}}}
  shop: {key: shop, features: {all: {count: payment}, ids: {distinct: payment.id, over: 30d}}}`)
	var payments []string
	for id := range 500 {
		payments = append(payments, sample.Payment(id, "ada", "s"))
	}
	c.SendPayments("pay", payments...)
	c.compact()
	c.SendPayments("pay", sample.Payment("a", "ada", "s"), sample.Payment("b", "ada", "s"))
	c.compact()
	c.stopAndVerify()
	c.start(0)

	c.SetPolicy(policy)
	c.compact()
	if policy.MaxAge != nil {
		c.pass(3 * oneDay)
		c.compact()
	}
	history, err := granaryv1.NewGrainServiceClient(c.Conn).History(t.Context(),
		&granaryv1.HistoryRequest{Grain: app.EntityGrain("pay/shop/s")})
	c.Must(err)
	c.Expect(fmt.Sprint(len(history.Records), c.count("pay", "shop", "s")), fmt.Sprint(kept, 502))
	c.stopAndVerify()
}
