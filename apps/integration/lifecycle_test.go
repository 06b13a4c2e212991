package integration

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps"
	"github.com/granary-dev/granary/apps/revise/erase"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/kinds"
	"github.com/granary-dev/granary/grains/catalog"
	"github.com/granary-dev/granary/node/backup"
	"github.com/granary-dev/granary/persistence/retention"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	entityv1 "github.com/granary-dev/granary/proto/granary/entity/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/sample"
	"github.com/granary-dev/granary/test/testkit/simtime"
	"github.com/granary-dev/granary/test/testkit/testclient"
	"github.com/granary-dev/granary/test/testkit/testdisk"
)

func (c *cluster) apply(name, shopOptions string) {
	c.T.Helper()
	c.ApplySource(name, sample.CountingApp(name, shopOptions))
}

// count sums the payments of some keys.
func (c *cluster) count(name, entity string, keys ...string) (sum int64) {
	c.T.Helper()
	c.Retry(codes.OK, func() error {
		res, err := c.Apps().GetFeatures(c.T.Context(), &appv1.GetFeaturesRequest{App: name, Entity: entity, Keys: keys})
		for _, row := range res.GetRows() {
			sum += row.Values[0].GetIntValue()
		}
		return err
	})
	return sum
}

func (c *cluster) expectCounts(name, card, shop string, cards, shops int64) {
	c.T.Helper()
	c.Expect(fmt.Sprint(c.count(name, "card", card), c.count(name, "shop", shop)), fmt.Sprint(cards, shops))
}

func (c *cluster) deleteCard(key string) {
	c.T.Helper()
	c.Must(errorOf(c.Apps().DeleteEntity(c.T.Context(), &appv1.DeleteEntityRequest{App: "pay", Entity: "card", Key: key})))
}

func (c *cluster) remove(name string) {
	c.T.Helper()
	req := &appv1.DeleteAppRequest{App: name}
	c.Retry(codes.OK, func() error { return errorOf(c.Apps().DeleteApp(c.T.Context(), req)) })
}

func (c *cluster) awaitGone(name string) {
	c.T.Helper()
	testkit.Eventually(c.T, "the end of the deletion", func() bool {
		return status.Code(errorOf(c.Apps().GetApp(c.T.Context(), &appv1.GetAppRequest{App: name}))) == codes.NotFound
	})
}

func (c *cluster) keysOf(name string) (keys []string) {
	for _, kind := range kinds.Owned() {
		keys = append(keys, c.StoredKeys(kind)...)
	}
	return slices.DeleteFunc(keys, func(key string) bool { return !strings.HasPrefix(key, name+"/") })
}

func TestAppTTLPausesAfterAGap(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		c.apply("pay", "ttl: 30d,")
		c.apply("payments", "")
		c.SendPayments("pay", sample.Payment(1, "ada", "idle"), sample.Payment(2, "bob", "busy"))
		c.SendPayments("payments", sample.Payment(1, "ada", "idle"))
		c.pass(20 * oneDay)
		c.SendPayments("pay", sample.Payment(3, "bob", "busy"))
		c.compact()
		c.expectCounts("pay", "ada", "idle", 1, 1)

		c.restartAfter(20 * oneDay)
		c.compact()
		c.expectCounts("pay", "ada", "idle", 1, 1)
		testkit.Eventually(t, "the status shows the pause", func() bool {
			warnings := fmt.Sprint(c.status(0).Warnings)
			return strings.Contains(warnings, "retention is paused") && strings.Contains(warnings, "app pay")
		})

		c.Resume()
		c.compact()
		c.expectCounts("pay", "ada", "idle", 1, 0)
		c.expectCounts("pay", "bob", "busy", 2, 2)
		c.expectCounts("payments", "ada", "idle", 1, 1)
		c.stopAndVerify()
	})
}

