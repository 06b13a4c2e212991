package apps_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps"
	"github.com/granary-dev/granary/apps/revise/erase"
	"github.com/granary-dev/granary/apps/write/barrier"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/kinds/backfillkind"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/persistence"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
	"github.com/granary-dev/granary/test/testkit"
)

const (
	unlabelled = `
app: a
events:
  sale: {fields: {id: string, at: time, card: string, shop: string, cents: int}, id: id, time: at}
  report: {fields: {sale: string, at: time, fraud: bool}, time: at}
entities:
  card: {key: card, features: {n: {count: sale}}}
  shop: {key: shop, features: {n: {count: sale}}}
`
	fraudLabel = "labels: {fraud: {of: sale, by: report.sale, value: fraud, otherwise: false, after: 1h}}\n"
	decides    = "decide: {sale: {entity: card, rules: [{name: large, when: cents > 5000, then: decline}]}}\n"
	salesStart = 1_700_000_000
	// saleWithoutID gets a generated one.
	saleWithoutID = `{"card":"ada","shop":"x","cents":1}`
)

// labelled gives the shops the feature frauds, and some more.
func labelled(features string) string {
	return strings.Replace(unlabelled, "shop, features: {", "shop, features: {frauds: {count: fraud}, "+features, 1) +
		fraudLabel
}

// newLabelRig returns a rig whose shards have each version once it is applied.
func newLabelRig(t *testing.T, shards int, source string) *rig {
	r := newRig(t, shards, source)
	r.settles = true
	return r
}

func saleOf(id int, card, shop any, cents int) string {
	return fmt.Sprintf(`{"id":"%d","at":%d,"card":"%v","shop":"%v","cents":%d}`, id, salesStart+60*id, card, shop, cents)
}

func (r *rig) sendAs(event string, waitAll bool, events ...string) *appv1.SendEventsResponse {
	r.t.Helper()
	res, err := r.Send(r.t.Context(), &appv1.SendEventsRequest{App: "a", Event: event, Events: events, WaitAll: waitAll})
	r.must(err)
	return res
}

func (r *rig) report(ids ...any) {
	r.t.Helper()
	var events []string
	for _, id := range ids {
		events = append(events, fmt.Sprintf(`{"sale":"%v","fraud":true}`, id))
	}
	r.sendAs("report", true, events...)
}

func (r *rig) hasEvent(id any) bool {
	r.t.Helper()
	c := &pb.Case{}
	r.must(r.Grains.Get(r.t.Context(), app.CaseGrain(fmt.Sprint("a/sale/", id)), c))
	return c.Opened != nil
}

// expire deletes a grain as a time to live does.
func (r *rig) expire(kind, key string) {
	r.t.Helper()
	_, err := r.Grains.DeleteGrain(r.t.Context(), grains.Ref{Kind: kind, Key: key})
	r.must(err)
}

// ledger sends random sales and reports, and counts the frauds by brute force.
type ledger struct {
	*rig
	random       *rand.Rand
	sales, clock int
	fraud        map[int]bool
	reportedAt   map[int]int
}

const ledgerShops = 5

// step also reports sales that are still to come, withdraws reports, and sends some out of order.
func (l *ledger) step(sales int) {
	var events, reports []string
	for range sales {
		events, l.sales = append(events, saleOf(l.sales, l.sales%37, l.sales%ledgerShops, 1)), l.sales+1
	}
	for range sales {
		l.clock++
		id, fraud, at := l.random.IntN(l.sales+20), l.random.IntN(3) > 0, l.clock+l.random.IntN(3)*100_000
		reports = append(reports, fmt.Sprintf(`{"sale":"%d","at":%d,"fraud":%v}`, id, salesStart+at, fraud))
		if at > l.reportedAt[id] {
			l.fraud[id], l.reportedAt[id] = fraud, at
		}
	}
	l.sendAs("sale", true, events...)
	l.sendAs("report", true, reports...)
}

func (l *ledger) check(features ...string) {
	l.t.Helper()
	var want [ledgerShops]int64
	for id := range l.sales {
		if l.fraud[id] {
			want[id%ledgerShops]++
		}
	}
	for shop, n := range want {
		for _, feature := range features {
			l.want(feature, n, fmt.Sprint(shop))
		}
	}
}

