package node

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
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/grains/catalog"
	"github.com/granary-dev/granary/grains/system/queue"
	"github.com/granary-dev/granary/node/backup"
	"github.com/granary-dev/granary/persistence/retention"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	entityv1 "github.com/granary-dev/granary/proto/granary/entity/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit"
)

// appCluster runs apps in which a card owns each payment, and a shop also counts it.
type appCluster struct{ *aging }

func newAppCluster(t *testing.T, nodes int, tune func(*ProcessOptions)) appCluster {
	return startAppCluster(newArchiving(t, nodes), tune)
}

func startAppCluster(stopped *archiving, tune func(*ProcessOptions)) appCluster {
	c, nodes := appCluster{&aging{retaining: &retaining{archiving: stopped}}}, len(stopped.procs)
	c.shards = 2
	c.tune = func(o *ProcessOptions) {
		kinds, err := grains.NewCatalog(append(slices.Concat(queue.Kinds(), kinds.All()), retention.Kind.MustDefine())...)
		c.must(err)
		o.Catalog, o.Archive.SealAge, o.Archive.RewriteInterval, o.Now = kinds, time.Hour, oneDay, c.now
		o.Archive.RetryInterval = 100 * time.Millisecond
		if tune != nil {
			tune(o)
		}
	}
	if c.start([]int{0, 1, 2}[:nodes]...); nodes > 1 {
		c.settled(nodes)
	}
	c.dial()
	return c
}

func (c appCluster) api() appv1.AppServiceClient { return appv1.NewAppServiceClient(c.conn) }

// appSource gives the shops some options, such as "ttl: 1s,".
func appSource(name, shopOptions string) string {
	return fmt.Sprintf(`
app: %s
events: {payment: {fields: {id: string, at: time, card: string, shop: string}, id: id, time: at}}
entities:
  card: {key: card, features: {all: {count: payment}, recent: {count: payment, over: 1h}}}
  shop: {key: shop, %s features: {all: {count: payment}}}`, name, shopOptions)
}

func (c appCluster) apply(name, shopOptions string) {
	c.t.Helper()
	c.applySource(name, appSource(name, shopOptions))
}

func (c appCluster) applySource(name, source string) {
	c.t.Helper()
	testkit.SucceedsSoon(c.t, func() error {
		return errorOf(c.api().ApplyApp(c.t.Context(), &appv1.ApplyAppRequest{Source: source, Confirm: true}))
	})
	testkit.Eventually(c.t, "the index has the version", func() bool {
		s := c.service()
		a, err := s.Registry.Read(c.t.Context(), name)
		index, _ := s.Registry.Index(c.t.Context())
		return err == nil && spec.Find(index, name).GetRevision() == a.State.Revision
	})
}

func appPayment(id any, card, shop string) string {
	return fmt.Sprintf(`{"id":"%v","card":%q,"shop":%q}`, id, card, shop)
}

func (c appCluster) send(name string, events ...string) (res *appv1.SendEventsResponse) {
	c.t.Helper()
	c.retry(codes.OK, func() (err error) {
		res, err = c.api().SendEvents(c.t.Context(),
			&appv1.SendEventsRequest{App: name, Event: "payment", Events: events, WaitAll: true})
		return err
	})
	return res
}

// count sums the payments of some keys.
func (c appCluster) count(name, entity string, keys ...string) (sum int64) {
	c.t.Helper()
	c.retry(codes.OK, func() error {
		res, err := c.api().GetFeatures(c.t.Context(), &appv1.GetFeaturesRequest{App: name, Entity: entity, Keys: keys})
		for _, row := range res.GetRows() {
			sum += row.Values[0].GetIntValue()
		}
		return err
	})
	return sum
}

func (c appCluster) expectCounts(name, card, shop string, cards, shops int64) {
	c.t.Helper()
	c.expect(fmt.Sprint(c.count(name, "card", card), c.count(name, "shop", shop)), fmt.Sprint(cards, shops))
}

func (c appCluster) remove(name string) {
	c.t.Helper()
	req := &appv1.DeleteAppRequest{App: name}
	c.retry(codes.OK, func() error { return errorOf(c.api().DeleteApp(c.t.Context(), req)) })
}

func (c appCluster) awaitGone(name string) {
	c.t.Helper()
	testkit.Eventually(c.t, "the end of the deletion", func() bool {
		return status.Code(errorOf(c.api().GetApp(c.t.Context(), &appv1.GetAppRequest{App: name}))) == codes.NotFound
	})
}

