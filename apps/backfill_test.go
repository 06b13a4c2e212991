package apps_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps"
	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/apps/revise/backfill"
	"github.com/granary-dev/granary/apps/stored/entities"
	"github.com/granary-dev/granary/apps/write/barrier"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/node"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/testapp"
	"github.com/granary-dev/granary/test/testkit/testnode"
)

// Cards own the sales. Every sale also reaches a shop.
const (
	cardsOnly = `
app: a
events: {sale: {fields: {card: string, shop: string}}}
entities:
  card: {key: card, features: {n: {count: sale}}}
`
	withShops = cardsOnly + "  shop: {key: shop, features: {n: {count: sale}}}\n"
	// withCards adds a feature to the shops.
	withCards = cardsOnly + "  shop: {key: shop, features: {n: {count: sale}, m: {count: sale, where: card != \"\"}}}\n"
	// manyShops needs several turns for one page.
	manyShops = 2500
)

// rig is a node without a gateway, so only the test runs workers. A long wait makes its wall clock jump.
type rig struct {
	*apps.Services
	t      *testing.T
	node   *node.Node
	fs     *vfs.MemFS
	shards int
	ahead  atomic.Int64
	// sleeps makes waiting take the bubble's time instead. Only that ages the shards' copies of the app.
	sleeps bool
	// settles does so during each apply.
	settles bool
}

// Now advances with each call, because simulated time stands still while the node works.
func (r *rig) Now() time.Time {
	return time.Now().Add(time.Duration(r.ahead.Add(int64(time.Microsecond))))
}

func (r *rig) Wait(ctx context.Context, c <-chan struct{}, d time.Duration) bool {
	if c != nil || r.sleeps || d < 100*time.Millisecond {
		return shardcall.SystemClock{}.Wait(ctx, c, d)
	}
	r.ahead.Add(int64(d))
	return false
}

// inBubble runs a parallel test in simulated time, so that waits are free and a slow CPU causes no timeout.
func inBubble(t *testing.T, test func(*testing.T)) {
	t.Parallel()
	inSerialBubble(t, test)
}

func inSerialBubble(t *testing.T, test func(*testing.T)) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(time.Date(2027, 1, 1, 12, 0, 0, 0, time.UTC))) // after the times of the tests' events
		test(t)
	})
}

func runInBubble(t *testing.T, name string, test func(*testing.T)) {
	t.Run(name, func(t *testing.T) { inBubble(t, test) })
}

func newRig(t *testing.T, shards int, source string) *rig {
	r := &rig{t: t, fs: vfs.NewCrashableMem(), shards: shards}
	r.start()
	r.apply(source)
	return r
}

// newReleasedRig starts with a version that release 0.8.0 has stored.
func newReleasedRig(t *testing.T, shards int, source string, edition uint32) *rig {
	r := &rig{t: t, fs: vfs.NewCrashableMem(), shards: shards}
	r.start()
	r.applyReleased(source, edition)
	return r
}

func (r *rig) start() {
	catalog := testapp.Catalog()
	r.node = testnode.Start(r.t, node.Options{Catalog: catalog, Shards: r.shards, DataDir: "data", FS: r.fs, Now: r.Now})
	r.Services = apps.New(catalog, r.node.Router(), r)
}

// Send repeats a refused request, as clients do. A shard refuses events while its sends lag behind.
func (r *rig) Send(ctx context.Context, req *appv1.SendEventsRequest) (res *appv1.SendEventsResponse, err error) {
	testkit.Eventually(r.t, "room in the shard's queue", func() bool {
		res, err = r.Services.Ingest.Send(ctx, req)
		return err == nil || ctx.Err() != nil || answer.Of(err).Reason != answer.ShardOverloaded
	})
	return res, err
}

func (r *rig) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *rig) apply(source string) {
	r.t.Helper()
	r.applyEdited(source, func(*registry.File) {})
}

