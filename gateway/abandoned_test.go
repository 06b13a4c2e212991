package gateway_test

import (
	"context"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/capacity/flow"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/gateway"
	"github.com/granary-dev/granary/internal/problem"
	"github.com/granary-dev/granary/internal/retry"
	clusternode "github.com/granary-dev/granary/node"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/testapp"
	"github.com/granary-dev/granary/test/testkit/testnode"
)

// stallingRouter holds the next batch back once stalls is set.
type stallingRouter struct {
	routing.Router
	stalls atomic.Bool
	held   chan *actors.Batch
}

func (r *stallingRouter) Publish(ctx context.Context, shard uint64, b *actors.Batch, wait bool) error {
	if b.Events[0].ID == "late" && r.stalls.Swap(false) {
		r.held <- b
		return nil
	}
	return r.Router.Publish(ctx, shard, b, wait)
}

type limitedCluster struct {
	budgetCluster
	controller *flow.Controller
	problems   *problem.Board
}

func (c limitedCluster) Flow() *flow.Controller   { return c.controller }
func (c limitedCluster) Problems() *problem.Board { return c.problems }

// overload fills a controller with calls of a key, or of none. Its clock is ahead, so that they never stall.
func overload(c *flow.Controller, keys ...flow.Key) (all []*flow.Ticket) {
	var running []*flow.Ticket
	for now := time.Now().Add(time.Hour); c.Refused.Load() < 1000; now = now.Add(2 * time.Millisecond) {
		if len(running) > 0 {
			first := running[0]
			running = running[1:]
			c.Done(now, first)
		}
		for range 2 {
			t := &flow.Ticket{Keys: keys}
			t.Grant = func() {
				if t.Refusal == nil {
					running = append(running, t)
				}
			}
			if !c.Admit(now, t) {
				t.Grant()
			}
			all = append(all, t)
		}
	}
	return slices.DeleteFunc(all, func(t *flow.Ticket) bool { return t.Refusal != nil })
}

// limitedShop is a gateway whose app decides on sales.
type limitedShop struct {
	*node
	limitedCluster
	router *stallingRouter
	apps   appv1.AppServiceClient
}

