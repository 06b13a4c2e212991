package gateway_test

import (
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/cluster/capacity/flow"
	"github.com/granary-dev/granary/cluster/telemetry/overview"
	"github.com/granary-dev/granary/gateway"
	"github.com/granary-dev/granary/internal/pace"
	clusternode "github.com/granary-dev/granary/node"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/testapp"
	"github.com/granary-dev/granary/test/testkit/testnode"
)

// budgetCluster has one node and one shard.
type budgetCluster struct {
	gateway.Cluster
	budget pace.Budget
}

func (c budgetCluster) Budget() pace.Budget { return c.budget }

func (budgetCluster) Leaders() []overview.Leader { return []overview.Leader{{Node: 1}} }

func (budgetCluster) View() *overview.View { return &overview.View{Self: 1} }

func TestBackgroundWorkPays(t *testing.T) {
	t.Parallel()
	const events, source = 10, `
app: a
events: {sale: {fields: {card: string, shop: string}}}
decide: {sale: {otherwise: pay}}
entities:
  card: {key: card, features: {n: {count: sale}}}
`
	ctx, budget, catalog := t.Context(), &testkit.Budget{}, testapp.Catalog()
	shards := testnode.Start(t, clusternode.Options{Catalog: catalog, Shards: 1})
	n := start(t, func(o *gateway.Options) {
		o.Catalog, o.Router, o.Now, o.Cluster = catalog, shards, time.Now, budgetCluster{budget: budget}
	})
	c := testapp.New(t, n.conn)
	c.Apply(source)
	expect := func(work string, least int64, err error) {
		if err != nil && !errors.Is(err, io.EOF) {
			t.Fatalf("%s: %v", work, err)
		}
		paid := budget.Payments.Swap(0)
		if paid < least || least == 0 && paid > 0 {
			t.Errorf("%s paid %d times, want %d", work, paid, least)
		}
	}
	send := func(fromFile bool) error {
		stream, err := c.StreamEvents(ctx)
		if err != nil {
			return err
		}
		sent := stream.Send(&appv1.StreamEventsRequest{Batch: &appv1.SendEventsRequest{App: "a", Event: "sale",
			FromFile: fromFile, Events: slices.Repeat([]string{`{"card":"1","shop":"1"}`}, events/2)}})
		_, err = stream.Recv()
		return errors.Join(sent, err)
	}
	expect("a live stream", 0, send(false))
	expect("an import", 1, send(true))

	_, err := sqlv1.NewSQLServiceClient(n.conn).Query(ctx, &sqlv1.QueryRequest{Sql: "SELECT * FROM a_sale_decisions"})
	expect("a query", events, err)

	backtest := func(file string) error {
		results, err := appv1.NewBacktestServiceClient(n.conn).BacktestApp(ctx, &appv1.BacktestAppRequest{Source: file})
		for err == nil {
			_, err = results.Recv()
		}
		return err
	}
	const withShop = source + "  shop: {key: shop, features: {n: {count: sale}}}\n"
	expect("a backtest of rules", events, backtest(source))
	usesShop := strings.Replace(withShop, "otherwise:",
		"rules: [{name: busy, when: shop.n > 3, then: decline}], otherwise:", 1)
	expect("a backtest of a feature", 4*events, backtest(usesShop)) // in each pass of its training set

	c.Apply(withShop)
	c.AwaitBackfill()
	expect("a backfill", events, nil)

	_, err = c.DeleteApp(ctx, &appv1.DeleteAppRequest{App: "a"})
	testkit.Eventually(t, "a payment", func() bool { return budget.Payments.Load() > 0 })
	expect("a deletion", 1, err)
}

func TestCallsAreMeasured(t *testing.T) {
	t.Parallel()
	for name, call := range map[string]func(*node){
		"a publish": func(n *node) { n.publish(t, charged("box/a", "", 1)) },
		"a get":     func(n *node) { _, _ = n.grains.Get(t.Context(), &granaryv1.GetRequest{Grain: "box/a"}) },
	} {
		c := flow.New(nil)
		c.Observe(time.Now().Add(time.Hour), 2, flow.Report{Calls: true})
		n := start(t, func(o *gateway.Options) { o.Cluster = flowCluster{controller: c} })
		testkit.Eventually(t, "the latency of "+name, func() bool {
			call(n)
			return c.CallLatency() > 0
		})
	}
}

func TestOverloadedGatewayRefusesWithoutEffect(t *testing.T) {
	c := flow.New(func(time.Duration) {})
	overload(c)
	n := start(t, func(o *gateway.Options) { o.Cluster = flowCluster{controller: c} })
	_, err := n.events.Publish(t.Context(), &granaryv1.PublishRequest{Events: []*granaryv1.Event{charged("box/a", "", 1)}})
	if f := grpcFailure(err); f.code != codes.ResourceExhausted || f.retry == 0 || n.records("box/a") > 0 {
		t.Errorf("got %+v, and %d records", f, n.records("box/a"))
	}
}
