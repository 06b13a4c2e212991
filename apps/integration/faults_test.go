package integration

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	messagingv1 "github.com/granary-dev/granary/proto/granary/messaging/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/simnet"
)

const faultSource = `
app: pay
edition: 2
events:
  payment: {fields: {card: string, cents: {type: int, required: false}, coupon: string}}
  login: {fields: {card: {type: string, required: true}, ip: string}}
entities: {card: {key: card, features: {n: {count: login}}}}
decide: {payment: {rules: [{name: large, when: cents > 900, then: decline}]}}`

// request returns the body of a response. Without a body of its own, it is a GET.
func (c *cluster) request(by int, path, body string) string {
	method := http.MethodPost
	if body == "" {
		method = http.MethodGet
	}
	req, err := http.NewRequest(method, "http://"+c.procs[by].Addr()+path, strings.NewReader(body))
	c.Must(err)
	res, err := simnet.HTTPClient().Do(req)
	c.Must(err)
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	c.Must(err)
	return string(text)
}

// awaitFaults waits until the nodes have the same warnings about the app.
func (c *cluster) awaitFaults(want ...string) {
	c.T.Helper()
	testkit.SucceedsSoon(c.T, func() error {
		for i := range c.procs {
			warnings := slices.DeleteFunc(c.status(i).Warnings, func(w *granaryv1.Warning) bool {
				return !strings.HasPrefix(w.Subject, "pay/")
			})
			var got []string
			for _, w := range warnings {
				got = append(got, w.Condition+": "+w.Message)
			}
			if !slices.Equal(got, want) {
				return fmt.Errorf("got the warnings %q, want %q", got, want)
			}
		}
		return nil
	})
}

func TestRenamedFieldsAreSeenOnEveryNode(t *testing.T) {
	t.Parallel() // in real time, because polling the metrics would cost more than the wait
	c := newCluster(t, 3, nil)
	c.ApplySource("pay", faultSource)
	c.Retry(codes.OK, func() error {
		return errorOf(messagingv1.NewTopicServiceClient(c.Conn).CreateTopic(t.Context(),
			&messagingv1.CreateTopicRequest{Topic: &messagingv1.Topic{Name: "t"}}))
	})
	sink := &messagingv1.Subscription_Kind{Kind: &messagingv1.KindSink{App: "pay", Type: "login"}}
	c.Retry(codes.OK, func() error {
		return errorOf(messagingv1.NewSubscriptionServiceClient(c.Conn).CreateSubscription(t.Context(),
			&messagingv1.CreateSubscriptionRequest{Subscription: &messagingv1.Subscription{Name: "s", Stream: "t",
				Push: sink}}))
	})
	logins := func(n int, json string) {
		req := &messagingv1.PublishRequest{Topic: "t", BatchId: json,
			Messages: slices.Repeat([]*messagingv1.TopicMessage{{Text: json}}, n)}
		c.Retry(codes.OK, func() error {
			return errorOf(messagingv1.NewTopicServiceClient(c.Conn).Publish(t.Context(), req))
		})
	}

	// The one refused login shows when the healthy ones have been counted.
	logins(199, `{"card":"a"}`)
	logins(1, `{"ip":"b"}`)
	c.SendPayments("pay", slices.Repeat([]string{`{"card":"a","cents":1}`}, 200)...)
	testkit.Eventually(t, "the healthy events", func() bool {
		stats := c.request(2, "/apps/pay/stats", "")
		return strings.Contains(stats, `"fault":"FAULT_MISSING_FIELD","name":"coupon","count":200,"total":200,"share":1`) &&
			strings.Contains(stats, `"fault":"FAULT_REFUSED"`)
	})

	renamed := slices.Repeat([]string{`{"card":"a","amount":1}`}, 30)
	for _, req := range []*appv1.SendEventsRequest{{History: true}, {FromFile: true}} {
		req.App, req.Event, req.Events = "pay", "payment", slices.Repeat([]string{`{"cents":1}`}, 500)
		c.Retry(codes.OK, func() error { return errorOf(c.Apps().SendEvents(t.Context(), req)) })
	}
	c.SendPayments("pay", renamed[:15]...) // neither node has enough events by itself
	testkit.Eventually(t, "the second node's events", func() bool {
		res := c.request(1, "/apps/pay/events/payment", "["+strings.Join(renamed[15:], ",")+"]")
		return strings.Contains(res, `"accepted":15`)
	})
	logins(30, `{"pan":"a","ip":"b"}`)
	const share = "100.0% of the recent "
	testkit.Eventually(t, "the metrics", func() bool {
		all := c.request(0, "/metrics", "") + c.request(1, "/metrics", "") + c.request(2, "/metrics", "")
		const series = `{app="pay",event="payment",fault="failed_rule",name="large"} 1` + "\n"
		return strings.Count(all, "granary_app_fault_ratio"+series) == 1 &&
			strings.Count(all, "granary_app_fault_raised"+series) == 1
	})
	c.awaitFaults(
		"app_events_refused: app pay: "+share+"login events are refused, most recently because of field card (usually 0.5%)",
		"app_field_missing: app pay: field cents is missing in "+share+"payment events (usually 0.0%)",
		"app_rule_failing: app pay: rule large fails in "+share+"payment events (usually 0.0%)")
	c.awaitReplicated()

	c.remove("pay")
	c.awaitFaults()
}
