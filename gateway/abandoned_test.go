package gateway_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/actors"
	clusternode "github.com/granary-dev/granary/cluster/node"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/gateway"
	"github.com/granary-dev/granary/internal/cluster/flow"
	"github.com/granary-dev/granary/internal/testkit"
	"github.com/granary-dev/granary/internal/testkit/testapp"
	"github.com/granary-dev/granary/internal/testkit/testnode"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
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
}

func (c limitedCluster) Flow() *flow.Controller { return c.controller }

// leaveOnePlace overloads a controller. Its interval starts in the future, so that the limit stays.
func leaveOnePlace(c *flow.Controller) {
	now := time.Now()
	for range 10 {
		late := c.AdmitWrite(now)
		now = now.Add(time.Hour)
		c.Done(now, late)
	}
	first := c.AdmitWrite(now)
	for range 1000 {
		c.AdmitWrite(now)
	}
	c.Done(now, first)
}

func TestAbandonedDecisionKeepsItsPlace(t *testing.T) {
	t.Parallel()
	catalog, limits := testapp.Catalog(), flow.New(func(time.Duration) {})
	router := &stallingRouter{held: make(chan *actors.Batch, 1),
		Router: testnode.Start(t, clusternode.Options{Catalog: catalog, Shards: 1})}
	n := start(t, func(o *gateway.Options) {
		o.Catalog, o.Router, o.Now = catalog, router, time.Now
		o.Cluster = limitedCluster{budgetCluster{budget: &testkit.Budget{}}, limits}
	})
	c := testapp.New(t, n.conn)
	c.Apply(`
app: a
events: {sale: {fields: {id: string, card: string}, id: id}}
decide: {sale: {otherwise: pay}}
entities: {card: {key: card, features: {n: {count: sale}}}}
`)
	send := func(ctx context.Context) error {
		_, err := c.SendEvents(ctx,
			&appv1.SendEventsRequest{App: "a", Event: "sale", Events: []string{`{"id":"late","card":"1"}`}})
		return err
	}
	leaveOnePlace(limits)
	router.stalls.Store(true)
	ctx, giveUp := context.WithCancel(t.Context())
	go func() { _ = send(ctx) }()
	held := <-router.held
	giveUp()
	for range 50 {
		if err := send(t.Context()); err == nil || grpcFailure(err).code != codes.ResourceExhausted {
			t.Fatalf("a retry while the shard still has the event: %v", err)
		}
	}
	_, err := c.SendEvents(t.Context(), &appv1.SendEventsRequest{App: "a", Event: "sale", Events: []string{"{"}})
	if err == nil || grpcFailure(err).code != codes.ResourceExhausted {
		t.Errorf("an event without a place was parsed: %v", err)
	}
	held.Refused = actors.Unavailable
	held.Done(held)
	testkit.Eventually(t, "the place is free", func() bool { return send(t.Context()) == nil })
}