func newLedger(t *testing.T, shards int) *ledger {
	return &ledger{rig: newLabelRig(t, shards, unlabelled), random: rand.New(rand.NewPCG(1, 2)), fraud: map[int]bool{},
		reportedAt: map[int]int{}}
}

func TestBackfillCountsEachLabelOnce(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		const again = "again: {count: fraud, where: cents > 0}, "
		l := newLedger(t, 2)
		l.step(700)
		l.apply(labelled(""))
		l.step(30)
		l.fill(at(1, func() {
			l.step(30)
			_, err := l.node.Split(t.Context(), 1)
			l.must(err)
		}))
		l.check("frauds")

		l.apply(labelled(again)) // from the marks
		l.fill(at(1, func() { l.step(30) }))
		l.check("frauds", "again")
	})
}

func TestLabelsOfCanceledAndRestartedBackfillsCountOnce(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		l := newLedger(t, 1)
		l.step(700)
		l.apply(labelled(""))
		l.commitOnce()
		l.apply(unlabelled)
		l.step(30)
		l.apply(labelled(""))
		l.commitOnce()
		l.step(30)
		l.apply(labelled("again: {count: fraud, where: cents > 0}, "))
		l.fill(nil)
		l.check("frauds", "again")
	})
}

func TestLabelThatIsAddedAgainCountsOnce(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		l := newLedger(t, 2)
		l.apply(labelled(""))
		l.fill(nil)
		l.step(100)
		l.apply(unlabelled)
		l.step(100)
		for id := range 50 {
			l.expire(app.CaseKind, fmt.Sprint("a/sale/", id))
		}
		l.apply(labelled(""))
		l.step(30)
		l.fill(nil)
		l.check("frauds")
	})
}

func TestBackfillOfLabelsAwaitsRechecks(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 1, unlabelled)
		r.send(saleOf(1, "ada", "x", 1))
		r.apply(labelled(""))
		// An event of an unknown type is provisional, as a mark is while a shard is unavailable.
		r.fill(at(1, func() {
			r.ahead.Add(int64(app.Fence)) // so that the worker does not wait for anything else
			e, err := r.Grains.Event(app.EntityGrain("a/card/ada"), &pb.Event{Type: "other", Json: "{}"})
			r.must(err)
			_, err = r.Grains.StartCommit(t.Context(), []actors.Event{e}, shardcall.CommitOptions{}).Wait(t.Context())
			r.must(err)
		}))
		owner := &pb.Entity{}
		if r.must(r.Grains.Get(t.Context(), app.EntityGrain("a/card/ada"), owner)); owner.Rechecks != 0 {
			t.Error("the version became active before a recheck")
		}
	})
}

func TestWaitAllFollowsALabelThatCameFirst(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 4, labelled(""))
		for id := range 20 {
			r.report(id)
			r.send(saleOf(id, id, "x", 1))
			r.want("frauds", int64(id+1), "x")
		}
	})
}

// lateCases hides every case until its caller has awaited the shards' sends.
type lateCases struct {
	routing.Router
	awaited bool
}

func (r *lateCases) Read(shard uint64, read *actors.Read) error {
	if read.Call != nil && read.Call.Method == "granary.entity.v1/Sent" {
		r.awaited = true
	} else if read.Get != nil && read.Get.Kind.Name == app.CaseKind && !r.awaited {
		read.Get.Key += " is late"
	}
	return r.Router.Read(shard, read)
}

func TestExplainWaitsForTheCase(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 1, unlabelled+decides)
		r.sendAs("sale", false, saleOf(1, "ada", "x", 9000))
		res, err := apps.New(r.Grains.Catalog, &lateCases{Router: r.Grains.Router}, r).
			Reads.Explain(t.Context(), &appv1.ExplainDecisionRequest{App: "a", Id: "1"})
		if res.GetDecision().GetOutcome() != "decline" {
			t.Errorf("got %v, %v", res, err)
		}
	})
}

