package integration

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/granary-dev/granary/cluster/history/scan"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/persistence/retention"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	messagingv1 "github.com/granary-dev/granary/proto/granary/messaging/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit/sample"
	"github.com/granary-dev/granary/test/testkit/simtime"
)

// storedEvents returns the number of an app's events, and whether a backfill would be told that some have expired.
func (c *cluster) storedEvents(name string) string {
	request := scan.Request{Source: scan.Events, Name: app.EntityKind, Types: []string{app.EventType},
		Keys: scan.Prefix(name + "/")}
	events, expired := 0, false
	for page, err := range scan.Serial(c.Services().Grains.Caller).Pages(c.T.Context(), request) {
		c.Must(err)
		events += len(page.Rows)
		expired = expired || page.ExpiredBefore != 0
	}
	return fmt.Sprint(events, expired)
}

// pullDecisions returns the ids that a subscription delivers, and how many it has missed.
func (c *cluster) pullDecisions(subscription string) string {
	client := messagingv1.NewSubscriptionServiceClient(c.Conn)
	res, err := client.Pull(c.T.Context(), &messagingv1.PullRequest{Subscription: subscription})
	c.Must(err)
	var ids []string
	for _, m := range res.Messages {
		decided := &appv1.Decided{}
		c.Must(decided.UnmarshalVT(m.Data))
		ids = append(ids, decided.Decision.Id)
	}
	slices.Sort(ids)
	got, err := client.GetSubscription(c.T.Context(), &messagingv1.GetSubscriptionRequest{Subscription: subscription})
	c.Must(err)
	return fmt.Sprint(ids, got.Status.Expired)
}

func TestAnAppsPolicyExpiresOnlyItsData(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newDecidingCluster(t, nil)
		c.ApplySource("pay2", strings.Replace(sample.DecidingApp, "app: pay", "app: pay2", 1))
		for name, stream := range map[string]string{"own": "/pay", "other": "/pay2", "all": ""} {
			settings := &messagingv1.Subscription{Name: name, Stream: app.DecisionStream + stream}
			c.Must(errorOf(messagingv1.NewSubscriptionServiceClient(c.Conn).CreateSubscription(t.Context(),
				&messagingv1.CreateSubscriptionRequest{Subscription: settings})))
		}
		c.SetPolicy(&retention.Policy{App: "pay", MaxAge: durationpb.New(10 * oneDay)})
		c.SendPayments("pay2", sample.Payment("kept", "ada", "s"))
		c.SendPayments("pay", sample.Payment("old", "ada", "s"))
		c.compact()
		c.pass(8 * oneDay)
		c.SendPayments("pay", sample.Payment("new", "ada", "s"))
		c.compact()
		c.pass(4 * oneDay)
		c.compact()

		c.expectCases("new", "pay2/payment/kept")
		c.Expect(c.storedEvents("pay"), "1 true")
		c.Expect(c.storedEvents("pay2"), "1 false")
		c.Expect(c.pullDecisions("own"), "[new] 1")
		c.Expect(c.pullDecisions("other"), "[kept] 0")
		c.Expect(c.pullDecisions("all"), "[kept new] 0")
		c.Expect(fmt.Sprint(len(c.decisionMessages()), c.count("pay", "card", "ada")), "2 2")

		c.SetPolicy(&retention.Policy{App: "pay"})
		c.pass(20 * oneDay)
		c.compact()
		c.expectCases("new", "pay2/payment/kept")
		c.stopAndVerify()
	})
}

func TestAnAppsPolicyWarnsOfLongerWindowsAndLabels(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		c.ApplySource("pay", `
app: pay
events: {payment: {fields: {id: string, card: string}, id: id}}
entities: {card: {key: card, features: {month: {count: payment, over: 30d}}}}
labels: {fraud: {of: payment, otherwise: false, after: 60d}}`)
		for days, want := range map[int64][]string{7: {"card.month", "label fraud"}, 30: {"label fraud"}, 60: nil} {
			p := &retention.Policy{App: "pay", MaxAge: &durationpb.Duration{Seconds: days * 86400}}
			res, err := granaryv1.NewRetentionServiceClient(c.Conn).SetPolicy(t.Context(),
				&granaryv1.SetPolicyRequest{Policy: p})
			c.Must(err)
			if !slices.EqualFunc(res.Warnings, want, strings.Contains) {
				t.Errorf("%d days: got %q, want warnings about %q", days, res.Warnings, want)
			}
		}
	})
}
