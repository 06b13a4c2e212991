// Package integration tests the metrics of decisions on whole nodes. Beside the unit tests, these tests would make Go
// compile the whole node a second time.
package integration

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/node"
	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/testapp"
	"github.com/granary-dev/granary/test/testkit/testnode"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// expect waits until the series whose names match are these, without their prefix and suffix.
func expect(t *testing.T, s *testnode.Server, pattern string, want ...string) {
	t.Helper()
	lines := regexp.MustCompile(`(?m)^granary_(` + pattern + `)_total(.*)$`)
	testkit.SucceedsSoon(t, func() error {
		res := must(http.Get("http://" + s.Addr() + "/metrics"))
		defer res.Body.Close()
		var got []string
		for _, m := range lines.FindAllStringSubmatch(string(must(io.ReadAll(res.Body))), -1) {
			got = append(got, m[1]+strings.ReplaceAll(m[2], `app="a",event="e",`, ""))
		}
		if fmt.Sprint(got) != fmt.Sprint(want) {
			return fmt.Errorf("got %v, want %v", got, want)
		}
		return nil
	})
}

func TestAppSeriesFollowTheActiveVersion(t *testing.T) {
	t.Parallel()
	const source = `
app: a
events: {e: {id: id, fields: {id: int, k: int}}}
entities: {k: {key: k, features: {n: {count: e}}}}
decide: {e: {rules: [{name: first, when: k == 1, then: review}, {name: dark, when: 'true', then: x, shadow: true}]}}`
	s := testnode.Serve(t, node.ProcessOptions{Metrics: true, Options: node.Options{Catalog: testapp.Catalog()}})
	c := testapp.New(t, s.Conn)
	c.Apply(source)
	expect(t, s, "app_decisions",
		`app_decisions{outcome="approve"} 0`, `app_decisions{outcome="decline"} 0`, `app_decisions{outcome="review"} 0`)

	must(c.SendEvents(t.Context(), &appv1.SendEventsRequest{App: "a", Event: "e", Events: []string{`{"id":9,"k":1}`},
		History: true}))
	for range 2 {
		c.Send("e", `{"id":1,"k":1}`, `{"id":2,"k":1}`, `{"id":3,"k":2}`)
	}
	expect(t, s, "app_rule_decisions", `app_rule_decisions{rule=""} 1`, `app_rule_decisions{rule="allow_list"} 0`,
		`app_rule_decisions{rule="block_list"} 0`, `app_rule_decisions{rule="first"} 2`)

	c.Apply(strings.Replace(source, "first", "second", 1))
	expect(t, s, "app_(?:rule_)?decisions",
		`app_decisions{outcome="approve"} 1`, `app_decisions{outcome="decline"} 0`, `app_decisions{outcome="review"} 2`,
		`app_rule_decisions{rule=""} 1`, `app_rule_decisions{rule="allow_list"} 0`,
		`app_rule_decisions{rule="block_list"} 0`, `app_rule_decisions{rule="second"} 0`)

	must(c.DeleteApp(t.Context(), &appv1.DeleteAppRequest{App: "a"}))
	expect(t, s, `app_\w*decisions`)
}

func TestRankedListsAreCountedOnce(t *testing.T) {
	t.Parallel()
	s := testnode.Serve(t, node.ProcessOptions{Metrics: true, Options: node.Options{Catalog: testapp.Catalog()}})
	c := testapp.New(t, s.Conn)
	c.Apply(`
app: a
events: {e: {id: id, fields: {id: int}}, sale: {fields: {k: int, price: int}}}
entities: {k: {key: k, features: {price: {last: sale.price}}}}
rank: {e: {each: k, from: request, score: {dear: k.price + 1}}}`)
	expect(t, s, "app_rankings", `app_rankings{variant="dear"} 0`)
	for _, request := range []string{`{"id":1,"items":[1]}`, `{"id":1,"items":[1]}`, `{"id":2,"items":[]}`} {
		must(c.Rank(t.Context(), &appv1.RankRequest{App: "a", Event: "e", Json: request}))
	}
	expect(t, s, `app_ranking\w+`, `app_ranking_faults{fault="degraded"} 0`, `app_ranking_faults{fault="failed"} 1`,
		`app_ranking_faults{fault="fallback"} 0`, `app_rankings{variant="dear"} 2`)
}

func TestFraudSeriesFollowThePolicy(t *testing.T) {
	t.Parallel()
	s := testnode.Serve(t, node.ProcessOptions{Metrics: true})
	ask := func(grain, id string, m proto.Message) {
		ctx, cancel := context.WithTimeout(t.Context(), testkit.Timeout)
		defer cancel()
		event := &v1.Event{Grain: grain, Id: id, Type: string(proto.MessageName(m)),
			Payload: &v1.Event_Protobuf{Protobuf: must(proto.Marshal(m))}}
		must(v1.NewEventServiceClient(s.Conn).Ask(ctx, &v1.AskRequest{Event: event}))
	}
	authorize := func(account, id string, cents int64) {
		ask("account/"+account, id, &accountv1.Authorize{TransactionId: id, Merchant: "m", AmountCents: cents})
	}
	authorize("ada", "1", 1)
	expect(t, s, "fraud_rule_decisions", `fraud_rule_decisions{rule=""} 1`, `fraud_rule_decisions{rule="allow_list"} 0`,
		`fraud_rule_decisions{rule="block_list"} 0`, `fraud_rule_decisions{rule="card-testing"} 0`,
		`fraud_rule_decisions{rule="compromised-card"} 0`, `fraud_rule_decisions{rule="compromised-merchant"} 0`,
		`fraud_rule_decisions{rule="extreme-amount"} 0`)

	ask("granary.policy/fraud", "p", &fraudv1.Policy{BlockedAccounts: []string{"eve"}, AllowedAccounts: []string{"bob"},
		Rules: []*fraudv1.Rule{{Name: `"large"`, When: "amount_cents > 9", Outcome: accountv1.Outcome_OUTCOME_REVIEW}}})
	for range 2 {
		authorize("ada", "2", 10)
		authorize("bob", "3", 10)
		authorize("eve", "4", 1)
	}
	ask("account/eve", "5", &accountv1.Charged{TransactionId: "5", Merchant: "m", AmountCents: 1})
	expect(t, s, "fraud_(?:alerts|decisions|rule_decisions)", "fraud_alerts 1",
		`fraud_decisions{outcome="approve"} 2`, `fraud_decisions{outcome="decline"} 1`, `fraud_decisions{outcome="review"} 1`,
		`fraud_rule_decisions{rule=""} 1`, `fraud_rule_decisions{rule="\"large\""} 1`,
		`fraud_rule_decisions{rule="allow_list"} 1`, `fraud_rule_decisions{rule="block_list"} 1`)
}