func (c appCluster) service() *apps.Services {
	n := c.procs[0].node
	return apps.New(n.opts.Catalog, n.Router(), shardcall.SystemClock{})
}

func (c appCluster) keysOf(name string) (keys []string) {
	for _, kind := range kinds.Owned() {
		keys = append(keys, c.storedKeys(kind)...)
	}
	return slices.DeleteFunc(keys, func(key string) bool { return !strings.HasPrefix(key, name+"/") })
}

func TestAppTTLPausesAfterAGap(t *testing.T) {
	c := newAppCluster(t, 1, nil)
	c.apply("pay", "ttl: 30d,")
	c.apply("payments", "")
	c.send("pay", appPayment(1, "ada", "idle"), appPayment(2, "bob", "busy"))
	c.send("payments", appPayment(1, "ada", "idle"))
	c.pass(20 * oneDay)
	c.send("pay", appPayment(3, "bob", "busy"))
	c.compact()
	c.expectCounts("pay", "ada", "idle", 1, 1)

	c.restartAfter(20 * oneDay)
	c.compact()
	c.expectCounts("pay", "ada", "idle", 1, 1)
	c.awaitWarning("app pay")

	c.resume()
	c.compact()
	c.expectCounts("pay", "ada", "idle", 1, 0)
	c.expectCounts("pay", "bob", "busy", 2, 2)
	c.expectCounts("payments", "ada", "idle", 1, 1)
	c.stopAndVerify()
}

func TestAppShortTTLNeedsNoPass(t *testing.T) {
	c := newAppCluster(t, 1, nil)
	c.apply("earlier", "ttl: 1h,")
	c.apply("earlier", "")
	c.jump(2 * time.Hour) // without a limit by age, this is no gap
	c.apply("pay", "ttl: 1s,")
	c.send("pay", appPayment(1, "ada", "s"), appPayment(2, "ada", "s"))
	testkit.Eventually(t, "the shop expires", func() bool { return c.count("pay", "shop", "s") == 0 })
	c.send("pay", appPayment(3, "ada", "s"))
	if cards, shops := c.count("pay", "card", "ada"), c.count("pay", "shop", "s"); cards != 3 || shops > 1 {
		t.Errorf("the card has %d payments and the shop %d, want 3 and at most 1", cards, shops)
	}
}

func TestAppWorkersReachOtherNodes(t *testing.T) {
	c := newAppCluster(t, 3, nil)
	c.split(0, 1)
	c.apply("pay", "")
	keys := strings.Split("abcdefghijklmnop", "")
	var events []string
	for _, key := range keys {
		events = append(events, appPayment(1, key, key))
	}
	c.send("pay", events...)

	c.applySource("pay", appSource("pay", "")+"\n  pair: {key: [card, shop], features: {all: {count: payment}}}")
	c.kill(1)
	c.start(1)
	testkit.Eventually(t, "the end of the backfill", func() bool {
		res, err := c.api().GetApp(t.Context(), &appv1.GetAppRequest{App: "pay"})
		return err == nil && res.App.Pending == nil
	})
	for _, key := range keys {
		c.expect(fmt.Sprint(c.count("pay", "pair", key+"/"+key)), "1")
	}

	c.apply("pay", "ttl: 1s,")
	testkit.Eventually(t, "the shops expire", func() bool { return c.count("pay", "shop", keys...) == 0 })
	c.expect(fmt.Sprint(c.count("pay", "card", keys...)), fmt.Sprint(len(keys)))
}

func TestAppDeletion(t *testing.T) {
	c := newAppCluster(t, 3, nil)
	c.apply("pay", "")
	c.apply("payments", "")
	events := make([]string, 700) // more than a page in each shard
	for i := range events {
		events[i] = appPayment(fmt.Sprint(erasedText, i), fmt.Sprint(erasedKey, i), erasedKey)
	}
	c.send("pay", events...)
	c.send("payments", appPayment(keptText, "ada", "s"))
	s := c.service()
	testkit.SucceedsSoon(t, func() error {
		return s.Grains.Ask(t.Context(), app.CombinerGrain("pay", 0),
			&entityv1.Delivery{Key: "pay/shop/" + erasedKey, Update: &entityv1.Update{}}, nil)
	})

	c.remove("pay")
	c.split(0, 1)
	c.kill(1)
	c.start(1)
	c.awaitGone("pay")
	if left := c.keysOf("pay"); len(left) > 0 {
		t.Errorf("%d grains remain, such as %s", len(left), left[0])
	}
	c.expectCounts("payments", "ada", "s", 1, 1)
	c.compact()
	for _, dir := range c.dirs {
		c.expectErased(dir, ".seg")
	}

	c.apply("pay", "")
	c.send("pay", events[0]) // its id is new to this app
	c.expectCounts("pay", erasedKey+"0", erasedKey, 1, 1)
}

