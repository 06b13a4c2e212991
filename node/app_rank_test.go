package node

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/node/backup"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
	"github.com/granary-dev/granary/test/testkit"
)

const searchApp = `
app: store
edition: 2
events:
  catalog: {fields: {item: string, category: string, stock: int}}
  home: {fields: {visitor: string, category: string}}
lists: {hidden: {type: string}}
labels: {clicked: {of: home_shown, otherwise: false}}
entities:
  visitor: {key: visitor, features: {lists: {count: home}}}
  item: {key: item, features: {stock: {last: catalog.stock}, seen: {count: home_shown}, clicks: {count: clicked}}}
  shelf: {key: category, stale: 1ms, features: {fresh: {last: catalog.item, n: 20}}}
rank:
  home:
    each: item
    from: [request, shelf.fresh]
    where: "!(item in lists.hidden) && (!has(item.stock) || item.stock > 0)"
    stale: 200ms`

func newSearchCluster(t *testing.T) appCluster {
	c := newAppCluster(t, 1, nil)
	c.applySource("store", searchApp)
	for _, item := range []string{"a", "b", "c"} {
		c.sendToStore("catalog", `{"item":%q,"category":"x","stock":1}`, item)
	}
	return c
}

func (c appCluster) sendToStore(event, format string, args ...any) {
	c.t.Helper()
	req := &appv1.SendEventsRequest{App: "store", Event: event, WaitAll: true,
		Events: []string{fmt.Sprintf(format, args...)}}
	c.retry(codes.OK, func() error { return errorOf(c.api().SendEvents(c.t.Context(), req)) })
}

func rankedKeys(r *appv1.Ranking) (keys string) {
	for _, item := range r.GetItems() {
		keys += item.Key
	}
	return keys
}

func (c appCluster) rankHome(id, json string) (list *appv1.Ranking) {
	c.t.Helper()
	c.retry(codes.OK, func() error {
		res, err := c.api().Rank(c.t.Context(),
			&appv1.RankRequest{App: "store", Event: "home", Json: json, RequestId: id, Fresh: true})
		list = res.GetRanking()
		return err
	})
	return list
}

func (c appCluster) expectItemFeature(item, feature string, want int64) {
	c.t.Helper()
	testkit.SucceedsSoon(c.t, func() error {
		res, err := c.api().GetFeatures(c.t.Context(),
			&appv1.GetFeaturesRequest{App: "store", Entity: "item", Keys: []string{item}, Features: []string{feature}})
		if err == nil && res.Rows[0].Values[0].GetIntValue() != want {
			return fmt.Errorf("%s of %s is %v, want %d", feature, item, res.Rows[0], want)
		}
		return err
	})
}

func TestAppListSurvives(t *testing.T) {
	const request = `{"visitor":"ada","category":"x"}`
	c := newSearchCluster(t)
	a, err := c.service().Registry.LoadFresh(t.Context(), "store")
	c.must(err)
	sampler := app.ModelGrain(plan.LabelKey("store", a.Active.Labels[0].Id)) // without samples, the case is an index
	c.must(c.service().Grains.Ask(t.Context(), sampler, &fraudv1.Sampler{Mass: 1e30}, nil))
	first := c.rankHome("1", request)
	c.expect(rankedKeys(first), "cba")
	c.sendToStore("catalog", `{"item":"b","stock":0}`)
	check := func(item string) {
		t.Helper()
		if again := c.rankHome("1", request); !proto.Equal(again, first) {
			t.Errorf("got %v, but a retry gets %v", first, again)
		}
		for range 2 {
			c.sendToStore("clicked_label", `{"id":%q,"item":%q}`, first.Id, item)
		}
		c.expectItemFeature(item, "clicks", 1)
		c.expectItemFeature(item, "seen", 1)
	}
	c.compact()
	c.restartAfter(time.Hour)
	c.sendToStore("clicked_label", `{"id":%q,"item":"unshown"}`, first.Id)
	check("a")
	c.split(0, 1)
	c.split(0, 2)
	check("b")
	b, r := bank{three: c.three, conn: c.conn}, newRepository(t)
	b.backUp(r)
	c.dirs[0] = b.restore(r, backup.RestoreOptions{})
	c.restartAfter(0)
	check("c")
	c.expectItemFeature("unshown", "clicks", 0)
	c.expect(rankedKeys(c.rankHome("2", request)), "ca")
	c.retry(codes.AlreadyExists, func() error {
		return errorOf(c.api().Rank(t.Context(),
			&appv1.RankRequest{App: "store", Event: "home", Json: `{"visitor":"ada"}`, RequestId: "1"}))
	})
	c.stopAndVerify()
}

