package integration

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/eval"
	"github.com/granary-dev/granary/grains/app/kinds/entitykind"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/node"
	"github.com/granary-dev/granary/node/backup"
	"github.com/granary-dev/granary/persistence/retention"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	entityv1 "github.com/granary-dev/granary/proto/granary/entity/v1"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit/sample"
	"github.com/granary-dev/granary/test/testkit/simtime"
	"github.com/granary-dev/granary/test/testkit/testclient"
)

func TestAppBurstCountsEachEventOnce(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, func(o *node.ProcessOptions) { o.MinLookupTimeout = entitykind.HoldFor })
		c.ApplySource("pay", `
app: pay
events: {payment: {fields: {id: string, card: string, shop: string}, id: id}}
entities:
  card: {key: card, features: {all: {count: payment}}}
  shop: {key: shop, features: {all: {count: payment}}}
decide: {payment: {entity: card, rules: [{name: testing, when: shop.all >= 3, then: decline}]}}`)
		const cards = 50
		var payments []string
		for card := range cards {
			payments = append(payments, sample.Payment(card, fmt.Sprint(card), "s"))
		}
		var failed atomic.Bool
		seen := func(card int) int64 {
			res, err := c.Apps().SendEvents(t.Context(),
				&appv1.SendEventsRequest{App: "pay", Event: "payment", Events: payments[card : card+1]})
			if err != nil || len(res.Decisions[0].Unavailable) > 0 {
				t.Logf("got %v, %v", res, err)
				failed.Store(true)
				return 0
			}
			return res.Decisions[0].Row.Values[1].GetIntValue()
		}
		var wg sync.WaitGroup
		counts, terms, start := make([]int64, cards), c.sumOfTerms(), time.Now()
		for card := range cards {
			wg.Go(func() { counts[card] = seen(card) })
			wg.Go(func() { seen(card) }) // a retry that overtakes the response
		}
		wg.Wait()
		// On a slow machine, holds expire or get lost with their leader. Even then, no event counts twice.
		exact := !failed.Load() && time.Since(start) < entitykind.HoldFor && c.sumOfTerms() == terms
		slices.Sort(counts)
		for i, n := range counts {
			if n >= cards || exact && n != int64(i) {
				t.Fatalf("the decisions saw %v earlier payments", counts)
			}
		}
		c.SendPayments("pay", payments...)
		last := c.SendPayments("pay", sample.Payment("last", "last", "s")).Decisions[0]
		if len(last.Unavailable) == 0 && last.Row.Values[1].GetIntValue() != cards {
			t.Errorf("after %d payments, got %v", cards, last)
		}
	})
}

func (c *cluster) sumOfTerms() (sum uint64) {
	for i := range c.procs {
		for _, s := range c.shards(i) {
			sum += s.Term
		}
	}
	return sum
}

// stopSampling makes the trainer want no unlabelled payments, as after much traffic. Their cases are then indexed.
func (c *cluster) stopSampling() {
	s := c.Services()
	a, err := s.Registry.LoadFresh(c.T.Context(), "pay")
	c.Must(err)
	model := app.ModelGrain(plan.LabelKey("pay", a.Active.Labels[0].Id))
	c.Must(s.Grains.Ask(c.T.Context(), model, &fraudv1.Sampler{Mass: 1e30}, nil))
	time.Sleep(app.MaxAge)
}

func (c *cluster) decisionMessages() (payloads []string) {
	call, err := granaryv1.NewStreamServiceClient(c.Conn).Subscribe(c.T.Context(), &granaryv1.SubscribeRequest{
		Source: &granaryv1.SubscribeRequest_Stream{Stream: app.DecisionStream}, UntilLive: true,
		From:   &granaryv1.SubscribeRequest_Start{Start: granaryv1.SubscribeStart_SUBSCRIBE_START_BEGINNING},
		Format: granaryv1.StateFormat_STATE_FORMAT_PROTOBUF})
	c.Must(err)
	for live := false; !live; {
		res, err := call.Recv()
		c.Must(err)
		for _, item := range res.Items {
			payloads = append(payloads, string(item.GetMessage().PayloadProtobuf))
		}
		live = res.Live
	}
	slices.Sort(payloads)
	return payloads
}

// indexedPayment is one of shop s whose case was opened without a copy of it.
type indexedPayment struct {
	json, card string
	decision   *appv1.Decision
}

// sendIndexed sends further payments if one is provisional, or if the trainer has replaced its sampler.
func (c *cluster) sendIndexed(id, card string) indexedPayment {
	c.T.Helper()
	for range 10 {
		json, held := sample.Payment(id, card, "s"), &entityv1.Case{}
		res := c.SendPayments("pay", json)
		c.Must(c.Services().Grains.Get(c.T.Context(), app.CaseGrain("pay/payment/"+id), held))
		if eval.Indexed(held.Opened) {
			return indexedPayment{json, card, res.Decisions[0]}
		}
		id += "+"
		c.stopSampling()
	}
	c.T.Fatal("every case has a copy of its event")
	return indexedPayment{}
}