func (r *rig) applyReleased(source string, edition uint32) {
	r.t.Helper()
	r.applyEdited(source, func(f *registry.File) { testapp.AsReleased(f.Spec, edition) })
}

func (r *rig) applyEdited(source string, edit func(*registry.File)) {
	r.t.Helper()
	file, err := r.Registry.Parse(r.t.Context(), source, nil, registry.Anyone)
	r.must(err)
	edit(file)
	if r.settles {
		r.sleeps = true
		defer func() { r.sleeps = false }()
	}
	_, err = r.Registry.Apply(r.t.Context(), file, false, "")
	r.must(err)
}

func (r *rig) app() *registry.App {
	r.t.Helper()
	a, err := r.Registry.LoadFresh(r.t.Context(), "a")
	r.must(err)
	return a
}

func sale(card, shop any) string { return fmt.Sprintf(`{"card":"%v","shop":"%v"}`, card, shop) }

func (r *rig) send(events ...string) {
	r.t.Helper()
	for chunk := range slices.Chunk(events, registry.MaxEvents) {
		_, err := r.Send(r.t.Context(), &appv1.SendEventsRequest{App: "a", Event: "sale", Events: chunk, WaitAll: true})
		r.must(err)
	}
}

// sendToMany sends one sale to each of manyShops.
func (r *rig) sendToMany() {
	events := make([]string, manyShops)
	for i := range events {
		events[i] = sale(i%50, i)
	}
	r.send(events...)
}

func (r *rig) parts() (parts []backfill.Part) {
	b := r.app().State.Backfill
	for i := range b.GetBounds() {
		parts = append(parts, backfill.Part{App: "a", Since: b.Since, Index: i})
	}
	return parts
}

// run runs a worker. before, which may be nil, gets the number of each commit with samples, from 1.
func (r *rig) run(p backfill.Part, before func(commit int) error) error {
	commits := 0
	return r.Backfills.Run(r.t.Context(), p, func(_ context.Context, _ string, updates, _ int) (func(), error) {
		if updates == 0 || before == nil {
			return func() {}, nil
		}
		commits++
		return func() {}, before(commits)
	})
}

// commitOnce runs a worker of the first part, which fails before its second commit with samples.
func (r *rig) commitOnce() {
	r.t.Helper()
	stop := errors.New("stop")
	if err := r.run(r.parts()[0], func(n int) error { return map[int]error{2: stop}[n] }); !errors.Is(err, stop) {
		r.t.Fatalf("the worker returned %v", err)
	}
}

// fill finishes the backfill.
func (r *rig) fill(before func(commit int) error) {
	r.t.Helper()
	for _, p := range r.parts() {
		r.must(r.run(p, before))
	}
	if status, _ := r.Retrain.Status(r.t.Context(), r.app()); status.Blocked != "" {
		r.t.Fatal(status.Blocked)
	}
	testkit.Eventually(r.t, "the new version", func() bool { return r.app().Pending == nil })
}

// at runs f before one commit.
func at(n int, f func()) func(int) error {
	return func(commit int) error {
		if commit == n {
			f()
		}
		return nil
	}
}

func (r *rig) want(feature string, want any, shops ...string) {
	r.t.Helper()
	for keys := range slices.Chunk(shops, registry.MaxKeys) {
		res, err := r.Reads.Features(r.t.Context(), &appv1.GetFeaturesRequest{App: "a", Entity: "shop", Keys: keys,
			Features: []string{feature}})
		r.must(err)
		for i, row := range res.Rows {
			if got := plan.FromProto(row.Values[0]); fmt.Sprint(got) != fmt.Sprint(want) {
				r.t.Fatalf("shop %s has %s = %v, want %v", keys[i], feature, got, want)
			}
		}
	}
}

func (r *rig) wantMany(feature string, want int64) {
	r.t.Helper()
	shops := make([]string, manyShops)
	for i := range shops {
		shops[i] = fmt.Sprint(i)
	}
	r.want(feature, want, shops...)
}