func TestAppPassDeletesLateWrites(t *testing.T) {
	c := newAppCluster(t, 1, nil)
	c.apply("pay", "")
	c.remove("pay")
	c.awaitGone("pay")
	for _, key := range []string{"pay/shop/late", "pay-x/shop/unknown"} {
		c.must(c.service().Grains.Ask(t.Context(), app.EntityGrain(key), &entityv1.Update{}, nil))
	}
	c.compact()
	c.expect(fmt.Sprint(c.storedKeys(app.EntityKind)), "[pay-x/shop/unknown]")

	// A deletion that is delayed until the name is in use again.
	late, s := app.EntityGrain("pay/shop/late"), c.service()
	c.must(s.Grains.Ask(t.Context(), late, &entityv1.Update{}, nil))
	s.Grains.Router = delayingRouter{s.Grains.Router, sync.OnceFunc(func() {
		c.apply("pay", "")
		c.send("pay", appPayment(1, "ada", "late"))
	})}
	c.must(erase.Cleaner{Service: s.Erase}.Sweep(t.Context(), s.Grains.Table().Shard("", app.EntityKind, "pay/shop/late")))
	c.expectCounts("pay", "ada", "late", 1, 1)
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
	c := newAppCluster(t, 1, nil)
	c.apply("pay", "")
	past := time.Date(2024, 3, 1, 0, 0, 0, 0, time.UTC)
	c.send("pay", `{"card":"ada","at":"2024-03-01T00:00:00Z"}`, `{"card":"ada","at":"2025-03-01T00:00:00Z"}`)
	s := c.service()
	c.must(s.Grains.Ask(t.Context(), app.CombinerGrain("pay", 0),
		&entityv1.Delivery{Key: "pay/shop/s", Update: &entityv1.Update{}}, nil))
	c.must(s.Grains.Ask(t.Context(), app.CombinerGrain("pay", 0), &entityv1.Flush{}, nil))
	recent := func() string {
		res, err := c.api().GetFeatures(t.Context(), &appv1.GetFeaturesRequest{App: "pay", Entity: "card",
			Keys: []string{"ada"}, Features: []string{"recent"}, At: timestamppb.New(past)})
		c.must(err)
		return fmt.Sprint(res.Rows[0].Values[0].GetIntValue(), " incomplete ", res.Rows[0].Incomplete)
	}
	c.expect(recent(), "1 incomplete []")

	idle := &retention.Policy{Kind: app.EntityKind, IdleTtl: durationpb.New(oneDay)}
	wantErrorWith(t, errorOf(granaryv1.NewRetentionServiceClient(c.conn).SetPolicy(t.Context(),
		&granaryv1.SetPolicyRequest{Policy: idle})), "ttl in the app file")
	c.setPolicy(&retention.Policy{Kind: app.EntityKind, MaxAge: durationpb.New(oneDay)})
	c.compact()
	c.pass(3 * oneDay)
	c.send("pay", appPayment(1, "ada", "s"))
	c.compact()
	c.expect(recent(), "0 incomplete [0]")
	c.expect(fmt.Sprint(c.count("pay", "card", "ada")), "3")
	kind, _ := s.Grains.Kind(app.CombinerKind)
	history := &actors.History{Kind: kind, Key: "pay/0", From: 1, Limit: 10}
	err := s.Grains.Fetch(t.Context(), s.Grains.Table().Shard("", kind.Name, "pay/0"), &actors.Read{History: history})
	if err == nil || answer.Of(err).Reason != answer.HistoryExpired {
		t.Errorf("the combiner has %d records, %v", len(history.Records), err)
	}
	c.must(errorOf(c.api().GetAppVersion(t.Context(), &appv1.GetAppVersionRequest{App: "pay", Version: 1})))
	c.stopAndVerify()
}