func TestAppShortTTLNeedsNoPass(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		c.apply("earlier", "ttl: 1h,")
		c.apply("earlier", "")
		c.jump(2 * time.Hour) // without a limit by age, this is no gap
		c.apply("pay", "ttl: 1s,")
		c.SendPayments("pay", sample.Payment(1, "ada", "s"), sample.Payment(2, "ada", "s"))
		testkit.Eventually(t, "the shop expires", func() bool { return c.count("pay", "shop", "s") == 0 })
		c.SendPayments("pay", sample.Payment(3, "ada", "s"))
		if cards, shops := c.count("pay", "card", "ada"), c.count("pay", "shop", "s"); cards != 3 || shops > 1 {
			t.Errorf("the card has %d payments and the shop %d, want 3 and at most 1", cards, shops)
		}
	})
}

func TestAppWorkersReachOtherNodes(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		c.Split(1)
		c.apply("pay", "")
		keys := strings.Split("abcdefghijklmnop", "")
		var events []string
		for _, key := range keys {
			events = append(events, sample.Payment(1, key, key))
		}
		c.SendPayments("pay", events...)

		c.ApplySource("pay", sample.CountingApp("pay", "")+"\n  pair: {key: [card, shop], features: {all: {count: payment}}}")
		c.kill(1)
		c.start(1)
		testkit.Eventually(t, "the end of the backfill", func() bool {
			res, err := c.Apps().GetApp(t.Context(), &appv1.GetAppRequest{App: "pay"})
			return err == nil && res.App.Pending == nil
		})
		for _, key := range keys {
			c.Expect(fmt.Sprint(c.count("pay", "pair", key+"/"+key)), "1")
		}

		c.apply("pay", "ttl: 1s,")
		testkit.Eventually(t, "the shops expire", func() bool { return c.count("pay", "shop", keys...) == 0 })
		c.Expect(fmt.Sprint(c.count("pay", "card", keys...)), fmt.Sprint(len(keys)))
	})
}

func TestAppDeletion(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, nil)
		c.apply("pay", "")
		c.apply("payments", "")
		events := make([]string, 700) // more than a page in each shard
		for i := range events {
			events[i] = sample.Payment(fmt.Sprint(erasedText, i), fmt.Sprint(erasedKey, i), erasedKey)
		}
		c.SendPayments("pay", events...)
		c.SendPayments("payments", sample.Payment(keptText, "ada", "s"))
		s := c.Services()
		testkit.SucceedsSoon(t, func() error {
			return s.Grains.Ask(t.Context(), app.CombinerGrain("pay", 0),
				&entityv1.Delivery{Key: "pay/shop/" + erasedKey, Update: &entityv1.Update{}}, nil)
		})

		c.remove("pay")
		c.Split(1)
		c.kill(1)
		c.start(1)
		c.awaitGone("pay")
		if left := c.keysOf("pay"); len(left) > 0 {
			t.Errorf("%d grains remain, such as %s", len(left), left[0])
		}
		c.expectCounts("payments", "ada", "s", 1, 1)
		c.compact()
		for _, dir := range c.dirs {
			c.ExpectErased(dir, ".seg")
		}

		c.apply("pay", "")
		c.SendPayments("pay", events[0]) // its id is new to this app
		c.expectCounts("pay", erasedKey+"0", erasedKey, 1, 1)
	})
}

func TestAppPassDeletesLateWrites(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		c.apply("pay", "")
		c.remove("pay")
		c.awaitGone("pay")
		for _, key := range []string{"pay/shop/late", "pay-x/shop/unknown"} {
			c.Must(c.Services().Grains.Ask(t.Context(), app.EntityGrain(key), &entityv1.Update{}, nil))
		}
		c.compact()
		c.Expect(fmt.Sprint(c.StoredKeys(app.EntityKind)), "[pay-x/shop/unknown]")

		// A deletion that is delayed until the name is in use again.
		late, s := app.EntityGrain("pay/shop/late"), c.Services()
		c.Must(s.Grains.Ask(t.Context(), late, &entityv1.Update{}, nil))
		s.Grains.Router = delayingRouter{s.Grains.Router, sync.OnceFunc(func() {
			c.apply("pay", "")
			c.SendPayments("pay", sample.Payment(1, "ada", "late"))
		})}
		c.Must(erase.Cleaner{Service: s.Erase}.Sweep(t.Context(),
			s.Grains.Table().Shard("", app.EntityKind, "pay/shop/late")))
		c.expectCounts("pay", "ada", "late", 1, 1)
	})
}

