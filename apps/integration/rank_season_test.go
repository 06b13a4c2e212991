package integration

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/simtime"
	"github.com/granary-dev/granary/test/testkit/testclient"
)

var shopSeed = flag.Uint64("shop-seed", testkit.Seed(), "the seed of TestShopForSixtyDays")

const (
	seasonStale    = 50 * time.Millisecond
	seasonVisitors = 40
	seasonApp      = `
app: store
edition: 2
events:
  catalog:
    time: at
    fields: {at: time, item: string, parent: string, categories: [string], stock: int, sale: int}
    replaces: true
  view: {fields: {at: time, visitor: string, item: string}, time: at}
  order: {fields: {at: time, visitor: string, items: [string]}, time: at}
  home: {fields: {at: time, visitor: string, sales_only: bool}, time: at}
  shelf: {fields: {at: time, visitor: string, category: string, sales_only: bool}, time: at}
  related: {fields: {at: time, page: string}, time: at}
entities:
  visitor: {key: visitor, features: {seen: {last: view.item, n: 8}, bought: {last: order.items, n: 100}}}
  item:
    key: item
    features:
      parent: {last: catalog.parent}
      categories: {last: catalog.categories}
      stock: {last: catalog.stock}
      sale: {last: catalog.sale}
      age: {since_first: catalog}
      visitors: {distinct: view.visitor, over: 7d}
      also: {together: view.item, by: visitor, damped: true}
rank:
  related: {each: item, from: {item.also: page}, exclude: page, stale: 50ms}
  home:
    from: [{item.also: visitor.seen}, {current: item.visitors}]` + seasonFilters + `
  shelf:
    from: [{current: item.age, order: ascending, match: {item.categories: category}}]` + seasonFilters
	seasonFilters = `
    each: item
    exclude: visitor.bought
    where: item.stock > 0 && (!sales_only || has(item.sale))
    at_most: {item.parent: 1}
    candidates: 20
    explore: 0.1
    stale: 50ms`
)

type shopGateway struct {
	appv1.AppServiceClient
	appv1.CatalogServiceClient
}

// season runs a shop on three nodes, and compares each list with a model.
type season struct {
	*cluster
	shopModel
	random   *rand.Rand
	gateways [3]shopGateway
	// These count what the run has made so far.
	day, items, calls, batches int
	// removed has the rows that were deleted or left out of a feed.
	removed []*shopRow
	cases   map[string]int
}

func TestShopForSixtyDays(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		s := &season{cluster: newCluster(t, 3, nil), random: rand.New(rand.NewPCG(*shopSeed, 0)),
			shopModel: shopModel{map[int]*shopRow{}, map[int][]int{}}, cases: map[string]int{}}
		s.connect()
		s.ApplySource("store", seasonApp)
		s.addProducts(50)
		for s.day = 1; s.day <= 60; s.day++ {
			s.editCatalog()
			s.sendFeed()
			s.sendViews()
			best := s.serveVisitors()
			s.trade(best)
			s.disturb()
			s.serveVisitors()
		}
		t.Log(s.cases)
		for _, name := range []string{"full", "short", "next page", "explored", "related"} {
			if s.cases[name] < 60 {
				t.Errorf("the case %q occurred only %d times", name, s.cases[name])
			}
		}
		if s.cases["unrelated"] > s.cases["related"]/10 {
			t.Errorf("the crawlers have replaced the related items: %v", s.cases)
		}
		s.stopAndVerify()
	})
}

func (s *season) connect() {
	for i, p := range s.procs {
		conn, err := testclient.Dial(p.Addr())
		s.Must(err)
		s.T.Cleanup(func() { _ = conn.Close() })
		s.gateways[i] = shopGateway{appv1.NewAppServiceClient(conn), appv1.NewCatalogServiceClient(conn)}
	}
}

// nextCall returns the running nodes in turn, each time with a new id.
func (s *season) nextCall() (_ shopGateway, id string) {
	for {
		s.calls++
		if node := s.calls % len(s.gateways); s.procs[node] != nil {
			return s.gateways[node], strconv.Itoa(s.calls)
		}
	}
}

