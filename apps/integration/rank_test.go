package integration

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/apps"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/node/backup"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/sample"
	"github.com/granary-dev/granary/test/testkit/simtime"
	"github.com/granary-dev/granary/test/testkit/testclient"
)

func newSearchCluster(t *testing.T) *cluster {
	c := newCluster(t, 1, nil)
	c.ApplySource("store", sample.SearchApp)
	for _, item := range []string{"a", "b", "c"} {
		c.SendToStore("catalog", `{"item":%q,"category":"x","stock":1}`, item)
	}
	return c
}

func (c *cluster) rankHome(id, json string) (list *appv1.Ranking) {
	c.T.Helper()
	c.Retry(codes.OK, func() error {
		res, err := c.Apps().Rank(c.T.Context(),
			&appv1.RankRequest{App: "store", Event: "home", Json: json, RequestId: id, Fresh: true})
		list = res.GetRanking()
		return err
	})
	return list
}

func (c *cluster) expectItemFeature(item, feature string, want int64) {
	c.T.Helper()
	testkit.SucceedsSoon(c.T, func() error {
		res, err := c.Apps().GetFeatures(c.T.Context(),
			&appv1.GetFeaturesRequest{App: "store", Entity: "item", Keys: []string{item}, Features: []string{feature}})
		if err == nil && res.Rows[0].Values[0].GetIntValue() != want {
			return fmt.Errorf("%s of %s is %v, want %d", feature, item, res.Rows[0], want)
		}
		return err
	})
}

func TestAppListSurvives(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		const request = `{"visitor":"ada","category":"x"}`
		c := newSearchCluster(t)
		a, err := c.Services().Registry.LoadFresh(t.Context(), "store")
		c.Must(err)
		sampler := app.ModelGrain(plan.LabelKey("store", a.Active.Labels[0].Id)) // without samples, the case is an index
		c.Must(c.Services().Grains.Ask(t.Context(), sampler, &fraudv1.Sampler{Mass: 1e30}, nil))
		first := c.rankHome("1", request)
		c.Expect(sample.RankedKeys(first), "cba")
		c.SendToStore("catalog", `{"item":"b","stock":0}`)
		check := func(item string) {
			t.Helper()
			if again := c.rankHome("1", request); !proto.Equal(again, first) {
				t.Errorf("got %v, but a retry gets %v", first, again)
			}
			for range 2 {
				c.SendToStore("clicked_label", `{"id":%q,"item":%q}`, first.Id, item)
			}
			c.expectItemFeature(item, "clicks", 1)
			c.expectItemFeature(item, "seen", 1)
		}
		c.compact()
		c.restartAfter(time.Hour)
		c.SendToStore("clicked_label", `{"id":%q,"item":"unshown"}`, first.Id)
		check("a")
		c.Split(1)
		c.Split(2)
		check("b")
		r := testclient.NewRepository(t)
		c.BackUp(r)
		c.dirs[0] = c.Restore(r, backup.RestoreOptions{})
		c.restartAfter(0)
		check("c")
		c.expectItemFeature("unshown", "clicks", 0)
		c.Expect(sample.RankedKeys(c.rankHome("2", request)), "ca")
		c.Retry(codes.AlreadyExists, func() error {
			return errorOf(c.Apps().Rank(t.Context(),
				&appv1.RankRequest{App: "store", Event: "home", Json: `{"visitor":"ada"}`, RequestId: "1"}))
		})
		c.stopAndVerify()
	})
}

func TestAppRankingAndDeletion(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newSearchCluster(t)
		c.rankHome("1", `{"visitor":"ada","category":"x"}`)
		for _, req := range []*appv1.DeleteEntityRequest{{Entity: "visitor", Key: "ada"}, {Entity: "item", Key: "b"}} {
			req.App = "store"
			c.Retry(codes.OK, func() error { return errorOf(c.Apps().DeleteEntity(t.Context(), req)) })
		}
		c.Expect(fmt.Sprint(c.StoredKeys(app.CaseKind)), "[]")
		c.Expect(sample.RankedKeys(c.rankHome("2", `{"category":"x","items":["new"]}`)), "newca")
		c.SendToStore("catalog", `{"item":"b","category":"x","stock":1}`)
		c.Expect(sample.RankedKeys(c.rankHome("3", `{"category":"x"}`)), "bca")
	})
}

func TestAppRankingWithAShardDown(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newSearchCluster(t)
		router := &testclient.SilentShard{Router: c.Router}
		s := apps.New(c.Catalog, router, shardcall.SystemClock{})
		shardOf := func(key string) uint64 { return router.Table().Shard("", app.EntityKind, "store/"+key) }
		reachable := ""
		for _, item := range "abcdefgh" {
			c.SendToStore("catalog", `{"item":"%c","stock":1}`, item)
			if shardOf("item/"+string(item)) == shardOf("visitor/ada") {
				reachable += string(item)
			}
		}
		rank := func() *appv1.Ranking {
			res, err := s.Rankings.Rank(t.Context(), &appv1.RankRequest{App: "store", Event: "home",
				Json: `{"visitor":"ada","items":["a","b","c","d","e","f","g","h"]}`})
			c.Must(err)
			return res.Ranking
		}
		isComplete := func() bool { return sample.RankedKeys(rank()) == "abcdefgh" }
		testkit.Eventually(t, "a complete list", isComplete)
		router.Shard = 3 - shardOf("visitor/ada")
		time.Sleep(200 * time.Millisecond)
		if list := rank(); len(list.Items) > len(reachable) || !slices.Contains(list.Unavailable, "item") {
			t.Errorf("only %q are available, but got %v", reachable, list)
		}
		testkit.Eventually(t, "the available items", func() bool { return sample.RankedKeys(rank()) == reachable })
		router.Shard = 0
		testkit.Eventually(t, "a complete list again", isComplete)
	})
}
