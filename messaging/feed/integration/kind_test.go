package integration

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/node"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
	probev1 "github.com/granary-dev/granary/proto/granary/probe/v1"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/testapp"
)

const decidingShop = `
app: shop
edition: 2
events:
  order: {fields: {id: string, user: string, amount: {type: int, from: price.cents}}, id: id}
entities:
  user: {key: user, features: {spent: {sum: order.amount}, seen: {last: order.id}}}
decide:
  order:
    rules:
      - {name: large, when: amount > 1000, then: decline}
`

func (f *fixture) decide(id string, cents int64) *appv1.Decision {
	return f.app.Decide("order", fmt.Sprintf(`{"id":%q,"user":"ada","price":{"cents":%d}}`, id, cents))
}

// pull returns the next messages of a subscription.
func (f *fixture) pull(name string, count uint32, asJSON bool) []*pb.Message {
	f.Helper()
	messages := must(f.Pull(f.Context(), &pb.PullRequest{Subscription: name, MinMessages: count, Json: asJSON,
		Wait: durationpb.New(testkit.Timeout)})).Messages
	if len(messages) != int(count) {
		f.Fatalf("got %v, want %d messages", messages, count)
	}
	return messages
}

// toEcho returns the subscription "s".
func toEcho(stream string) *pb.Subscription {
	return &pb.Subscription{Name: "s", Stream: stream,
		Push: &pb.Subscription_Kind{Kind: &pb.KindSink{Kind: "echo", Type: "Append", Key: `"a"`}}}
}

func TestDecisionsFillTheFieldsOfAKind(t *testing.T) {
	t.Parallel()
	f := newFixture(t, decidingShop, node.ProcessOptions{})
	must(f.create(toEcho("app.decisions/shop")))
	f.decide("1", 70)
	f.decide("2", 1<<60+1)
	must(f.create(&pb.Subscription{Name: "out", Stream: "echo.out"}))
	var amounts []int64
	for _, m := range f.pull("out", 2, false) {
		event := &probev1.Append{}
		must(0, event.UnmarshalVT(m.Data))
		amounts = append(amounts, event.Amount)
	}
	if !slices.Equal(amounts, []int64{70, 1<<60 + 1}) {
		t.Errorf("got the amounts %v", amounts)
	}
}

func TestDecisionsThatDoNotFitAKindAreDeadLetters(t *testing.T) {
	t.Parallel()
	for want, source := range map[string]string{
		"none of the fields": strings.ReplaceAll(decidingShop, "amount", "total"),
		"the field value":    strings.Replace(decidingShop, "amount:", "value: {type: string, from: user}, amount:", 1),
	} {
		f := newFixture(t, source, node.ProcessOptions{})
		must(f.create(toEcho("app.decisions/shop")))
		f.decide("1", 70)
		f.await(0, 1)
		must(f.create(&pb.Subscription{Name: "dead", Stream: "s.dead"}))
		if reason := f.pull("dead", 1, false)[0].Headers["dead-letter-reason"]; !strings.Contains(reason, want) {
			t.Errorf("got the reason %q, want %q", reason, want)
		}
	}
}

func TestFiltersSeeTheDeclaredFieldsOfADecision(t *testing.T) {
	t.Parallel()
	f := newFixture(t, strings.Replace(decidingShop, "id: id", "id: id, store: all", 1), node.ProcessOptions{})
	must(f.create(&pb.Subscription{Name: "s", Stream: "app.decisions/shop",
		Filter: `data.fields.amount > 500 && data.fields.id != "3" && data.fields.note == "undeclared"`}))
	for id, cents := range []string{`900`, `"900"`, `"90"`, `900`} {
		f.app.Decide("order", fmt.Sprintf(`{"id":%d,"user":"ada","price":{"cents":%s},"note":"undeclared"}`, id, cents))
	}
	if s := f.status(); s.Lag != 2 {
		t.Errorf("got the status %v, want a lag of 2", s)
	}
	f.pull("s", 2, false)
}

func TestDecisionsWithFeatures(t *testing.T) {
	t.Parallel()
	f := newFixture(t, decidingShop, node.ProcessOptions{})
	f.decide("1", 70)
	f.decide("2", 1<<60)
	f.app.Apply(strings.Replace(decidingShop, "spent", "paid", 1))
	f.app.AwaitBackfill()
	count := uint32(2)
	testkit.Eventually(t, "a decision of the new version", func() bool {
		count++
		return f.decide(fmt.Sprint(count), 0).Version == 2
	})
	testapp.Compact(t, f.server.Conn)

	must(f.create(&pb.Subscription{Name: "all", Stream: "app.decisions/shop", Features: true}))
	var got []string
	for _, m := range f.pull("all", count, true) {
		got = append(got, string(must(json.Marshal(m.Json.GetStructValue().AsMap()["features"]))))
	}
	want := []string{`{"user.seen":null,"user.spent":0}`, `{"user.seen":"1","user.spent":70}`,
		fmt.Sprintf(`{"user.paid":"1152921504606847046","user.seen":"%d"}`, count-1)}
	if !slices.Equal([]string{got[0], got[1], got[count-1]}, want) {
		t.Errorf("got %s, want %s", got, want)
	}

	must(f.create(&pb.Subscription{Name: "s", Stream: "app.decisions/shop", Features: true,
		Filter: `has(data.features.user.paid) && data.features["user.paid"] % 1000 == 46`}))
	if lag := f.status().Lag; lag != 1 {
		t.Errorf("got the lag %d, want 1", lag)
	}
	decided := &appv1.Decided{}
	must(0, decided.UnmarshalVT(f.pull("s", 1, false)[0].Data))
	if paid := testapp.FeaturesOf(decided.Decision)["user.paid"]; paid != int64(1<<60+70) {
		t.Errorf("got %v in %v", paid, decided)
	}

	must(f.create(&pb.Subscription{Name: "plain", Stream: "app.decisions/shop"}))
	if text := fmt.Sprint(f.pull("plain", count, true)); strings.Contains(text, "user.seen") {
		t.Errorf("got features without asking: %s", text)
	}
}

func TestFeaturesAreOnlyForTheDecisionsOfOneApp(t *testing.T) {
	t.Parallel()
	f := newFixture(t, decidingShop, node.ProcessOptions{})
	for _, stream := range []string{"t", "app.decisions", "app.labels/shop"} {
		_, err := f.create(&pb.Subscription{Name: "s", Stream: stream, Features: true})
		if err == nil || answer.FromStatus(err).Reason != answer.InvalidSubscription {
			t.Errorf("%s: got %v", stream, err)
		}
	}
}