func TestIdleNodeKnowsOfDecideBeforeAnOutage(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 1, unlabelled)
		idle := apps.New(r.Grains.Catalog, r.Grains.Router, r)
		_, err := idle.Registry.Load(t.Context(), "a")
		r.must(err)
		r.apply(unlabelled + decides)
		r.must(r.Barrier.AwaitDelivery(t.Context(), barrier.Barrier{1: 0}))
		testkit.Eventually(t, "a copy that decides", func() bool {
			idle.Grains.Router = r.Grains.Router
			_, _ = idle.Backfills.Parts(t.Context())
			idle.Grains.Router = unreadableRouter{r.Grains.Router}
			a, err := idle.Registry.Load(t.Context(), "a")
			return err == nil && a.Decides("sale")
		})
	})
}

func TestAddedModelsLearnFromPastDecisions(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 2, unlabelled+decides)
		random := rand.New(rand.NewPCG(1, 1))
		var sales []string
		var frauds []any
		for id := range 600 {
			cents := random.IntN(1000)
			if sales = append(sales, saleOf(id, id, id, cents)); cents > 850 {
				frauds = append(frauds, id)
			}
		}
		r.send(sales...)
		r.report(frauds...)
		for _, id := range frauds { // the owners' judgments replace them
			r.expire(app.CaseKind, fmt.Sprint("a/sale/", id))
		}
		for _, models := range []string{"first: {learn: fraud}",
			"first: {learn: fraud}, b: {learn: fraud, inputs: [cents]}"} {
			r.apply(unlabelled + decides + fraudLabel + "models: {" + models + "}")
			r.fill(nil)
			testkit.Eventually(t, "the training of "+models, func() bool {
				r.ahead.Add(int64(time.Second))
				trained, err := r.Registry.Models(t.Context(), r.app().Active.Event("sale").Decider)
				return err == nil && !slices.Contains(trained, nil)
			})
		}
		testkit.SucceedsSoon(t, func() error {
			event := fmt.Sprintf(`{"card":"%d","cents":%%d}`, random.Int())
			d := r.sendAs("sale", true, fmt.Sprintf(event, 990), fmt.Sprintf(event, 100)).Decisions
			for i := range 2 {
				if len(d[0].Scores) != 2 || d[0].Scores[i].GetValue() < 0.5 || d[1].Scores[i].GetValue() > 0.2 {
					return fmt.Errorf("a large sale scores %v, and a small one %v", d[0].Scores, d[1].Scores)
				}
			}
			return nil
		})
	})
}

// newTrainingRig returns labels that start a first training of several turns, and a test for its model.
func newTrainingRig(t *testing.T) (r *rig, labels []string, trained func() bool) {
	var derived, sales []string
	for i := range 200 {
		derived = append(derived, fmt.Sprintf("d%d: cents + %[1]d", i))
	}
	r = newLabelRig(t, 2, unlabelled+decides+"labels: {fraud: {of: sale}}\nmodels: {own: {learn: fraud}}\n"+
		"derive: {"+strings.Join(derived, ", ")+"}")
	for id := range 1000 { // the true labels come last, so that no small training precedes it
		sales = append(sales, saleOf(id, id, id, id))
		labels = append(labels, fmt.Sprintf(`{"id":"%d","value":%t}`, id, id >= 800))
	}
	r.send(sales...)
	r.sendAs("fraud_label", true, labels[:800]...)
	grain := app.ModelGrain(r.app().Active.Event("sale").Decider.Models[0].Key)
	return r, labels[800:], func() bool {
		held := &pb.Models{}
		return r.Grains.Get(t.Context(), grain, held) == nil && len(held.Models) == 1
	}
}

func TestHistoryAwaitsTheFirstTraining(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r, labels, trained := newTrainingRig(t)
		_, err := r.Send(t.Context(),
			&appv1.SendEventsRequest{App: "a", Event: "fraud_label", Events: labels, WaitAll: true, History: true})
		if r.must(err); !trained() {
			t.Error("the history was accepted before its model was trained")
		}
	})
}

func TestTrainingContinuesAfterACrash(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r, labels, trained := newTrainingRig(t)
		r.sendAs("fraud_label", true, labels...)
		r.fs = r.fs.CrashClone(vfs.CrashCloneCfg{})
		r.node.Kill()
		r.start()
		testkit.Eventually(t, "the model", trained)
	})
}

func TestBackfillLabelsGeneratedIDs(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 1, unlabelled+decides)
		r.report(r.sendAs("sale", true, saleWithoutID, saleWithoutID).Decisions[0].Id)
		r.apply(labelled("") + decides)
		r.fill(nil)
		r.want("frauds", 1, "x")
	})
}