func (r *rig) exists(grain string) bool {
	r.t.Helper()
	get, err := r.Grains.StartGet(r.t.Context(), grain)()
	r.must(err)
	return get.Seq > 0
}

func (r *rig) delete(entity, key string) bool {
	r.t.Helper()
	res, err := r.Erase.DeleteEntity(r.t.Context(), &appv1.DeleteEntityRequest{App: "a", Entity: entity, Key: key})
	r.must(err)
	return res.Existed
}

func TestBackfillResumesAfterACrash(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 1, cardsOnly)
		r.sendToMany()
		r.apply(withShops)
		part := r.parts()[0]
		r.commitOnce()
		events, fraction := r.Backfills.Progress(t.Context(), "a", r.app())
		if events == 0 || events >= manyShops || fraction >= 1 {
			t.Errorf("progress after one commit: %d events, %v", events, fraction)
		}
		r.fs = r.fs.CrashClone(vfs.CrashCloneCfg{})
		r.node.Kill()
		r.start()
		r.fill(nil)
		r.wantMany("n", 1)
		testkit.Eventually(t, "the deletion of the part", func() bool { return !r.exists(app.PartGrain("a", part.Since, 0)) })
	})
}

func TestBackfillProgress(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 2, cardsOnly)
		r.sendToMany()
		r.apply(withShops)
		if events, fraction := r.Backfills.Progress(t.Context(), "a", r.app()); events != 0 || fraction != 0 {
			t.Errorf("at the start: %d events, %v", events, fraction)
		}
		r.must(r.run(r.parts()[0], nil))
		events, fraction := r.Backfills.Progress(t.Context(), "a", r.app())
		if events == 0 || events >= manyShops || fraction < 0.499 || fraction > 0.501 || r.app().Pending == nil {
			t.Errorf("after one of two parts: %d events, %v", events, fraction)
		}
	})
}

func TestBackfillThroughSplits(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 1, cardsOnly)
		r.sendToMany()
		r.sendToMany()
		r.apply(withShops)
		// Each worker stops within a page, so both halves must skip what it has used.
		for range 2 {
			r.commitOnce()
			_, err := r.node.Split(t.Context(), 1)
			r.must(err)
		}
		r.fill(at(1, func() {
			_, err := r.node.Split(t.Context(), 2)
			r.must(err)
		}))
		r.wantMany("n", 2)
	})
}

func TestOverlappingWorkersCountOnce(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 1, cardsOnly)
		r.sendToMany()
		r.apply(withShops)
		r.fill(at(1, r.commitOnce))
		r.wantMany("n", 1)
	})
}

func TestBackfillReadsUntilTheFence(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 1, cardsOnly)
		r.send(sale("ada", "x"))
		// Without the wait of Registry.Apply, the shard goes on routing with its copy of the first version.
		file, err := r.Registry.Parse(t.Context(), withShops, nil, registry.Anyone)
		r.must(err)
		r.must(r.Grains.Ask(t.Context(), app.RegistryGrain("a"), &pb.Apply{Spec: file.Spec, Bounds: []uint64{0}},
			&appv1.ApplyAppResponse{}))
		r.fill(at(1, func() { r.send(sale("ada", "x")) })) // after the worker has reached the end once
		r.want("n", 2, "x")
	})
}

func TestProvisionalEventsCountOnce(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 1, cardsOnly)
		// An event of a type that the turn's copy lacks is provisional.
		r.apply(strings.ReplaceAll(cardsOnly, "sale", "other"))
		publish := func() {
			e, err := r.Grains.Event(app.EntityGrain("a/card/ada"), &pb.Event{Type: "sale", Json: sale("ada", "x")})
			r.must(err)
			results, err := r.Grains.StartCommit(t.Context(), []actors.Event{e}, shardcall.CommitOptions{Ask: true}).
				Wait(t.Context())
			if r.must(err); results[0].Reply == nil {
				t.Fatal("the event is not provisional")
			}
		}
		recheck := func() {
			testkit.Eventually(t, "the recheck", func() bool {
				r.ahead.Add(int64(app.MaxAge))
				owner := &pb.Entity{}
				r.must(r.Grains.Get(t.Context(), app.EntityGrain("a/card/ada"), owner))
				return owner.Rechecks == 0
			})
		}
		publish()
		recheck() // without the version, so the backfill must use the Recheck
		publish()
		r.settles = true
		r.apply(withShops)
		recheck() // with the version, so the backfill must use neither record
		r.fill(nil)
		r.want("n", 2, "x")
	})
}

