package integration

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/granary-dev/granary/apps"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains/app"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/simtime"
)

const shopApp = `
app: store
edition: 2
events:
  view: {fields: {id: string, at: time, visitor: string, item: string, price: double}, id: id, time: at}
  catalog: {fields: {at: time, item: string, category: string, price: double, stock: int}, time: at}
  click: {fields: {at: time, list: string, item: string}, time: at}
  home: {fields: {id: string, at: time, visitor: string, category: string, max_price: double}, id: id, time: at}
entities:
  visitor: {key: visitor, features: {seen: {last: view.item, n: 8}, budget: {avg: view.price}}}
  item:
    key: item
    features:
      stock: {last: catalog.stock}
      price: {last: catalog.price}
      also: {together: view.item, by: visitor}
  shelf: {key: category, features: {fresh: {last: catalog.item, n: 100}}}
derive:
  gap: item.price - visitor.budget
labels:
  clicked: {of: home, by: click.list, item: click.item, otherwise: false, after: 4s}
models:
  ctr: {learn: clicked}
rank:
  home:
    each: item
    from: [{item.also: visitor.seen}, shelf.fresh]
    exclude: visitor.seen
    where: item.stock > 0 && item.price <= max_price
    score: {control: source.score, learnt: ctr}
    split: visitor
    explore: 0.1
    stale: 3s`

// seededShop has visitors who like the items near their budget, and who look at the first positions most.
type seededShop struct {
	*cluster
	gateways []*apps.Services
	// now is the event time in seconds.
	now     int64
	soldOut map[int]int64
	seen    map[int][]int

	mu          sync.Mutex
	impressions map[int]int64
	variants    map[int]string
	clicks      int64
}

func shopPrice(item int) int     { return 10 + item*37%90 }
func shopBudget(visitor int) int { return 15 + visitor*13%70 }

func (s *seededShop) emit(event string, events ...string) {
	testkit.SucceedsSoon(s.T, func() error {
		return errorOf(s.gateways[0].Ingest.Send(s.T.Context(),
			&appv1.SendEventsRequest{App: "store", Event: event, Events: events, WaitAll: true}))
	})
}

func (s *seededShop) catalog(item, stock int) string {
	return fmt.Sprintf(`{"at":%d,"item":%d,"category":"all","price":%d,"stock":%d}`, s.now, item, shopPrice(item), stock)
}

// visit checks one list, and returns its clicks.
func (s *seededShop) visit(number, visitor int) (clicks []string) {
	req := &appv1.RankRequest{App: "store", Event: "home", Json: fmt.Sprintf(
		`{"id":%d,"at":%d,"visitor":%d,"category":"all","max_price":90,"limit":5}`, number, s.now, visitor)}
	res, err := s.gateways[number%2].Rankings.Rank(s.T.Context(), req)
	for start := time.Now(); err != nil && time.Since(start) < testkit.Timeout; {
		time.Sleep(20 * time.Millisecond)
		res, err = s.gateways[number%2].Rankings.Rank(s.T.Context(), req)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	list, random := res.GetRanking(), rand.New(rand.NewPCG(1, uint64(number)))
	s.variants[visitor] = cmp.Or(s.variants[visitor], list.GetVariant())
	if err != nil || list.Variant != s.variants[visitor] || len(list.Items) < 5 && len(list.Unavailable) == 0 {
		s.T.Errorf("%s in variant %s: got %v, %v", req.Json, s.variants[visitor], list, err)
	}
	for position, shown := range list.GetItems() {
		item, _ := strconv.Atoi(shown.Key)
		since, soldOut := s.soldOut[item]
		if soldOut && s.now-since >= 3 || shopPrice(item) > 90 || slices.Contains(s.seen[visitor], item) {
			s.T.Errorf("%s got the filtered item %d", req.Json, item)
		}
		s.impressions[item]++
		chance := 0.03
		if gap := shopPrice(item) - shopBudget(visitor); max(gap, -gap) <= 8 {
			chance = 0.7
		}
		if random.Float64() < chance/float64(1+position) {
			s.clicks++
			clicks = append(clicks, fmt.Sprintf(`{"at":%d,"list":%q,"item":%d}`, s.now, list.Id, item))
		}
	}
	return clicks
}

func (s *seededShop) open(items, visitors int) {
	var catalog, views []string
	for item := range items {
		catalog = append(catalog, s.catalog(item, 5))
	}
	random := rand.New(rand.NewPCG(1, 0))
	for visitor := range visitors {
		s.seen[visitor] = random.Perm(items)[:3]
		for _, item := range s.seen[visitor] {
			views = append(views, fmt.Sprintf(`{"id":%d,"at":%d,"visitor":%d,"item":%[1]d,"price":%[4]d}`,
				item, s.now, visitor, shopBudget(visitor)))
		}
	}
	s.emit("catalog", catalog...)
	s.emit("view", views...)
}

func TestAppShopThroughAFailover(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		const items, visitors, rounds, concurrent = 60, 300, 40, 30
		s := &seededShop{cluster: newCluster(t, 3, nil), now: 1_700_000_000, soldOut: map[int]int64{},
			seen: map[int][]int{}, impressions: map[int]int64{}, variants: map[int]string{}}
		s.ApplySource("store", shopApp)
		victim := s.leader(1)
		for _, p := range slices.Delete(slices.Clone(s.procs[:3]), victim, victim+1) {
			s.gateways = append(s.gateways, apps.New(s.Catalog, p.Node().Router(), shardcall.SystemClock{}))
		}
		s.open(items, visitors)
		for round := range rounds {
			s.now += 2
			if round%4 == 0 {
				s.soldOut[round] = s.now
				s.emit("catalog", s.catalog(round, 0), s.catalog(items+round/4, 5))
			}
			var wg sync.WaitGroup
			clicks := make([][]string, concurrent)
			for i := range clicks {
				number := round*concurrent + i
				wg.Go(func() { clicks[i] = s.visit(number, number%visitors) })
			}
			if round == rounds/3 {
				s.kill(victim)
			}
			wg.Wait()
			s.emit("click", slices.Concat(clicks...)...)
			if round == rounds/3 {
				time.Sleep(app.MaxAge) // for the nodes' copies of the model
			}
		}
		for item := items; item < items+rounds/4; item++ {
			if s.impressions[item] == 0 && shopPrice(item) <= 90 {
				t.Errorf("the new item %d was never shown", item)
			}
		}
		s.start(victim)
		s.expectResult(rounds * concurrent)
		s.stopAndVerify()
	})
}

func (s *seededShop) expectResult(lists int64) {
	var control, learnt *appv1.VariantStats
	testkit.SucceedsSoon(s.T, func() error {
		res, err := s.Apps().GetAppStats(s.T.Context(), &appv1.GetAppStatsRequest{App: "store"})
		if err != nil || len(res.Unavailable) > 0 {
			return errors.Join(errors.New("no complete figures"), err)
		}
		control, learnt = res.Experiments[0].Variants[0], res.Experiments[0].Variants[1]
		if control.Lists+learnt.Lists != lists || control.Rates[0].Positives+learnt.Rates[0].Positives != s.clicks {
			return fmt.Errorf("after %d lists and %d clicks, got %v", lists, s.clicks, res.Experiments)
		}
		return nil
	})
	s.T.Logf("control: %v\nlearnt: %v", control, learnt)
	s.Expect(learnt.Rates[0].Verdict, "higher")
	for item, want := range s.impressions {
		s.expectItemFeature(strconv.Itoa(item), "home_impressions", want)
	}
}