type delayingRouter struct {
	routing.Router
	beforeWrite func()
}

func (r delayingRouter) Settle(shard uint64, s *actors.Settle) error {
	r.beforeWrite()
	return r.Router.Settle(shard, s)
}

func TestAppHistoryExpires(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		c.apply("pay", "")
		past := time.Date(2024, 3, 1, 0, 0, 0, 0, time.UTC)
		c.SendPayments("pay", `{"card":"ada","at":"2024-03-01T00:00:00Z"}`, `{"card":"ada","at":"2025-03-01T00:00:00Z"}`)
		s := c.Services()
		c.Must(s.Grains.Ask(t.Context(), app.CombinerGrain("pay", 0),
			&entityv1.Delivery{Key: "pay/shop/s", Update: &entityv1.Update{}}, nil))
		c.Must(s.Grains.Ask(t.Context(), app.CombinerGrain("pay", 0), &entityv1.Flush{}, nil))
		recent := func() string {
			res, err := c.Apps().GetFeatures(t.Context(), &appv1.GetFeaturesRequest{App: "pay", Entity: "card",
				Keys: []string{"ada"}, Features: []string{"recent"}, At: timestamppb.New(past)})
			c.Must(err)
			return fmt.Sprint(res.Rows[0].Values[0].GetIntValue(), " incomplete ", res.Rows[0].Incomplete)
		}
		c.Expect(recent(), "1 incomplete []")

		idle := &retention.Policy{Kind: app.EntityKind, IdleTtl: durationpb.New(oneDay)}
		_, err := granaryv1.NewRetentionServiceClient(c.Conn).SetPolicy(t.Context(),
			&granaryv1.SetPolicyRequest{Policy: idle})
		if !strings.Contains(fmt.Sprint(err), "ttl in the app file") {
			t.Errorf("a policy with an idle TTL got %v", err)
		}
		c.SetPolicy(&retention.Policy{Kind: app.EntityKind, MaxAge: durationpb.New(oneDay)})
		c.compact()
		c.pass(3 * oneDay)
		c.SendPayments("pay", sample.Payment(1, "ada", "s"))
		c.compact()
		c.Expect(recent(), "0 incomplete [0]")
		c.Expect(fmt.Sprint(c.count("pay", "card", "ada")), "3")
		kind, _ := s.Grains.Kind(app.CombinerKind)
		history := &actors.History{Kind: kind, Key: "pay/0", From: 1, Limit: 10}
		err = s.Grains.Fetch(t.Context(), s.Grains.Table().Shard("", kind.Name, "pay/0"), &actors.Read{History: history})
		if err == nil || answer.Of(err).Reason != answer.HistoryExpired {
			t.Errorf("the combiner has %d records, %v", len(history.Records), err)
		}
		c.Must(errorOf(c.Apps().GetAppVersion(t.Context(), &appv1.GetAppVersionRequest{App: "pay", Version: 1})))
		c.stopAndVerify()
	})
}

func TestAppOnAFullDisk(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		disk := &testdisk.Volume{FS: vfs.Default}
		c := newCluster(t, 1, onVolume(disk))
		c.apply("pay", "")
		c.apply("other", "")
		c.SendPayments("pay", sample.Payment(1, "ada", "s"), sample.Payment(2, "bob", "s"))
		c.SendPayments("other", sample.Payment(1, "ada", "s"))
		disk.Size.Store(disk.Used() + testdisk.Reserve*3/4)
		c.awaitDiskFull(true)

		_, err := c.Services().Ingest.Send(t.Context(),
			&appv1.SendEventsRequest{App: "pay", Event: "payment", Events: []string{sample.Payment(3, "ada", "s")}})
		if err == nil || answer.Of(err).Reason != answer.DiskFull {
			t.Errorf("got %v, want %s", err, answer.DiskFull)
		}
		c.expectCounts("pay", "ada", "s", 1, 2)
		c.deleteCard("bob")
		c.remove("other")
		c.awaitGone("other")

		disk.Size.Store(0)
		c.awaitDiskFull(false)
		c.SendPayments("pay", sample.Payment(3, "ada", "s"))
		c.expectCounts("pay", "ada", "s", 2, 3)
		c.expectCounts("pay", "bob", "s", 0, 3)
	})
}