func TestReplacedBackfillStops(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 1, cardsOnly)
		r.sendToMany()
		for _, next := range []string{cardsOnly, withCards} {
			r.apply(withShops)
			part := r.parts()[0]
			r.must(r.run(part, func(commit int) error {
				if commit == 2 {
					r.apply(next)
					r.must(r.Barrier.AwaitDelivery(t.Context(), barrier.Barrier{1: 0}))
				} else if commit > 2 {
					return errors.New("the worker goes on")
				}
				return nil
			}))
			testkit.Eventually(t, "the part's deletion", func() bool { return !r.exists(app.PartGrain("a", part.Since, 0)) })
		}
		r.fill(nil)
		r.wantMany("n", 1)
		r.wantMany("m", 1)
	})
}

func TestBackfillOmitsDeletedKeys(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 1, withShops)
		r.send(sale("ada", "before"), sale("ada", "during"), sale("ada", "kept"), sale("bob", "kept"))
		if !r.delete("shop", "before") || !r.delete("card", "bob") || r.delete("shop", "never") {
			t.Error("DeleteEntity misreports whether a key existed")
		}
		r.send(sale("ada", "before"))
		r.apply(withCards)
		r.fill(at(1, func() { r.delete("shop", "during") })) // its sample is in the commit
		r.want("m", 1, "before", "kept")
		r.want("n", 2, "kept")
		if r.exists(app.EntityGrain("a/shop/during")) {
			t.Error("the backfill restored a key that was deleted while it ran")
		}
		var deletions entities.Deletions
		r.must(deletions.Update(t.Context(), r.Grains, "a"))
		if len(deletions.Times) != 4 || deletions.Times[app.KeyHash("a/shop/before")] == 0 {
			t.Errorf("deletions: %v", deletions)
		}
	})
}

func TestDeleteAKeyOfAPendingEntity(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 1, cardsOnly)
		r.sendToMany()
		r.send(sale("ada", "last"))
		r.apply(withShops)
		r.fill(at(2, func() {
			if !r.delete("shop", "0") || r.delete("shop", "last") {
				t.Error("the first commit must have created the first shop, and not the last")
			}
		}))
		r.want("n", 0, "0", "last")
		r.want("n", 1, "1", fmt.Sprint(manyShops-1))
	})
}

func TestBackfillHonorsTheTTL(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		withTTL := func(source string) string { return strings.Replace(source, "key: shop,", "key: shop, ttl: 3h,", 1) }
		r := newRig(t, 1, withTTL(withShops))
		expire := func(shop string) {
			_, err := r.Grains.DeleteGrain(t.Context(), grains.Ref{Kind: app.EntityKind, Key: "a/shop/" + shop})
			r.must(err)
		}
		r.send(sale("ada", "busy"), sale("ada", "reborn"), sale("ada", "expired"), sale("ada", "expiring"))
		r.ahead.Add(int64(2 * time.Hour))
		r.send(sale("ada", "busy"))
		r.ahead.Add(int64(2 * time.Hour))
		expire("reborn")
		expire("expired")
		r.send(sale("ada", "reborn"))
		r.apply(withTTL(withCards))
		r.fill(at(1, func() { expire("expiring") }))
		r.want("m", 2, "busy")
		r.want("m", 1, "reborn")
		if r.exists(app.EntityGrain("a/shop/expired")) || r.exists(app.EntityGrain("a/shop/expiring")) {
			t.Error("the backfill restored an expired key")
		}
		if incomplete := r.Registry.Status("a", r.app()).Incomplete; len(incomplete) > 0 {
			t.Errorf("incomplete: %v", incomplete)
		}

		// A new entity gets only the events within its TTL, and says so.
		r.apply(withTTL(withCards) + "  pair: {key: [card, shop], ttl: 3h, features: {n: {count: sale}}}\n")
		r.fill(nil)
		res, err := r.Reads.Features(t.Context(),
			&appv1.GetFeaturesRequest{App: "a", Entity: "pair", Keys: []string{"ada/busy"},
				At: timestamppb.New(r.Now())})
		if r.must(err); plan.FromProto(res.Rows[0].Values[0]) != int64(1) || len(res.Rows[0].Incomplete) != 1 {
			t.Errorf("got %v", res.Rows[0])
		}
	})
}

