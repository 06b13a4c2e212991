package node

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/kinds"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/node/backup"
	"github.com/granary-dev/granary/persistence/retention"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	entityv1 "github.com/granary-dev/granary/proto/granary/entity/v1"
	treesv1 "github.com/granary-dev/granary/proto/granary/trees/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit"
)

// In decidingSource, [appCluster.count] sums the frauds of shops.
const decidingSource = `
app: pay
events: {payment: {fields: {id: string, at: time, card: string, shop: string}, id: id, time: at}}
entities:
  card: {key: card, features: {all: {count: payment}}}
  shop: {key: shop, features: {frauds: {count: fraud}}}
labels: {fraud: {of: payment, otherwise: false}}
models: {own: {learn: fraud}}
decide: {payment: {entity: card, rules: [{name: many, when: card.all > 100, then: decline}]}}`

func newDecidingCluster(t *testing.T, tune func(*ProcessOptions)) appCluster {
	c := newAppCluster(t, 1, tune)
	c.applySource("pay", decidingSource)
	return c
}

func frauds(waitAll bool, ids ...string) *appv1.SendEventsRequest {
	req := &appv1.SendEventsRequest{App: "pay", Event: "fraud_label", WaitAll: waitAll}
	for _, id := range ids {
		req.Events = append(req.Events, fmt.Sprintf(`{"id":%q}`, id))
	}
	return req
}

func (c appCluster) label(ids ...string) {
	c.t.Helper()
	c.retry(codes.OK, func() error { return errorOf(c.api().SendEvents(c.t.Context(), frauds(true, ids...))) })
}

func (c appCluster) expectCases(ids ...string) {
	c.t.Helper()
	keys := c.storedKeys(app.CaseKind)
	slices.Sort(keys)
	c.expect(strings.ReplaceAll(fmt.Sprint(keys), "pay/payment/", ""), fmt.Sprint(ids))
}

func TestAppOwnerIsErasedWithItsDecisions(t *testing.T) {
	c := newDecidingCluster(t, nil)
	c.send("pay", fmt.Sprintf(`{"id":"1","card":%q,"note":%q}`, erasedKey, erasedText), appPayment(keptText, "ada", "s"))
	c.label("1")
	c.compact()
	c.must(errorOf(granaryv1.NewRetentionServiceClient(c.conn).DeleteGrain(t.Context(),
		&granaryv1.DeleteGrainRequest{Grain: app.EntityGrain("pay/card/" + erasedKey)})))
	c.expectCases(keptText)
	if messages, _, _ := c.tail(app.DecisionStream, ""); messages != 1 {
		t.Errorf("the stream has %d decisions, want the other card's", messages)
	}
	c.compact()
	c.pass(retention.BookkeepingAge + 2*time.Hour) // until then, a tally's history names its senders
	c.compact()
	c.expectErased(c.dirs[0], ".seg")
	c.stopAndVerify()
}

func TestAppCasesExpire(t *testing.T) {
	c := newDecidingCluster(t, nil)
	c.setPolicy(&retention.Policy{Kind: app.EntityKind, MaxAge: durationpb.New(10 * oneDay)})
	c.send("pay", appPayment(1, "ada", "s"), appPayment(2, "bob", "s"))
	imported, trees := app.ModelGrain(plan.ModelKey("pay", "1")), &treesv1.Ensemble{Inputs: []*treesv1.Input{{Name: "a"}}}
	set := &entityv1.SetModels{Models: []*entityv1.Model{{Trees: trees}}}
	c.must(c.service().Grains.Ask(t.Context(), imported, set, nil))
	c.compact()
	c.pass(8 * oneDay)
	c.label("2")
	c.send("pay", appPayment(3, "eve", "s"))
	c.compact()
	c.pass(4 * oneDay)
	c.compact()
	c.expectCases("2", "3")

	// Only the mark in the card's history still names its case.
	c.must(errorOf(c.api().DeleteEntity(t.Context(), &appv1.DeleteEntityRequest{App: "pay", Entity: "card", Key: "bob"})))
	c.expectCases("3")
	c.setPolicy(&retention.Policy{Kind: app.CaseKind, IdleTtl: durationpb.New(oneDay)})
	c.compact()
	c.expectCases()

	c.restartAfter(0)
	s, trainer, held := c.service(), &entityv1.Trainer{}, &entityv1.Models{}
	learner := c.storedKeys(app.LearnerKind)[0]
	testkit.SucceedsSoon(t, func() error { return s.Grains.Get(t.Context(), app.LearnerKind+"/"+learner, trainer) })
	testkit.SucceedsSoon(t, func() error { return s.Grains.Get(t.Context(), imported, held) })
	if len(trainer.Sample.Charges) != 3 || len(held.Models) != 1 || !proto.Equal(held.Models[0].Trees, trees) {
		t.Errorf("the trainer has %v, and the model %v", trainer, held)
	}
	for name, key := range map[string]string{app.LearnerKind: learner, app.ModelKind: plan.ModelKey("pay", "1")} {
		kind, _ := s.Grains.Kind(name)
		history := &actors.History{Kind: kind, Key: key, From: 1, Limit: 10}
		err := s.Grains.Fetch(t.Context(), s.Grains.Table().Shard("", name, key), &actors.Read{History: history})
		if err == nil || answer.Of(err).Reason != answer.HistoryExpired {
			t.Errorf("%s has %d records, %v", name, len(history.Records), err)
		}
	}
	c.stopAndVerify()
}