func TestAppOnAFullDisk(t *testing.T) {
	disk := &volume{FS: vfs.Default}
	c := newAppCluster(t, 1, func(o *ProcessOptions) { disk.dir, o.FS, o.ReserveBytes = o.DataDir, disk, volumeReserve })
	c.apply("pay", "")
	c.apply("other", "")
	c.send("pay", appPayment(1, "ada", "s"), appPayment(2, "bob", "s"))
	c.send("other", appPayment(1, "ada", "s"))
	disk.size.Store(disk.used() + volumeReserve*3/4)
	c.await("the disk is full", func(n *Node) bool { return n.store.Full() })

	_, err := c.service().Ingest.Send(t.Context(),
		&appv1.SendEventsRequest{App: "pay", Event: "payment", Events: []string{appPayment(3, "ada", "s")}})
	if err == nil || answer.Of(err).Reason != answer.DiskFull {
		t.Errorf("got %v, want %s", err, answer.DiskFull)
	}
	c.expectCounts("pay", "ada", "s", 1, 2)
	c.must(errorOf(c.api().DeleteEntity(t.Context(), &appv1.DeleteEntityRequest{App: "pay", Entity: "card", Key: "bob"})))
	c.remove("other")
	c.awaitGone("other")

	disk.size.Store(0)
	c.await("the disk has room", func(n *Node) bool { return !n.store.Full() })
	c.send("pay", appPayment(3, "ada", "s"))
	c.expectCounts("pay", "ada", "s", 2, 3)
	c.expectCounts("pay", "bob", "s", 0, 3)
}

func TestAppSurvivesABackupUnderLoad(t *testing.T) {
	c := newAppCluster(t, 1, nil)
	c.apply("pay", "")
	c.apply("pay", "ttl: 30d,")
	c.split(0, 1)
	c.split(0, 2)
	keys := strings.Split("abcdefghijklmnop", "")
	batch := func(n int64) (events []string) {
		for i, card := range keys {
			events = append(events, appPayment(fmt.Sprint(n, card), card, keys[(int(n)+i*i)%len(keys)]))
		}
		return events
	}
	c.send("pay", batch(0)...)
	var sent atomic.Int64
	var stop atomic.Bool
	var load sync.WaitGroup
	defer load.Wait()
	defer stop.Store(true)
	load.Go(func() {
		for n := int64(1); n < 300 && !stop.Load(); n++ {
			req := &appv1.SendEventsRequest{App: "pay", Event: "payment", Events: batch(n)}
			if sent.Store(n); errorOf(c.api().SendEvents(t.Context(), req)) != nil {
				n--
			}
		}
	})
	testkit.Eventually(t, "some load", func() bool { return sent.Load() > 3 })
	b, r, acknowledged := bank{three: c.three, conn: c.conn}, newRepository(t), sent.Load()
	b.backUp(r)
	stop.Store(true)
	load.Wait()
	c.dirs[0] = b.restore(r, backup.RestoreOptions{})
	c.restartAfter(0)

	c.must(errorOf(c.api().GetAppVersion(t.Context(), &appv1.GetAppVersionRequest{App: "pay", Version: 2})))
	testkit.Eventually(t, "cards and shops have the same events, including the acknowledged ones", func() bool {
		restored := c.count("pay", "card", keys...)
		return restored >= acknowledged*int64(len(keys)) && c.count("pay", "shop", keys...) == restored
	})
	for n := range sent.Load() + 1 {
		c.send("pay", batch(n)...)
	}
	all := (sent.Load() + 1) * int64(len(keys))
	testkit.Eventually(t, "each event counts once", func() bool {
		return c.count("pay", "card", keys...) == all && c.count("pay", "shop", keys...) == all
	})
	c.stopAndVerify()
}

func TestAppEntitiesRefusePublishedEvents(t *testing.T) {
	c := newAppCluster(t, 1, nil)
	kind, _ := c.procs[0].node.opts.Catalog.Kind(app.EntityKind)
	for _, event := range kind.Events() {
		_, err := granaryv1.NewEventServiceClient(c.conn).Ask(t.Context(), &granaryv1.AskRequest{Event: &granaryv1.Event{
			Grain: app.EntityGrain("pay/card/ada"), Type: event.Name, Payload: &granaryv1.Event_Protobuf{}}})
		if err == nil || answer.FromStatus(err).Reason != answer.ReservedKind {
			t.Errorf("%s: got %v, want %s", event.Name, err, answer.ReservedKind)
		}
	}
	c.expect(fmt.Sprint(c.storedKeys(app.EntityKind)), "[]")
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
