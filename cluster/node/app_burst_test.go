package node

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/granary-dev/granary/internal/kinds/app"
	"github.com/granary-dev/granary/internal/kinds/app/plan"
	"github.com/granary-dev/granary/internal/storage/retention"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	entityv1 "github.com/granary-dev/granary/proto/granary/entity/v1"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

func TestAppBurstCountsEachEventOnce(t *testing.T) {
	c := newAppCluster(t, 3, nil)
	c.applySource("pay", `
app: pay
events: {payment: {fields: {id: string, card: string, shop: string}, id: id}}
entities:
  card: {key: card, features: {all: {count: payment}}}
  shop: {key: shop, features: {all: {count: payment}}}
decide: {payment: {entity: card, rules: [{name: testing, when: shop.all >= 3, then: decline}]}}`)
	const cards = 50
	seen := func(card int) int64 {
		res, err := c.api().SendEvents(t.Context(), &appv1.SendEventsRequest{App: "pay", Event: "payment",
			Events: []string{fmt.Sprintf(`{"id":"%d","card":"%[1]d","shop":"s"}`, card)}})
		if err != nil || len(res.Decisions[0].Unavailable) > 0 {
			t.Errorf("got %v, %v", res, err)
			return -1
		}
		return res.Decisions[0].Row.Values[1].GetIntValue()
	}
	var wg sync.WaitGroup
	counts := make([]int64, cards)
	for card := range cards {
		wg.Go(func() { counts[card] = seen(card) })
		wg.Go(func() { seen(card) }) // a retry that overtakes the response
	}
	wg.Wait()
	for card := range cards {
		seen(card)
	}
	counts = append(counts, seen(cards))
	slices.Sort(counts)
	for i, n := range counts {
		if n != int64(i) {
			t.Fatalf("the decisions saw %v earlier payments", counts)
		}
	}
}

// stopSampling makes the trainer want no unlabelled payments, as after much traffic. Their cases are then indexed.
func (c appCluster) stopSampling() {
	s := c.service()
	a, err := s.LoadFresh(c.t.Context(), "pay")
	c.must(err)
	model := app.ModelGrain(plan.LabelKey("pay", a.Active.Labels[0].Id))
	c.must(s.Grains.Ask(c.t.Context(), model, &fraudv1.Sampler{Mass: 1e30}, nil))
	time.Sleep(app.MaxAge)
}

func (c appCluster) decisionMessages() (payloads []string) {
	call, err := granaryv1.NewStreamServiceClient(c.conn).Subscribe(c.t.Context(), &granaryv1.SubscribeRequest{
		Source: &granaryv1.SubscribeRequest_Stream{Stream: app.DecisionStream}, UntilLive: true,
		From:   &granaryv1.SubscribeRequest_Start{Start: granaryv1.SubscribeStart_SUBSCRIBE_START_BEGINNING},
		Format: granaryv1.StateFormat_STATE_FORMAT_PROTOBUF})
	c.must(err)
	for live := false; !live; {
		res, err := call.Recv()
		c.must(err)
		for _, item := range res.Items {
			payloads = append(payloads, string(item.GetMessage().PayloadProtobuf))
		}
		live = res.Live
	}
	slices.Sort(payloads)
	return payloads
}

func TestAppIndexedCasesAfterSealing(t *testing.T) {
	c := newDecidingCluster(t, nil)
	c.stopSampling()
	ctx := t.Context()
	req := &appv1.SendEventsRequest{App: "pay", Event: "payment", WaitAll: true}
	for i := range 3 {
		req.Events = append(req.Events, appPayment(i, fmt.Sprint("card", i), "s"))
	}
	c.label("0")
	sent, err := c.api().SendEvents(ctx, req)
	c.must(err)
	c.expectCounts("pay", "card1", "s", 1, 1)
	held := &entityv1.Case{}
	c.must(c.service().Grains.Get(ctx, app.CaseGrain("pay/payment/1"), held))
	if !app.Indexed(held.Opened) {
		t.Fatalf("the case has a copy of its event: %v", held)
	}
	c.compact()
	c.restartAfter(time.Hour)
	c.expectCounts("pay", "card1", "s", 1, 1)

	again, err := c.api().SendEvents(ctx, req)
	c.must(err)
	explained, err := c.api().ExplainDecision(ctx, &appv1.ExplainDecisionRequest{App: "pay", Id: "1"})
	c.must(err)
	if want := sent.Decisions[1]; !proto.Equal(again.Decisions[1], want) || !proto.Equal(explained.Decision, want) ||
		explained.Json != req.Events[1] || explained.Owner != "card/card1" {
		t.Errorf("decided %v, but a retry gets %v, and the explanation is %v", want, again, explained)
	}
	c.pass(90 * oneDay)
	c.label("1")
	c.expectCounts("pay", "card1", "s", 1, 2)

	// The stream outlives the records that its messages are derived from.
	before := c.decisionMessages()
	c.setPolicy(&retention.Policy{Kind: app.EntityKind, MaxAge: durationpb.New(oneDay)})
	c.compact()
	c.compact()
	_, err = c.api().ExplainDecision(ctx, &appv1.ExplainDecisionRequest{App: "pay", Id: "2"})
	c.expect(status.Code(err).String(), codes.NotFound.String())
	if after := c.decisionMessages(); len(before) != 3 || !strings.Contains(before[0], "approve") ||
		!slices.Equal(before, after) {
		t.Errorf("the stream had %q, and has %q", before, after)
	}
	c.stopAndVerify()
}
