//go:build unix

package node_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/granary-dev/granary/client"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app/kinds"
	"github.com/granary-dev/granary/grains/product"
	"github.com/granary-dev/granary/grains/user"
	"github.com/granary-dev/granary/node"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	userv1 "github.com/granary-dev/granary/proto/granary/user/v1"
	"github.com/granary-dev/granary/test/testkit/testnode"
)

const rankedApp = `
app: store
edition: 2
events:
  view: {fields: {visitor: string, item: string}}
  catalog: {fields: {item: string, price: double, stock: int}}
  click: {fields: {list: string, item: string}}
  plain: {fields: {visitor: string}}
  learnt: {fields: {visitor: string}}
entities:
  visitor: {key: visitor, features: {seen: {last: view.item, n: 8}}}
  item:
    key: item
    features:
      stock: {last: catalog.stock}
      price: {last: catalog.price}
      views: {count: view, over: [1h, 7d]}
      also: {together: view.item, by: visitor}
labels: {clicked: {of: learnt, by: click.list, item: click.item, otherwise: false, after: 1s}}
models: {ctr: {learn: clicked}}
rank:
  plain: {each: item, from: {item.also: visitor.seen}, exclude: visitor.seen, where: item.stock > 0}
  learnt: {each: item, from: {item.also: visitor.seen}, exclude: visitor.seen, where: item.stock > 0, score: ctr}`

// BenchmarkRank gives an app and the built-in recommender the same views of 100,000 items, on one node.
func BenchmarkRank(b *testing.B) {
	const items, visitors, views = 100_000, 10_000, 100_000
	kinds, err := grains.NewCatalog(append(kinds.All(), user.Kind.MustDefine(), product.Kind.MustDefine())...)
	if err != nil {
		b.Fatal(err)
	}
	conn := testnode.Serve(b, node.ProcessOptions{Options: node.Options{Shards: 4, Catalog: kinds}}).Conn
	api := appv1.NewAppServiceClient(conn)
	check := func(_ any, err error) {
		if err != nil {
			b.Fatal(err)
		}
	}
	send := func(event string, all []string) {
		for events := range slices.Chunk(all, 1000) {
			check(api.SendEvents(b.Context(),
				&appv1.SendEventsRequest{App: "store", Event: event, Events: events, WaitAll: true}))
		}
	}
	check(api.ApplyApp(b.Context(), &appv1.ApplyAppRequest{Source: rankedApp}))
	var catalog, viewed []string
	for item := range items {
		catalog = append(catalog, fmt.Sprintf(`{"item":%d,"price":%d,"stock":%d}`, item, item%97, item%10))
	}
	popularity := rand.NewZipf(rand.New(rand.NewPCG(1, 1)), 1.01, 10, items-1)
	var wg sync.WaitGroup
	for i := range views {
		item := fmt.Sprint(popularity.Uint64())
		viewed = append(viewed, fmt.Sprintf(`{"visitor":%d,"item":%s}`, i%visitors, item))
		wg.Go(func() {
			check(client.Ask(b.Context(), conn, fmt.Sprint("user/", i%visitors), &userv1.Viewed{Product: item}, nil))
		})
		if i%100 == 99 {
			wg.Wait()
		}
	}
	send("catalog", catalog)
	send("view", viewed)

	var next atomic.Int64
	rank := func(event string) (*appv1.Ranking, error) {
		res, err := api.Rank(b.Context(),
			&appv1.RankRequest{App: "store", Event: event, Json: fmt.Sprintf(`{"visitor":%d}`, next.Add(1)%visitors)})
		return res.GetRanking(), err
	}
	for i, trained := 0, false; i < 1000 || !trained; i++ {
		list, err := rank("learnt")
		check(nil, err)
		trained = !list.Fallback
		send("click", []string{fmt.Sprintf(`{"list":%q,"item":%q}`, list.Id, list.Items[i%7].Key)})
	}
	b.Run("builtin", func(b *testing.B) {
		runOpenLoop(b, func(int) error {
			grain := fmt.Sprint("user/", next.Add(1)%visitors)
			_, err := client.Query(b.Context(), conn, grain, &userv1.Recommend{}, &userv1.Recommendations{})
			return err
		}, nil)
	})
	for _, event := range []string{"plain", "learnt"} {
		b.Run(event, func(b *testing.B) {
			var candidates atomic.Uint32
			runOpenLoop(b, func(int) error {
				list, err := rank(event)
				candidates.Add(list.GetCandidates())
				return err
			}, nil)
			b.ReportMetric(float64(candidates.Load())/float64(b.N), "candidates/op")
		})
	}
}