func TestEventsDuringTheBackfillOfANewIDGetItsLabels(t *testing.T) {
	t.Parallel()
	for name, first := range map[string]string{"labelled": labelled(""), "decided": unlabelled + decides} {
		runInBubble(t, name, func(t *testing.T) {
			r := newLabelRig(t, 1, first)
			r.send(saleOf(1, "ada", "x", 101))
			r.apply(strings.Replace(labelled(""), "id: id,", "id: cents,", 1) + decides)
			r.send(saleOf(2, "bob", "x", 102), saleOf(3, "eve", "x", 103))
			r.report(101, 102)
			r.fill(nil)
			r.want("frauds", 2, "x")
			r.report(103)
			r.want("frauds", 3, "x")
		})
	}
}

func TestDeletionErasesARepeatedIDFromTheOtherOwnersCase(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 2, labelled("")+decides)
		r.send(saleOf(1, "ada", "x", 1))
		r.report(1)
		r.send(saleOf(1, "secret", "y", 1))
		r.delete("card", "secret")
		testkit.Eventually(t, "the first event's case", func() bool { return r.hasEvent(1) })
		kind, _ := r.Grains.Kind(app.CaseKind)
		h := &actors.History{Kind: kind, Key: "a/sale/1", From: 1, Limit: 100}
		r.must(r.Grains.Fetch(t.Context(), r.Grains.Table().Shard("", kind.Name, h.Key), &actors.Read{History: h}))
		for _, record := range h.Records {
			if strings.Contains(string(record.Payload), "secret") {
				t.Errorf("the case's history has %q", record.Payload)
			}
		}
		r.wantAmbiguous("report", `{"sale":"1","fraud":false}`) // it may be about the erased sale
		r.want("frauds", 1, "x")
		if r.delete("card", "ada"); r.exists(app.CaseGrain(h.Key)) {
			t.Error("the case has outlived both owners")
		}
	})
}

func TestDeletingAnOwnerDeletesItsCases(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 2, unlabelled)
		r.send(saleOf(1, "ada", "x", 1), saleOf(2, "bob", "x", 1), saleOf(3, "eve", "x", 1))
		r.apply(unlabelled + decides)
		generated := r.sendAs("sale", true, saleWithoutID).Decisions[0].Id
		r.apply(labelled("") + decides)
		r.fill(nil)
		r.send(saleOf(2, "ada", "x", 1)) // bob's case
		r.apply(unlabelled)
		if !r.hasEvent(1) || !r.hasEvent(generated) || !r.delete("card", "ada") {
			t.Fatal("a case or the card is missing")
		}
		testkit.Eventually(t, "bob's case", func() bool { return r.hasEvent(2) })
		if r.exists(app.CaseGrain("a/sale/1")) || r.hasEvent(generated) {
			t.Error("the deletion must take exactly the cases of its own events")
		}

		// Neither labels nor a backfill that has read the event bring anything back.
		r.report(1, 2)
		r.apply(labelled(""))
		deleted := false
		for _, p := range r.parts() {
			if first, last := backfillkind.PartRange(r.app().State.Backfill, p.Index); owns(first, last, "a/card/eve") {
				r.must(r.run(p, at(1, func() { deleted = r.delete("card", "eve") })))
			}
		}
		r.fill(nil)
		if !deleted || r.hasEvent(1) || r.hasEvent(3) || r.exists(app.EntityGrain("a/card/ada")) ||
			r.exists(app.EntityGrain("a/card/eve")) {
			t.Error("a deleted event or owner is back")
		}
	})
}

func owns(first, last uint64, key string) bool {
	hash := persistence.GrainHash("", app.EntityKind, []byte(key))
	return first <= hash && hash <= last
}

func TestDeletionCoversEventsThatArriveMeanwhile(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 1, unlabelled+decides)
		r.send(saleOf(1, "ada", "x", 1))
		deleter := apps.New(r.Grains.Catalog, delayingRouter{r.Grains.Router, sync.OnceFunc(func() {
			r.send(saleOf(2, "ada", "x", 1))
		})}, r)
		_, err := deleter.Erase.DeleteGrain(t.Context(), "a/card/ada")
		if r.must(err); r.hasEvent(1) || r.hasEvent(2) || r.exists(app.EntityGrain("a/card/ada")) {
			t.Error("the card or one of its cases remains")
		}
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