func startLimitedShop(t *testing.T) *limitedShop {
	catalog := testapp.Catalog()
	s := &limitedShop{limitedCluster: limitedCluster{budgetCluster{budget: &testkit.Budget{}},
		flow.New(func(time.Duration) {}), &problem.Board{}}}
	s.router = &stallingRouter{held: make(chan *actors.Batch, 1),
		Router: testnode.Start(t, clusternode.Options{Catalog: catalog, Shards: 1})}
	s.node = start(t, func(o *gateway.Options) {
		o.Catalog, o.Router, o.Now, o.Cluster = catalog, s.router, time.Now, s.limitedCluster
	})
	s.apps = appv1.NewAppServiceClient(s.conn)
	_, err := s.apps.ApplyApp(t.Context(), &appv1.ApplyAppRequest{Source: `
app: a
events: {sale: {fields: {id: string, card: string, device: string, shop: string}, id: id}}
decide: {sale: {otherwise: pay}}
entities:
  card: {key: card, features: {n: {count: sale}}}
  device: {key: device, features: {n: {count: sale}}}
  shop: {key: shop, stale: 1s, features: {n: {count: sale}}}
actors: {till: {file: till.star}}
`, Scripts: map[string]string{"till.star": "def ring(ctx): pass"}})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func (s *limitedShop) sell(ctx context.Context, json string) error {
	_, err := s.apps.SendEvents(ctx, &appv1.SendEventsRequest{App: "a", Event: "sale", Events: []string{json}})
	return err
}

func TestAbandonedDecisionKeepsItsPlace(t *testing.T) {
	t.Parallel()
	s := startLimitedShop(t)
	s.abandon(t, func(ctx context.Context) { _ = s.sell(ctx, `{"id":"late","card":"1"}`) })
}

func TestAbandonedActorCallKeepsItsPlace(t *testing.T) {
	t.Parallel()
	s := startLimitedShop(t)
	s.abandon(t, func(ctx context.Context) {
		_, _ = appv1.NewActorServiceClient(s.conn).CallActor(ctx,
			&appv1.CallActorRequest{App: "a", Actor: "till", Key: "1", Method: "ring", RequestId: "late"})
	})
}

// abandon gives the last place to a call, and gives that up while its shard still has it.
func (s *limitedShop) abandon(t *testing.T, call func(context.Context)) {
	tickets := overload(s.controller)
	if err := s.sell(t.Context(), "{"); grpcFailure(err).code != codes.ResourceExhausted {
		t.Errorf("an event without a place was parsed: %v", err)
	}
	for _, ticket := range slices.Backward(tickets) { // the waiting calls, and then one that runs
		s.controller.Cancel(time.Now(), ticket)
		next := &flow.Ticket{Grant: func() {}}
		waits := s.controller.Admit(time.Now(), next)
		s.controller.Cancel(time.Now(), next)
		if !waits {
			break
		}
	}
	s.router.stalls.Store(true)
	ctx, giveUp := context.WithCancel(t.Context())
	go call(ctx)
	held := <-s.router.held
	giveUp()
	free := make(chan struct{})
	s.controller.Admit(time.Now(), &flow.Ticket{Grant: func() { close(free) }})
	select {
	case <-free:
		t.Fatal("the place is free while the shard still has the event")
	case <-time.After(200 * time.Millisecond):
	}
	held.Refused = actors.Unavailable
	held.Done(held)
	<-free
}

func TestSlowActorIsRefusedForItsKey(t *testing.T) {
	t.Parallel()
	s := startLimitedShop(t)
	s.router.stalls.Store(true)
	go func() {
		held := <-s.router.held
		held.Refused, held.Why = actors.Overloaded, flow.SlowKey
		held.Done(held)
	}()
	_, err := appv1.NewActorServiceClient(s.conn).CallActor(t.Context(),
		&appv1.CallActorRequest{App: "a", Actor: "till", Key: "1", Method: "ring", RequestId: "late"})
	keys := s.controller.RefusedKeys(time.Now())
	want := []flow.Key{{Grain: "a/till/1", Name: "till", Actor: true}}
	if grpcFailure(err).reason != answer.KeyOverloaded || !slices.Equal(keys, want) {
		t.Errorf("got %v, and the refused keys are %v", err, keys)
	}
}

func TestOnlyTheCallsOfAnAttackedKeyAreRefused(t *testing.T) {
	t.Parallel()
	s := startLimitedShop(t)
	keys := []flow.Key{{Grain: "a/device/bot", Name: "device"}, {Grain: "a/shop/big", Name: "shop"},
		{Grain: "a/till/bot", Name: "till", Actor: true}}
	overload(s.controller, keys...)
	go func() { // newer calls displace those that wait
		for retry.Sleep(t.Context(), time.Millisecond) {
			s.controller.Admit(time.Now(), &flow.Ticket{Keys: keys, Grant: func() {}})
		}
	}()
	for _, c := range []struct{ path, body, refused string }{
		{"events/sale", `{"card":"1","device":"bot"}`, `"entity":"device"`},
		{"events/sale", `{"card":"2","device":"bot"}`, `"entity":"device"`},
		{"actors/till/bot/ring", `{}`, `"actor":"till"`},
		{"events/sale", `{"card":"bot","device":"phone","shop":"big"}`, ""},
		{"actors/till/other/ring", `{}`, ""},
	} {
		res := orPanic(http.Post("http://"+s.addr+"/apps/a/"+c.path, "", strings.NewReader(c.body)))
		body := strings.ReplaceAll(string(orPanic(io.ReadAll(res.Body))), " ", "")
		res.Body.Close()
		refused := res.StatusCode == http.StatusTooManyRequests && res.Header.Get("Retry-After") == "" &&
			strings.Contains(body, answer.KeyOverloaded) && strings.Contains(body, c.refused)
		if c.refused == "" && res.StatusCode != http.StatusOK || c.refused != "" && !refused {
			t.Errorf("%s %s: %s %s", c.path, c.body, res.Status, body)
		}
	}
	testkit.Eventually(t, "a problem names the device", func() bool {
		return slices.ContainsFunc(s.problems.List(), func(p problem.Problem) bool {
			return p.Condition == problem.KeyOverloaded && strings.Contains(p.Message, `the device "bot"`)
		})
	})
}