func TestAppRemovalCoversDecisions(t *testing.T) {
	c := newDecidingCluster(t, nil)
	var events, ids []string
	for i := range 40 { // enough frauds for the trainer to set its reminder
		events, ids = append(events, appPayment(i, fmt.Sprint(i), "s")), append(ids, fmt.Sprint(i))
	}
	c.send("pay", events...)
	c.label(ids...)
	c.must(c.service().Grains.Ask(t.Context(), app.ListsGrain("pay"),
		&entityv1.ChangeLists{Name: "card", Keys: []string{"0"}, Blocked: true}, &entityv1.ListsChanged{}))
	c.remove("pay")
	c.awaitGone("pay")
	for _, kind := range kinds.Owned() {
		c.expect(fmt.Sprint(kind, c.storedKeys(kind)), kind+"[]")
	}
	c.applySource("pay", decidingSource)
	c.expect(c.send("pay", events[0]).Decisions[0].Outcome, "approve")
	c.expectCounts("pay", "0", "s", 1, 0)
}

func TestAppDecisionsOnAFullDisk(t *testing.T) {
	disk := &volume{FS: vfs.Default}
	c := newDecidingCluster(t, func(o *ProcessOptions) {
		disk.dir, o.FS, o.ReserveBytes = o.DataDir, disk, volumeReserve
	})
	list := func(remove bool) error {
		return c.service().Grains.Ask(t.Context(), app.ListsGrain("pay"),
			&entityv1.ChangeLists{Name: "card", Keys: []string{"ada"}, Blocked: true, Remove: remove}, &entityv1.ListsChanged{})
	}
	c.send("pay", appPayment(1, "ada", "s"), appPayment(2, "bob", "s"))
	c.must(list(false))
	disk.size.Store(disk.used() + volumeReserve*3/4)
	c.await("the disk is full", func(n *Node) bool { return n.store.Full() })

	for _, err := range []error{errorOf(c.service().Ingest.Send(t.Context(), frauds(false, "1"))), list(false)} {
		if err == nil || answer.Of(err).Reason != answer.DiskFull {
			t.Errorf("got %v, want %s", err, answer.DiskFull)
		}
	}
	c.must(list(true))
	c.must(errorOf(c.api().DeleteEntity(t.Context(), &appv1.DeleteEntityRequest{App: "pay", Entity: "card", Key: "bob"})))
	c.expectCases("1")

	disk.size.Store(0)
	c.await("the disk has room", func(n *Node) bool { return !n.store.Full() })
	c.label("1")
	c.expectCounts("pay", "ada", "s", 1, 1)
}

func TestAppDecisionsSurviveSplitsAndABackup(t *testing.T) {
	c := newDecidingCluster(t, nil)
	keys := strings.Split("abcdefgh", "")
	batch := func(n int64) (events, ids []string) {
		for i, card := range keys {
			ids = append(ids, fmt.Sprint(n, card))
			events = append(events, appPayment(ids[i], card, keys[(int(n)+i*i)%len(keys)]))
		}
		return events, ids[:2]
	}
	var sent atomic.Int64
	var stop atomic.Bool
	var load sync.WaitGroup
	defer load.Wait()
	defer stop.Store(true)
	load.Go(func() {
		for n := int64(0); n < 150 && !stop.Load(); n++ {
			events, ids := batch(n)
			req := &appv1.SendEventsRequest{App: "pay", Event: "payment", Events: events}
			if sent.Store(n); errorOf(c.api().SendEvents(t.Context(), req)) != nil ||
				errorOf(c.api().SendEvents(t.Context(), frauds(false, ids...))) != nil {
				n--
			}
		}
	})
	testkit.Eventually(t, "some load", func() bool { return sent.Load() > 3 })
	c.split(0, 1)
	c.split(0, 2)
	b, r, acknowledged := bank{three: c.three, conn: c.conn}, newRepository(t), sent.Load()
	b.backUp(r)
	stop.Store(true)
	load.Wait()
	c.dirs[0] = b.restore(r, backup.RestoreOptions{})
	c.restartAfter(0)

	testkit.Eventually(t, "a case for each decision, and the acknowledged labels", func() bool {
		restored := c.count("pay", "card", keys...)
		return restored >= acknowledged*int64(len(keys)) && int64(len(c.storedKeys(app.CaseKind))) == restored &&
			c.count("pay", "shop", keys...) >= 2*acknowledged
	})
	var events, ids []string
	for n := range sent.Load() + 1 {
		moreEvents, moreIDs := batch(n)
		events, ids = append(events, moreEvents...), append(ids, moreIDs...)
	}
	c.send("pay", events...)
	c.label(ids...)
	testkit.Eventually(t, "each event and label counts once", func() bool {
		return c.count("pay", "card", keys...) == int64(len(events)) && c.count("pay", "shop", keys...) == int64(len(ids))
	})
	c.stopAndVerify()
}

func TestLabelIsCorrectedAfterItsEventHasExpired(t *testing.T) {
	c := newDecidingCluster(t, nil)
	c.setPolicy(&retention.Policy{Kind: app.EntityKind, MaxAge: durationpb.New(10 * oneDay)})
	c.send("pay", appPayment(1, "ada", "s"))
	c.compact()
	c.pass(8 * oneDay)
	c.label("1")
	c.compact()
	c.pass(4 * oneDay)
	c.compact()
	c.expectCounts("pay", "ada", "s", 1, 1)
	correction := frauds(true)
	correction.Events = []string{`{"id":"1","value":false}`}
	c.retry(codes.OK, func() error { return errorOf(c.api().SendEvents(t.Context(), correction)) })
	c.expectCounts("pay", "ada", "s", 1, 0)
}