func TestLabelsSpareDeletedKeysAndNewLives(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		withTTL := func(source string) string { return strings.Replace(source, "key: shop,", "key: shop, ttl: 3h,", 1) }
		r := newLabelRig(t, 2, withTTL(labelled("")))
		r.send(saleOf(1, "ada", "expired", 1), saleOf(2, "ada", "renewed", 1), saleOf(3, "ada", "kept", 1))
		r.ahead.Add(int64(4 * time.Hour))
		r.send(saleOf(4, "ada", "deleted", 1), saleOf(5, "ada", "reborn", 1), saleOf(6, "bob", "kept", 1))
		r.expire(app.EntityKind, "a/shop/expired")
		r.expire(app.EntityKind, "a/shop/renewed")
		r.expire(app.EntityKind, "a/card/bob") // without its case
		r.delete("shop", "deleted")
		r.delete("shop", "reborn")
		r.send(saleOf(7, "ada", "renewed", 1), saleOf(8, "ada", "reborn", 1), saleOf(9, "bob", "kept", 1))
		r.apply(withTTL(labelled("again: {count: fraud, where: cents > 0}, ")))
		r.report(1, 2, 3, 4, 5, 6)
		r.fill(nil)
		for _, feature := range []string{"frauds", "again"} {
			r.want(feature, 0, "renewed", "reborn")
			r.want(feature, 1, "kept")
		}
		if r.exists(app.EntityGrain("a/shop/expired")) || r.exists(app.EntityGrain("a/shop/deleted")) || r.hasEvent(6) {
			t.Error("a label has brought a key back, or has left a case without its event")
		}
	})
}

func TestIdleOwnersExpireWithTheirCases(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		withTTL := func(source string) string { return strings.Replace(source, "key: card,", "key: card, ttl: 30d,", 1) }
		r := newLabelRig(t, 1, withTTL(unlabelled+decides))
		const cards = 300 // more than a page
		var sales []string
		for id := range cards {
			sales = append(sales, saleOf(id, id, id, 1))
		}
		r.send(sales...)
		r.ahead.Add(int64(31 * 24 * time.Hour))
		r.send(saleOf(cards, 7, 7, 1))
		sweep := func() (left []int) {
			now := func(context.Context) (int64, error) { return r.Now().UnixMicro(), nil }
			r.must(erase.Cleaner{Service: r.Erase, Time: now}.Sweep(t.Context(), 1))
			for id := range cards {
				if owner := r.exists(app.EntityGrain(fmt.Sprint("a/card/", id))); owner != r.hasEvent(id) {
					t.Fatalf("card %d exists: %v, unlike its case", id, owner)
				} else if owner {
					left = append(left, id)
				}
			}
			return left
		}
		r.apply(withTTL(labelled("") + decides))
		if left := sweep(); len(left) != cards {
			t.Errorf("only %d cards are left during a backfill of labels", len(left))
		}
		r.fill(nil)
		if left := sweep(); !slices.Equal(left, []int{7}) {
			t.Errorf("the cards %v are left", left)
		}
	})
}

func TestSweepDeletesOnlyOldModelsWithoutAnApp(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 1, unlabelled)
		r.must(r.Registry.Delete(t.Context(), "a"))
		r.must(r.Erase.Purge(t.Context(), "a"))
		r.must(r.Barrier.AwaitDelivery(t.Context(), barrier.Barrier{1: 0}))
		stored := []string{app.ModelGrain(plan.ModelKey("a", "1")), app.ModelGrain(plan.ModelKey("never", "1"))}
		for _, grain := range stored {
			r.must(r.Grains.Ask(t.Context(), grain, &pb.SetModels{}, nil))
		}
		r.must(r.Grains.Ask(t.Context(), app.EntityGrain("a/card/late"), &pb.Update{}, nil))
		for _, kept := range []bool{true, false} {
			r.must(erase.Cleaner{Service: r.Erase}.Sweep(t.Context(), 1))
			if r.exists(stored[0]) != kept || r.exists(stored[1]) != kept {
				t.Errorf("the models must exist: %v", kept)
			}
			r.ahead.Add(int64(2 * time.Hour))
		}
	})
}