func TestTTLAddedAfterABackfill(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 1, cardsOnly)
		r.send(sale("ada", "x"))
		r.ahead.Add(int64(4 * time.Hour))
		r.apply(withShops)
		r.fill(nil)
		r.apply(strings.Replace(withCards, "key: shop,", "key: shop, ttl: 3h,", 1))
		r.fill(nil)
		r.want("m", 1, "x")
	})
}

func TestBackfillReportsEventsOfExpiredOwners(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		withTTL := func(source string) string { return strings.Replace(source, "key: card,", "key: card, ttl: 30d,", 1) }
		r := newRig(t, 1, withTTL(cardsOnly))
		expect := func(source, want string) {
			t.Helper()
			r.apply(source)
			r.fill(nil)
			if got := strings.Join(r.Registry.Status("a", r.app()).Incomplete, " "); got != want {
				t.Errorf("incomplete: %q, want %q", got, want)
			}
		}
		expect(withTTL(withShops), "") // no card is old enough
		r.ahead.Add(int64(31 * 24 * time.Hour))
		more := strings.Replace(withCards, "{n:", "{day: {count: sale, over: 1d}, old: {count: sale.shop}, n:", 2)
		expect(withTTL(more), "shop.old shop.m")
		r.apply(withShops)
		expect(withCards, "shop.m") // the loss outlasts the TTL
	})
}

func TestWaitAllCoversTheRecheckOfADuplicate(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 1, strings.ReplaceAll(cardsOnly, "sale", "other"))
		e, err := r.Grains.Event(app.EntityGrain("a/card/ada"), &pb.Event{Type: "sale", Json: sale("ada", "x")})
		r.must(err)
		e.Source, e.ID = "sale#", "1"
		_, err = r.Grains.StartCommit(t.Context(), []actors.Event{e}, shardcall.CommitOptions{}).Wait(t.Context())
		r.must(err) // provisional, because the app lacks its type
		r.apply(withShops)
		res, err := r.Send(t.Context(), &appv1.SendEventsRequest{App: "a", Event: "sale", Events: []string{sale("ada", "x")},
			FallbackIds: []string{"1"}, WaitAll: true})
		r.must(err)
		owner := &pb.Entity{}
		r.must(r.Grains.Get(t.Context(), app.EntityGrain("a/card/ada"), owner))
		if len(res.Duplicates) != 1 || owner.Rechecks != 0 {
			t.Errorf("got %v, with %d rechecks to come", res, owner.Rechecks)
		}
	})
}

type unreadableRouter struct{ routing.Router }

func (unreadableRouter) Read(uint64, *actors.Read) error { return routing.ErrStopping }

func TestLoadIndexOutlastsItsShard(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newRig(t, 1, cardsOnly)
		r.Grains.Router = unreadableRouter{r.Grains.Router}
		if index, err := r.Registry.LoadIndex(t.Context()); err != nil || len(index) != 1 {
			t.Errorf("got %v, %v", index, err)
		}
	})
}