// disturb comes between a change of the catalogue and the first list that must reflect it.
func (s *season) disturb() {
	switch s.day {
	case 15:
		s.kill(s.leader(1))
	case 20:
		s.start(slices.Index(s.procs, nil))
		s.connect()
	case 30:
		s.Split(1)
	case 45:
		for i := range s.procs {
			s.kill(i)
		}
		s.start(0, 1, 2)
		s.connect()
	}
}

// withTime adds the event time to an object. It stands still during the lists, so that they use the nodes' caches.
func (s *season) withTime(object string) string {
	return fmt.Sprintf(`{"at":%d,%s`, 1_700_000_000+s.day*86_400+s.batches, object[1:])
}

func (s *season) emit(event string, events ...string) {
	api, id := s.nextCall()
	s.batches++
	for i := range events {
		events[i] = s.withTime(events[i])
	}
	req := &appv1.SendEventsRequest{App: "store", Event: event, Events: events, BatchId: id, WaitAll: true}
	s.Retry(codes.OK, func() error { return errorOf(api.SendEvents(s.T.Context(), req)) })
}

func (s *season) listed() []int { return slices.Sorted(maps.Keys(s.catalog)) }

func (s *season) randomRow() *shopRow { return s.catalog[s.listed()[s.random.IntN(len(s.catalog))]] }

func (s *season) randomCategories() (names []string) {
	for _, n := range s.random.Perm(shopCategories)[:1+s.random.IntN(2)] {
		names = append(names, fmt.Sprint("c", n))
	}
	return names
}

func (s *season) addProducts(n int) {
	for range n {
		categories := s.randomCategories()
		for range sizesPerProduct {
			s.catalog[s.items] = &shopRow{Item: s.items, Parent: productOf(s.items), Categories: categories, Stock: 1}
			s.items++
		}
	}
}

func (s *season) removeRow() *shopRow {
	row := s.randomRow()
	delete(s.catalog, row.Item)
	s.removed = append(s.removed, row)
	return row
}

// editCatalog makes the changes that only the next feed reports.
func (s *season) editCatalog() {
	s.addProducts(1)
	if len(s.removed) > 0 {
		i := s.random.IntN(len(s.removed))
		s.catalog[s.removed[i].Item] = s.removed[i]
		s.removed = slices.Delete(s.removed, i, i+1)
	}
	for range 3 {
		s.removeRow()
		s.randomRow().Categories = s.randomCategories()
		s.randomRow().Sale = 1 + s.random.IntN(50)
	}
	for range 30 {
		row := s.randomRow()
		row.Stock, row.Sale = 1+s.random.IntN(9), 0
	}
}

// sendFeed makes the calls of an import with --complete.
func (s *season) sendFeed() {
	var rows []string
	for _, item := range s.listed() {
		rows = append(rows, toJSON(s.catalog[item]))
	}
	s.emit("catalog", rows...)

	api, _ := s.nextCall()
	req := &appv1.ListItemsRequest{App: "store", Event: "catalog"}
	removal := &appv1.RemoveItemsRequest{App: "store", Event: "catalog"}
	for more := true; more; more = req.PageToken != "" {
		var page *appv1.ListItemsResponse
		s.Retry(codes.OK, func() (err error) {
			page, err = api.ListItems(s.T.Context(), req)
			return err
		})
		for _, item := range page.Items {
			if s.catalog[s.number(item.Key)] == nil {
				removal.Items = append(removal.Items, item)
			}
		}
		req.PageToken = page.NextPageToken
	}
	if len(removal.Items) > 0 {
		s.Retry(codes.OK, func() error { return errorOf(api.RemoveItems(s.T.Context(), removal)) })
	}
}

func (s *season) number(key string) int {
	item, err := strconv.Atoi(key)
	s.Must(err)
	return item
}

// sendViews also views items that have left the catalogue, which must not bring them back.
func (s *season) sendViews() {
	var views []string
	view := func(visitor any, item int) {
		views = append(views, toJSON(map[string]any{"visitor": visitor, "item": item}))
	}
	for range 6 {
		visitor := s.random.IntN(seasonVisitors)
		liked := slices.DeleteFunc(s.random.Perm(s.items), func(item int) bool { return styleOf(item) != visitor%shopStyles })
		for _, item := range liked[:5] {
			view(visitor, item)
		}
	}
	crawled := s.day >= 30 && s.day%6 == 0
	for item := 0; crawled && item < s.items; item++ {
		view("crawler", item)
	}
	s.emit("view", views...)
	if crawled {
		s.countRelated()
	}
}

