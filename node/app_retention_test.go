package node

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
)

// storedEvents returns the number of an app's events, and whether a backfill would be told that some have expired.
func (c appCluster) storedEvents(name string) string {
	request := scan.Request{Source: scan.Events, Name: app.EntityKind, Types: []string{app.EventType},
		Keys: scan.Prefix(name + "/")}
	events, expired := 0, false
	for page, err := range scan.Serial(c.service().Grains.Caller).Pages(c.t.Context(), request) {
		c.must(err)
		events += len(page.Rows)
		expired = expired || page.ExpiredBefore != 0
	}
	return fmt.Sprint(events, expired)
}

// pullDecisions returns the ids that a subscription delivers, and how many it has missed.
func (c appCluster) pullDecisions(subscription string) string {
	client := messagingv1.NewSubscriptionServiceClient(c.conn)
	res, err := client.Pull(c.t.Context(), &messagingv1.PullRequest{Subscription: subscription})
	c.must(err)
	var ids []string
	for _, m := range res.Messages {
		decided := &appv1.Decided{}
		c.must(decided.UnmarshalVT(m.Data))
		ids = append(ids, decided.Decision.Id)
	}
	slices.Sort(ids)
	got, err := client.GetSubscription(c.t.Context(), &messagingv1.GetSubscriptionRequest{Subscription: subscription})
	c.must(err)
	return fmt.Sprint(ids, got.Status.Expired)
}

func TestAnAppsPolicyExpiresOnlyItsData(t *testing.T) {
	c := newDecidingCluster(t, nil)
	c.applySource("pay2", strings.Replace(decidingSource, "app: pay", "app: pay2", 1))
	for name, stream := range map[string]string{"own": "/pay", "other": "/pay2", "all": ""} {
		settings := &messagingv1.Subscription{Name: name, Stream: app.DecisionStream + stream}
		c.must(errorOf(messagingv1.NewSubscriptionServiceClient(c.conn).CreateSubscription(t.Context(),
			&messagingv1.CreateSubscriptionRequest{Subscription: settings})))
	}
	c.setPolicy(&retention.Policy{App: "pay", MaxAge: durationpb.New(10 * oneDay)})
	c.send("pay2", appPayment("kept", "ada", "s"))
	c.send("pay", appPayment("old", "ada", "s"))
	c.compact()
	c.pass(8 * oneDay)
	c.send("pay", appPayment("new", "ada", "s"))
	c.compact()
	c.pass(4 * oneDay)
	c.compact()

	c.expectCases("new", "pay2/payment/kept")
	c.expect(c.storedEvents("pay"), "1 true")
	c.expect(c.storedEvents("pay2"), "1 false")
	c.expect(c.pullDecisions("own"), "[new] 1")
	c.expect(c.pullDecisions("other"), "[kept] 0")
	c.expect(c.pullDecisions("all"), "[kept new] 0")
	c.expect(fmt.Sprint(len(c.decisionMessages()), c.count("pay", "card", "ada")), "2 2")

	c.setPolicy(&retention.Policy{App: "pay"})
	c.pass(20 * oneDay)
	c.compact()
	c.expectCases("new", "pay2/payment/kept")
	c.stopAndVerify()
}

func TestAnAppsPolicyWarnsOfLongerWindowsAndLabels(t *testing.T) {
	c := newAppCluster(t, 1, nil)
	c.applySource("pay", `
app: pay
events: {payment: {fields: {id: string, card: string}, id: id}}
entities: {card: {key: card, features: {month: {count: payment, over: 30d}}}}
labels: {fraud: {of: payment, otherwise: false, after: 60d}}`)
	for days, want := range map[int64][]string{7: {"card.month", "label fraud"}, 30: {"label fraud"}, 60: nil} {
		p := &retention.Policy{App: "pay", MaxAge: &durationpb.Duration{Seconds: days * 86400}}
		res, err := granaryv1.NewRetentionServiceClient(c.conn).SetPolicy(t.Context(), &granaryv1.SetPolicyRequest{Policy: p})
		c.must(err)
		if !slices.EqualFunc(res.Warnings, want, strings.Contains) {
			t.Errorf("%d days: got %q, want warnings about %q", days, res.Warnings, want)
		}
	}
}