func TestAppSurvivesABackupUnderLoad(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1, nil)
	c.apply("pay", "")
	c.apply("pay", "ttl: 30d,")
	c.Split(1)
	c.Split(2)
	keys := strings.Split("abcdefghijklmnop", "")
	batch := func(n int64) (events []string) {
		for i, card := range keys {
			events = append(events, sample.Payment(fmt.Sprint(n, card), card, keys[(int(n)+i*i)%len(keys)]))
		}
		return events
	}
	c.SendPayments("pay", batch(0)...)
	var sent atomic.Int64
	var stop atomic.Bool
	var load sync.WaitGroup
	defer load.Wait()
	defer stop.Store(true)
	load.Go(func() {
		for n := int64(1); n < 300 && !stop.Load(); n++ {
			req := &appv1.SendEventsRequest{App: "pay", Event: "payment", Events: batch(n)}
			if sent.Store(n); errorOf(c.Apps().SendEvents(t.Context(), req)) != nil {
				n--
			}
		}
	})
	testkit.Eventually(t, "some load", func() bool { return sent.Load() > 3 })
	r, acknowledged := testclient.NewRepository(t), sent.Load()
	c.BackUp(r)
	stop.Store(true)
	load.Wait()
	c.dirs[0] = c.Restore(r, backup.RestoreOptions{})
	c.restartAfter(0)

	c.Must(errorOf(c.Apps().GetAppVersion(t.Context(), &appv1.GetAppVersionRequest{App: "pay", Version: 2})))
	testkit.Eventually(t, "cards and shops have the same events, including the acknowledged ones", func() bool {
		restored := c.count("pay", "card", keys...)
		return restored >= acknowledged*int64(len(keys)) && c.count("pay", "shop", keys...) == restored
	})
	for n := range sent.Load() + 1 {
		c.SendPayments("pay", batch(n)...)
	}
	all := (sent.Load() + 1) * int64(len(keys))
	testkit.Eventually(t, "each event counts once", func() bool {
		return c.count("pay", "card", keys...) == all && c.count("pay", "shop", keys...) == all
	})
	c.stopAndVerify()
}

func TestAppEntitiesRefusePublishedEvents(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, nil)
		kind, _ := c.Catalog.Kind(app.EntityKind)
		for _, event := range kind.Events() {
			_, err := granaryv1.NewEventServiceClient(c.Conn).Ask(t.Context(), &granaryv1.AskRequest{Event: &granaryv1.Event{
				Grain: app.EntityGrain("pay/card/ada"), Type: event.Name, Payload: &granaryv1.Event_Protobuf{}}})
			if err == nil || answer.FromStatus(err).Reason != answer.ReservedKind {
				t.Errorf("%s: got %v, want %s", event.Name, err, answer.ReservedKind)
			}
		}
		c.Expect(fmt.Sprint(c.StoredKeys(app.EntityKind)), "[]")
	})
}

func TestAppsAreRefusedWithoutTheirKinds(t *testing.T) {
	full, err := grains.NewCatalog(kinds.All()...)
	if err != nil {
		t.Fatal(err)
	}
	for reason, kinds := range map[string]*grains.Catalog{
		answer.LogicMissing: catalog.Builtin(), answer.UpgradePending: full.WithActive(func(string) uint32 { return 0 }),
	} {
		c := erase.Cleaner{Service: apps.New(kinds, nil, shardcall.SystemClock{}).Erase}
		if err := c.Apps.Delete(t.Context(), "pay"); err == nil || answer.Of(err).Reason != reason {
			t.Errorf("got %v, want %s", err, reason)
		}
		if policies, err := c.Policies(t.Context()); cmp.Or(err, c.Sweep(t.Context(), 1)) != nil || policies != nil {
			t.Errorf("%s: retention fails, or has the policies %v", reason, policies)
		}
	}
}