// countRelated looks at old items, which have had time to get their pairs.
func (s *season) countRelated() {
	for _, page := range s.random.Perm(150)[:10] {
		for _, item := range s.itemsOf(s.rank("related", map[string]int{"page": page, "limit": 3})) {
			if styleOf(item) == styleOf(page) {
				s.cases["related"]++
			} else {
				s.cases["unrelated"]++
			}
		}
	}
}

// trade sells out some items, updates one many times, moves one and deletes one.
func (s *season) trade(sold []int) {
	var rows []string
	for _, item := range sold {
		s.catalog[item].Stock = 0
		rows = append(rows, toJSON(s.catalog[item]))
	}
	busy := s.randomRow()
	busy.Categories = s.randomCategories()
	for stock := 25; stock > 0; stock-- {
		busy.Stock = stock
		rows = append(rows, toJSON(busy))
	}
	s.emit("catalog", rows...)

	visitor := s.random.IntN(seasonVisitors)
	lines := []int{busy.Item, s.randomRow().Item, s.randomRow().Item}
	s.bought[visitor] = append(s.bought[visitor], lines...)
	s.emit("order", toJSON(map[string]any{"visitor": visitor, "items": lines}))

	if s.day%5 == 0 {
		api, _ := s.nextCall()
		req := &appv1.DeleteEntityRequest{App: "store", Entity: "item", Key: strconv.Itoa(s.removeRow().Item)}
		s.Retry(codes.OK, func() error { return errorOf(api.DeleteEntity(s.T.Context(), req)) })
	}
}

// serveVisitors returns the list of a visitor without a history, which has the best sellers.
func (s *season) serveVisitors() []int {
	time.Sleep(seasonStale) // until then, a list may have the earlier state
	for i := range 4 {
		req := shopRequest{Visitor: s.random.IntN(seasonVisitors), SalesOnly: s.random.IntN(3) == 0,
			Limit: 5 + s.random.IntN(10)}
		event := "home"
		if i > 0 {
			event, req.Category = "shelf", s.randomCategories()[0]
		}
		s.browse(event, req, 1+s.random.IntN(3))
	}
	return s.browse("home", shopRequest{Visitor: seasonVisitors + s.day, Limit: 10}, 1)
}

// browse checks some pages of one list. A degraded page must obey the filters, and is then requested again.
func (s *season) browse(event string, req shopRequest, pages int) (items []int) {
	check := func(err error) {
		if err != nil {
			s.T.Fatalf("-shop-seed %d, day %d, %s %+v: %v", *shopSeed, s.day, event, req, err)
		}
	}
	for page := range pages {
		var list *appv1.Ranking
		testkit.Eventually(s.T, "a list that is not degraded", func() bool {
			list = s.rank(event, req)
			check(s.checkAllowed(req, slices.Concat(items, s.itemsOf(list))))
			return len(list.Unavailable) == 0
		})
		items = append(items, s.itemsOf(list)...)
		s.cases["next page"] += min(1, page)
		if len(list.Items) < req.Limit || list.NextPageToken == "" {
			s.cases["short"]++
			check(s.checkExhausted(req, items))
			break
		}
		s.cases["full"]++
		req.PageToken = list.NextPageToken
	}
	return items
}

func (s *season) rank(event string, request any) (list *appv1.Ranking) {
	api, id := s.nextCall()
	req := &appv1.RankRequest{App: "store", Event: event, Json: s.withTime(toJSON(request)), RequestId: id}
	s.Retry(codes.OK, func() error {
		res, err := api.Rank(s.T.Context(), req)
		list = res.GetRanking()
		return err
	})
	s.cases["degraded"] += min(1, len(list.Unavailable))
	if slices.ContainsFunc(list.Items, (*appv1.RankedItem).GetExplored) {
		s.cases["explored"]++
	}
	return list
}

func (s *season) itemsOf(list *appv1.Ranking) (items []int) {
	for _, shown := range list.Items {
		items = append(items, s.number(shown.Key))
	}
	return items
}