// expectIntact retries, explains and labels a payment.
func (c *cluster) expectIntact(p indexedPayment) {
	c.T.Helper()
	payments, frauds := c.count("pay", "card", p.card), c.count("pay", "shop", "s")
	if again := c.SendPayments("pay", p.json); !proto.Equal(again.Decisions[0], p.decision) {
		c.T.Errorf("decided %v, but a retry gets %v", p.decision, again)
	}
	var explained *appv1.ExplainDecisionResponse
	c.Retry(codes.OK, func() (err error) {
		explained, err = c.Apps().ExplainDecision(c.T.Context(), &appv1.ExplainDecisionRequest{App: "pay", Id: p.decision.Id})
		return err
	})
	if !proto.Equal(explained.Decision, p.decision) || explained.Json != p.json || explained.Owner != "card/"+p.card {
		c.T.Errorf("decided %v, but the explanation is %v", p.decision, explained)
	}
	c.Label(p.decision.Id)
	c.expectCounts("pay", p.card, "s", payments, frauds+1)
}

func TestAppIndexedCasesAfterSealing(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newDecidingCluster(t, nil)
		c.stopSampling()
		c.Label("early")
		c.SendPayments("pay", sample.Payment("early", "ada", "s"))
		c.expectCounts("pay", "ada", "s", 1, 1)
		var sent []indexedPayment
		for i := range 11 {
			sent = append(sent, c.sendIndexed(fmt.Sprint(i), fmt.Sprint("card", i)))
		}
		c.compact()
		c.restartAfter(time.Hour)
		c.expectIntact(sent[0])

		c.Split(1)
		c.Split(2)
		for _, p := range sent[1:5] {
			c.expectIntact(p)
		}

		r := testclient.NewRepository(t)
		c.BackUp(r)
		c.dirs[0] = c.Restore(r, backup.RestoreOptions{})
		c.restartAfter(0)
		for _, p := range sent[5:9] {
			c.expectIntact(p)
		}

		c.pass(90 * oneDay)
		c.Label(sent[9].decision.Id)
		c.expectCounts("pay", "ada", "s", 1, 11)

		// The stream outlives the records that its messages are derived from.
		before := c.decisionMessages()
		c.SetPolicy(&retention.Policy{Kind: app.EntityKind, MaxAge: durationpb.New(oneDay)})
		c.compact()
		c.compact()
		_, err := c.Apps().ExplainDecision(t.Context(), &appv1.ExplainDecisionRequest{App: "pay", Id: sent[10].decision.Id})
		c.Expect(status.Code(err).String(), codes.NotFound.String())
		if after := c.decisionMessages(); len(before) <= len(sent) || !strings.Contains(before[0], "approve") ||
			!slices.Equal(before, after) {
			t.Errorf("the stream had %q, and has %q", before, after)
		}
		c.stopAndVerify()
	})
}

func (c *cluster) cardHistory(card string) []*granaryv1.HistoryRecord {
	c.T.Helper()
	res, err := granaryv1.NewGrainServiceClient(c.Conn).History(c.T.Context(), &granaryv1.HistoryRequest{
		Grain: app.EntityGrain("pay/card/" + card), Format: granaryv1.StateFormat_STATE_FORMAT_PROTOBUF})
	c.Must(err)
	return res.Records
}

func TestAppCasesOutliveSupersededRecords(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newDecidingCluster(t, nil)
		c.stopSampling()
		first := c.sendIndexed("1", "ada")
		c.SendPayments("pay", sample.Payment(2, "ada", "s"))
		c.SetPolicy(&retention.Policy{Kind: app.EntityKind, LatestPerKey: true})
		c.compact()
		c.compact()
		if records := c.cardHistory("ada"); len(records) != 1 {
			t.Fatalf("the card has the records %v", records)
		}
		c.expectIntact(first)
		c.stopAndVerify()
	})
}

// The node has cached the record with the same seq from the card's first life.
func TestAppLabelAfterItsOwnerWasDeleted(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newDecidingCluster(t, nil)
		c.stopSampling()
		c.expectIntact(c.sendIndexed("1", "ada"))
		c.deleteCard("ada")
		c.expectIntact(c.sendIndexed("2", "ada"))
	})
}

func TestAppHistoryShowsTheReply(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newDecidingCluster(t, nil)
		c.SendPayments("pay", sample.Payment(1, "ada", "s"))
		reply, stored := c.cardHistory("ada")[0].Reply, &entityv1.Stored{}
		c.Must(stored.UnmarshalVT(reply.GetPayloadProtobuf()))
		if reply.GetType() != "granary.entity.v1.Stored" || stored.Judgment == nil && !stored.Provisional {
			t.Errorf("got the reply %v", reply)
		}
	})
}

func TestAppLabelDoesNotWaitForOtherFetches(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newDecidingCluster(t, nil)
		c.SendPayments("pay", sample.Payment(1, "ada", "s"))
		// An owner without a key can never be read, like a record in a lost segment.
		stuck := &entityv1.Case{Opened: &entityv1.Open{Seq: 1},
			Verdicts: []*entityv1.Verdict{{Open: true, Latest: &entityv1.Label{Value: true}}}}
		c.Must(c.Services().Grains.Ask(t.Context(), app.CaseGrain("pay/payment/stuck"), stuck, nil))
		c.Label("1")
		c.expectCounts("pay", "ada", "s", 1, 1)
	})
}
