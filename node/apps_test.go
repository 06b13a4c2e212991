package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/granary-dev/granary/apps"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/kinds"
	"github.com/granary-dev/granary/grains/system/queue"
	"github.com/granary-dev/granary/internal/version"
	"github.com/granary-dev/granary/persistence/retention"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	entityv1 "github.com/granary-dev/granary/proto/granary/entity/v1"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/sample"
	"github.com/granary-dev/granary/test/testkit/simtime"
	"github.com/granary-dev/granary/test/testkit/testclient"
)

// appCluster serves the tests of apps that need a node's internals. The others are in apps/integration.
type appCluster struct{ *aging }

func newAppCluster(t *testing.T, nodes int) appCluster {
	c := appCluster{&aging{retaining: &retaining{archiving: newArchiving(t, nodes)}}}
	c.shards = 2
	c.tune = func(o *ProcessOptions) {
		all, err := grains.NewCatalog(append(slices.Concat(queue.Kinds(), kinds.All()), retention.Kind.MustDefine())...)
		c.must(err)
		o.Catalog, o.Archive.SealAge, o.Archive.RewriteInterval = all, time.Hour, oneDay
		o.Archive.RetryInterval = 100 * time.Millisecond
	}
	c.start([]int{0, 1, 2}[:nodes]...)
	if nodes > 1 {
		c.settled(nodes)
	}
	c.dial()
	return c
}

func TestBacktestRunsOnOtherLeaders(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newAppCluster(t, 3)
		source := strings.NewReplacer("models: {own: {learn: fraud}}", "", "> 100", "> 2").Replace(sample.DecidingApp)
		c.ApplySource("pay", source)
		var payments []string
		for i := range 60 {
			payments = append(payments, sample.Payment(i, fmt.Sprint(i%12), "s"))
		}
		c.SendPayments("pay", payments...)
		c.Label("0", "13", "26", "59")
		c.compact()
		const name = "granary.entity.v1/Backtest"
		request := &appv1.BacktestAppRequest{Source: strings.Replace(source, "> 2", "> 0", 1)}
		backtest := func() (report *appv1.BacktestReport) {
			c.Retry(codes.OK, func() error {
				stream, err := appv1.NewBacktestServiceClient(c.Conn).BacktestApp(t.Context(), request)
				for err == nil {
					var res *appv1.BacktestAppResponse
					res, err = stream.Recv()
					if res.GetReport() != nil {
						report = res.Report
					}
				}
				if errors.Is(err, io.EOF) {
					return nil
				}
				return err
			})
			return report
		}
		tasks := func(i int) shardcall.Tasks { return c.procs[i].node.admin.(shardcall.Tasks) }
		testkit.Eventually(t, "a shard on another node", func() bool {
			return tasks(0).OtherLeader(1)+tasks(0).OtherLeader(2) != 0
		})
		spread := backtest()
		if got := spread.Rules[0].Tested; got.Events != 48 || got.Positive != 3 {
			t.Fatalf("got %v", spread)
		}
		share := &entityv1.BacktestTask{Request: request, Release: version.Number(), Hashes: []uint64{0, math.MaxUint64}}
		a, err := c.Services().Registry.Read(t.Context(), "pay")
		c.must(err)
		share.Revision = a.State.Revision
		task, err := share.MarshalVT()
		c.must(err)
		var read uint64
		other := max(tasks(0).OtherLeader(1), tasks(0).OtherLeader(2))
		c.must(tasks(0).RunTask(t.Context(), other, name, task, func(data []byte) error {
			result := &entityv1.BacktestPart{}
			err := result.UnmarshalVT(data)
			read += result.Read
			return err
		}))
		if read < 60 {
			t.Errorf("the other node has read %d events", read)
		}

		var failures atomic.Int32
		for i := range c.procs {
			tasks(i).HandleTask(name, func(context.Context, []byte, func([]byte) error) error {
				failures.Add(1)
				return errors.New("out of order")
			})
		}
		c.Expect(backtest().String(), spread.String())
		if failures.Load() == 0 {
			t.Error("no other node was asked")
		}
	})
}

func TestIdleNodeHidesABlockedItemWithoutTheListsShard(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newAppCluster(t, 1)
		c.ApplySource("store", sample.SearchApp)
		for _, item := range []string{"a", "b", "c"} {
			c.SendToStore("catalog", `{"item":%q,"category":"x","stock":1}`, item)
		}
		n := c.procs[0].node
		router := &testclient.SilentShard{Router: n.Router()}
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
			c.SendToStore("catalog", `{"item":%q,"stock":1}`, item)
		}
		request := fmt.Sprintf(`{"visitor":%q,"items":[%q,%q]}`, reachable("visitor")[0], items[0], items[1])
		rank := func() *appv1.Ranking {
			res, _ := s.Rankings.Rank(t.Context(), &appv1.RankRequest{App: "store", Event: "home", Json: request})
			return res.GetRanking()
		}
		testkit.Eventually(t, "both items", func() bool { return sample.RankedKeys(rank()) == items[0]+items[1] })

		block := &appv1.ChangeListsRequest{App: "store", Name: "item", Keys: items[:1],
			Action: appv1.ListAction_LIST_ACTION_BLOCK}
		c.Retry(codes.OK, func() error { return errorOf(c.Apps().ChangeLists(t.Context(), block)) })
		router.Shard = down
		testkit.Eventually(t, "a list with only the other item", func() bool {
			list := rank()
			return slices.Contains(list.GetUnavailable(), "lists") && sample.RankedKeys(list) == items[1]
		})

		// A node that has the app but has never read its blocks returns no list.
		router.Shard = 0
		s = apps.New(n.opts.Catalog, router, shardcall.SystemClock{})
		a, err := s.Registry.Load(t.Context(), "store")
		c.must(err)
		router.Shard = down
		list, _, err := s.Rankings.Preview(t.Context(), a, &appv1.PreviewEventRequest{Event: "home", Json: request})
		if status.Code(err) != codes.Unavailable {
			t.Errorf("got %v, %v", list, err)
		}
	})
}