func TestAppRankingAndDeletion(t *testing.T) {
	c := newSearchCluster(t)
	c.rankHome("1", `{"visitor":"ada","category":"x"}`)
	for _, req := range []*appv1.DeleteEntityRequest{{Entity: "visitor", Key: "ada"}, {Entity: "item", Key: "b"}} {
		req.App = "store"
		c.retry(codes.OK, func() error { return errorOf(c.api().DeleteEntity(t.Context(), req)) })
	}
	c.expect(fmt.Sprint(c.storedKeys(app.CaseKind)), "[]")
	c.expect(rankedKeys(c.rankHome("2", `{"category":"x","items":["new"]}`)), "newca")
	c.sendToStore("catalog", `{"item":"b","category":"x","stock":1}`)
	c.expect(rankedKeys(c.rankHome("3", `{"category":"x"}`)), "bca")
}

// silentShard never responds to the reads of one shard.
type silentShard struct {
	routing.Router
	shard uint64
}

func (r *silentShard) Read(shard uint64, read *actors.Read) error {
	if shard == r.shard {
		return nil
	}
	return r.Router.Read(shard, read)
}

func TestAppRankingWithAShardDown(t *testing.T) {
	c := newSearchCluster(t)
	router := &silentShard{Router: c.procs[0].node.Router()}
	s := apps.New(c.procs[0].node.opts.Catalog, router, shardcall.SystemClock{})
	shardOf := func(key string) uint64 { return router.Table().Shard("", app.EntityKind, "store/"+key) }
	reachable := ""
	for _, item := range "abcdefgh" {
		c.sendToStore("catalog", `{"item":"%c","stock":1}`, item)
		if shardOf("item/"+string(item)) == shardOf("visitor/ada") {
			reachable += string(item)
		}
	}
	rank := func() *appv1.Ranking {
		res, err := s.Rankings.Rank(t.Context(), &appv1.RankRequest{App: "store", Event: "home",
			Json: `{"visitor":"ada","items":["a","b","c","d","e","f","g","h"]}`})
		c.must(err)
		return res.Ranking
	}
	isComplete := func() bool { return rankedKeys(rank()) == "abcdefgh" }
	testkit.Eventually(t, "a complete list", isComplete)
	router.shard = 3 - shardOf("visitor/ada")
	time.Sleep(200 * time.Millisecond)
	if list := rank(); len(list.Items) > len(reachable) || !slices.Contains(list.Unavailable, "item") {
		t.Errorf("only %q are available, but got %v", reachable, list)
	}
	testkit.Eventually(t, "the available items", func() bool { return rankedKeys(rank()) == reachable })
	router.shard = 0
	testkit.Eventually(t, "a complete list again", isComplete)
}

func TestIdleNodeHidesABlockedItemWithoutTheListsShard(t *testing.T) {
	c := newSearchCluster(t)
	n := c.procs[0].node
	router := &silentShard{Router: n.Router()}
	s := apps.New(n.opts.Catalog, router, shardcall.SystemClock{})
	s.Registry.LastCopy = n.engine.Lookups.Last
	down := router.Table().Shard("", app.ListsKind, "store")
	reachable := func(entity string) (keys []string) {
		for _, key := range strings.Split("abcdefghijklmnop", "") {
			if router.Table().Shard("", app.EntityKind, "store/"+entity+"/"+key) != down {
				keys = append(keys, key)
			}
		}
		return keys
	}
	items := reachable("item")[:2]
	for _, item := range items {
		c.sendToStore("catalog", `{"item":%q,"stock":1}`, item)
	}
	request := fmt.Sprintf(`{"visitor":%q,"items":[%q,%q]}`, reachable("visitor")[0], items[0], items[1])
	rank := func() *appv1.Ranking {
		res, _ := s.Rankings.Rank(t.Context(), &appv1.RankRequest{App: "store", Event: "home", Json: request})
		return res.GetRanking()
	}
	testkit.Eventually(t, "both items", func() bool { return rankedKeys(rank()) == items[0]+items[1] })

	block := &appv1.ChangeListsRequest{App: "store", Name: "item", Keys: items[:1],
		Action: appv1.ListAction_LIST_ACTION_BLOCK}
	c.retry(codes.OK, func() error { return errorOf(c.api().ChangeLists(t.Context(), block)) })
	router.shard = down
	testkit.Eventually(t, "a list with only the other item", func() bool {
		list := rank()
		return slices.Contains(list.GetUnavailable(), "lists") && rankedKeys(list) == items[1]
	})

	// A node that has the app but has never read its blocks returns no list.
	router.shard = 0
	s = apps.New(n.opts.Catalog, router, shardcall.SystemClock{})
	a, err := s.Registry.Load(t.Context(), "store")
	c.must(err)
	router.shard = down
	list, _, err := s.Rankings.Preview(t.Context(), a, &appv1.PreviewEventRequest{Event: "home", Json: request})
	if status.Code(err) != codes.Unavailable {
		t.Errorf("got %v, %v", list, err)
	}
}
