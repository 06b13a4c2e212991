package gateway_test

import (
	"fmt"
	"strings"
	"testing"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	"github.com/granary-dev/granary/test/testkit"
)

const watchingApp = `
app: shop
edition: 2
events: {pay: {fields: {id: string, card: string}, id: id}}
entities: {card: {key: card, features: {n: {count: pay}}}}
lists: {watch: {type: string, columns: {note: string, level: string}}}
decide:
  pay:
    rules:
      - {name: r, when: "card in lists.watch && lists.watch[card].level != ''", then: decline}
      - {name: s, when: "card in lists.watch && lists.watch[card].note != ''", then: review, shadow: true}
`

func TestPublisherGetsOnlyTheListColumnsThatRulesRead(t *testing.T) {
	t.Parallel()
	s := startSecured(t)
	s.admin.expect("", applyApp, &appv1.ApplyAppRequest{Source: watchingApp})
	added := s.admin.fetch("POST /apps/shop/lists/watch/edit", "application/json",
		`{"add":[{"key":"c","note":"secret","level":"high"}]}`)
	if added.code != 0 {
		t.Fatal(added)
	}
	sent := 0
	payment := func() *appv1.SendEventsRequest {
		sent++
		event := fmt.Sprintf(`{"id":"%d","card":"c"}`, sent)
		return &appv1.SendEventsRequest{App: "shop", Event: "pay", Events: []string{event}}
	}
	call := func(c caller, req *appv1.SendEventsRequest) *appv1.Decision {
		res := &appv1.SendEventsResponse{}
		orPanic(0, c.open(sendEvents, req).RecvMsg(res))
		return res.Decisions[0]
	}
	stream := func(c caller, req *appv1.SendEventsRequest) *appv1.Decision {
		res := &appv1.StreamEventsResponse{}
		orPanic(0, c.open(streamEvents, &appv1.StreamEventsRequest{Batch: req}).RecvMsg(res))
		return res.Result.Decisions[0]
	}
	testkit.Eventually(t, "the row applies", func() bool { return call(s.admin, payment()).Outcome == "decline" })

	publisher := s.admin.withToken(s.key("checkout", "publish:app/shop"))
	reader := s.admin.withToken(s.key("tester", "publish:app/shop", "read:app/shop"))
	for _, send := range []func(caller, *appv1.SendEventsRequest) *appv1.Decision{call, stream} {
		req := payment()
		for i, c := range []caller{publisher, publisher, reader} { // the later ones are retries
			d, mayRead := send(c, req), c.token == reader.token
			if len(d.Lookups) != 1 || d.Lookups[0].Values[1].GetStringValue() != "high" ||
				strings.Contains(d.String(), "secret") != mayRead {
				t.Errorf("attempt %d got %v", i+1, d)
			}
		}
	}
}
