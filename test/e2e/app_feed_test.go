//go:build unix

package e2e

import (
	"fmt"
	"testing"

	messagingv1 "github.com/granary-dev/granary/proto/granary/messaging/v1"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/testapp"
)

func TestTopicFeedsAnAppThroughACrash(t *testing.T) {
	t.Parallel()
	const users, perUser = 10, 1000
	s := newShell(t)
	node := startMessaging(s)
	conn := node.dial(t)
	testapp.New(t, conn).Apply(`
app: shop
events: {order: {fields: {user: int}}}
entities: {user: {key: user, features: {orders: {count: order}}}}`)
	wantOutput(t, s.run(fmt.Sprintf(`granary topic create t
awk 'BEGIN { for (i = 0; i < %d; i++) print "{\"user\":" i %% %d "}" }' | granary topic publish t
granary subscription create s --stream t --app shop 2>&1 || true
granary subscription create s --stream t --app shop --event ordre 2>&1 || true
granary subscription create s --stream t --app shop --event order --from beginning
granary subscription ls`, users*perUser, users)), "needs both --app and --event", "UNKNOWN_EVENT", "app:shop/order")
	awaitAcked := func(least uint64) {
		testkit.Eventually(t, "acknowledgements", func() bool {
			res, _ := messagingv1.NewSubscriptionServiceClient(conn).GetSubscription(t.Context(),
				&messagingv1.GetSubscriptionRequest{Subscription: "s"})
			return res.GetStatus().GetAcked() >= least
		})
	}
	awaitAcked(1)
	must(t, node.cmd.Process.Kill())
	node.end(t)
	conn = startMessaging(s).dial(t)
	awaitAcked(users * perUser)
	c := testapp.New(t, conn)
	c.App = "shop"
	for user := range users {
		c.AwaitFeatures("user", fmt.Sprint(user), map[string]any{"orders": perUser})
	}
}
