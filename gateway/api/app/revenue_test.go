package app_test

import (
	"fmt"
	"strings"
	"testing"

	"google.golang.org/grpc"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/testapp"
)

const unmeasuredShop = `
app: shop
edition: 2
events:
  view: {fields: {item: string}}
  home: {fields: {cookie: string}}
  order: {fields: {id: string, cookie: string, cents: {type: int, from: total.cents}}, id: id}
  refund: {fields: {order: string, cents: int}}
entities:
  visitor: {key: cookie, features: {orders: {count: order}}}
  item: {key: item, features: {views: {count: view}}}
rank:
  home:
    each: item
    from: request
    split: visitor
`

// wantRevenue takes the net revenue, visitors and omissions of each experiment, newest first.
func wantRevenue(t *testing.T, conn grpc.ClientConnInterface, want string) {
	t.Helper()
	testkit.SucceedsSoon(t, func() error { // the tallies count a list after its response
		stream, err := appv1.NewRevenueServiceClient(conn).MeasureRevenue(t.Context(),
			&appv1.MeasureRevenueRequest{App: "shop"})
		var res *appv1.MeasureRevenueResponse
		for err == nil && res.GetReport() == nil {
			res, err = stream.Recv()
		}
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, e := range res.Report.Experiments {
			for _, c := range e.Currencies {
				got = append(got, fmt.Sprint(c.Variants[0].Net.Sum, "/", c.Variants[0].Units))
			}
			for _, o := range e.Omitted {
				got = append(got, o.Reason)
			}
		}
		if strings.Join(got, " ") != want {
			return fmt.Errorf("got %v, want %s", got, want)
		}
		return nil
	})
}

func TestRevenueFollowsTheStoredEvents(t *testing.T) {
	node := startCopied(t)
	server, c := node.server, testapp.New(t, node.server.Conn)
	check := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	buy := func(id, cookie string, cents int) {
		check(c.Rank(t.Context(), &appv1.RankRequest{App: "shop", Event: "home",
			Json: fmt.Sprintf(`{"cookie":%q,"items":["tea"]}`, cookie)}))
		c.Send("order", fmt.Sprintf(`{"id":%q,"cookie":%q,"total":{"cents":%d}}`, id, cookie, cents))
	}
	c.Apply(unmeasuredShop)
	buy("1", "ada", 4000)
	buy("1", "ada", 4000)
	buy("2", "bob", 200)
	buy("3", "cy", 100)
	wantRevenue(t, server.Conn, "")

	measured := unmeasuredShop + "    revenue: {orders: order.cents, refunds: refund.cents, by: refund.order}\n"
	c.Apply(measured)
	buy("4", "ada", 1000)
	wantRevenue(t, server.Conn, "53/3")

	c.Apply(measured + "    score: item.views")
	buy("5", "dee", 700)
	c.Send("refund", `{"order":"1","cents":3000}`)
	check(appv1.NewRetractionServiceClient(server.Conn).RetractEvents(t.Context(),
		&appv1.RetractEventsRequest{App: "shop", Event: "order", Ids: []string{"2"}}))
	check(c.DeleteEntity(t.Context(), &appv1.DeleteEntityRequest{App: "shop", Entity: "visitor", Key: "cy"}))
	wantRevenue(t, server.Conn, "7/1 no_order 20/2 missing_list")

	testapp.Compact(t, server.Conn)
	before := node.store.copies.Load()
	wantRevenue(t, server.Conn, "7/1 no_order 20/2 missing_list")
	if node.store.copies.Load() == before {
		t.Error("the measurement has read no columnar copy")
	}
}
