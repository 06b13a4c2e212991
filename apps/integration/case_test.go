package integration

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
	"github.com/granary-dev/granary/node"
	"github.com/granary-dev/granary/node/backup"
	"github.com/granary-dev/granary/persistence/retention"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	entityv1 "github.com/granary-dev/granary/proto/granary/entity/v1"
	treesv1 "github.com/granary-dev/granary/proto/granary/trees/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/sample"
	"github.com/granary-dev/granary/test/testkit/simtime"
	"github.com/granary-dev/granary/test/testkit/testclient"
	"github.com/granary-dev/granary/test/testkit/testdisk"
)

func newDecidingCluster(t *testing.T, tune func(*node.ProcessOptions)) *cluster {
	c := newCluster(t, 1, tune)
	c.ApplySource("pay", sample.DecidingApp)
	return c
}

func (c *cluster) expectCases(ids ...string) {
	c.T.Helper()
	keys := c.StoredKeys(app.CaseKind)
	slices.Sort(keys)
	c.Expect(strings.ReplaceAll(fmt.Sprint(keys), "pay/payment/", ""), fmt.Sprint(ids))
}

func TestAppOwnerIsErasedWithItsDecisions(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newDecidingCluster(t, nil)
		c.SendPayments("pay", fmt.Sprintf(`{"id":"1","card":%q,"note":%q}`, erasedKey, erasedText),
			sample.Payment(keptText, "ada", "s"))
		c.Label("1")
		c.compact()
		c.Must(errorOf(granaryv1.NewRetentionServiceClient(c.Conn).DeleteGrain(t.Context(),
			&granaryv1.DeleteGrainRequest{Grain: app.EntityGrain("pay/card/" + erasedKey)})))
		c.expectCases(keptText)
		if messages, _, _ := c.Tail(app.DecisionStream, ""); messages != 1 {
			t.Errorf("the stream has %d decisions, want the other card's", messages)
		}
		c.compact()
		c.pass(retention.BookkeepingAge + 2*time.Hour) // until then, a tally's history names its senders
		c.compact()
		c.ExpectErased(c.dirs[0], ".seg")
		c.stopAndVerify()
	})
}

func TestAppCasesExpire(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newDecidingCluster(t, nil)
		c.SetPolicy(&retention.Policy{Kind: app.EntityKind, MaxAge: durationpb.New(10 * oneDay)})
		c.SendPayments("pay", sample.Payment(1, "ada", "s"), sample.Payment(2, "bob", "s"))
		imported, trees := app.ModelGrain(plan.ModelKey("pay", "1")), &treesv1.Ensemble{Inputs: []*treesv1.Input{{Name: "a"}}}
		set := &entityv1.SetModels{Models: []*entityv1.Model{{Trees: trees}}}
		c.Must(c.Services().Grains.Ask(t.Context(), imported, set, nil))
		c.compact()
		c.pass(8 * oneDay)
		c.Label("2")
		c.SendPayments("pay", sample.Payment(3, "eve", "s"))
		c.compact()
		c.pass(4 * oneDay)
		c.compact()
		c.expectCases("2", "3")

		// Only the mark in the card's history still names its case.
		c.deleteCard("bob")
		c.expectCases("3")
		c.SetPolicy(&retention.Policy{Kind: app.CaseKind, IdleTtl: durationpb.New(oneDay)})
		c.compact()
		c.expectCases()

		c.restartAfter(0)
		s, trainer, held := c.Services(), &entityv1.Trainer{}, &entityv1.Models{}
		learner := c.StoredKeys(app.LearnerKind)[0]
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
	})
}

func TestAppRemovalCoversDecisions(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newDecidingCluster(t, nil)
		var events, ids []string
		for i := range 40 { // enough frauds for the trainer to set its reminder
			events, ids = append(events, sample.Payment(i, fmt.Sprint(i), "s")), append(ids, fmt.Sprint(i))
		}
		c.SendPayments("pay", events...)
		c.Label(ids...)
		c.Must(c.Services().Grains.Ask(t.Context(), app.ListsGrain("pay"),
			&entityv1.ChangeLists{Name: "card", Keys: []string{"0"}, Blocked: true}, &entityv1.ListsChanged{}))
		c.remove("pay")
		c.awaitGone("pay")
		for _, kind := range kinds.Owned() {
			c.Expect(fmt.Sprint(kind, c.StoredKeys(kind)), kind+"[]")
		}
		c.ApplySource("pay", sample.DecidingApp)
		c.Expect(c.SendPayments("pay", events[0]).Decisions[0].Outcome, "approve")
		c.expectCounts("pay", "0", "s", 1, 0)
	})
}

func TestAppDecisionsOnAFullDisk(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		disk := &testdisk.Volume{FS: vfs.Default}
		c := newDecidingCluster(t, onVolume(disk))
		list := func(remove bool) error {
			return c.Services().Grains.Ask(t.Context(), app.ListsGrain("pay"),
				&entityv1.ChangeLists{Name: "card", Keys: []string{"ada"}, Blocked: true, Remove: remove}, &entityv1.ListsChanged{})
		}
		c.SendPayments("pay", sample.Payment(1, "ada", "s"), sample.Payment(2, "bob", "s"))
		c.Must(list(false))
		disk.Size.Store(disk.Used() + testdisk.Reserve*3/4)
		c.awaitDiskFull(true)

		for _, err := range []error{errorOf(c.Services().Ingest.Send(t.Context(), testclient.Frauds(false, "1"))),
			list(false)} {
			if err == nil || answer.Of(err).Reason != answer.DiskFull {
				t.Errorf("got %v, want %s", err, answer.DiskFull)
			}
		}
		c.Must(list(true))
		c.deleteCard("bob")
		c.expectCases("1")

		disk.Size.Store(0)
		c.awaitDiskFull(false)
		c.Label("1")
		c.expectCounts("pay", "ada", "s", 1, 1)
	})
}

func TestAppDecisionsSurviveSplitsAndABackup(t *testing.T) {
	t.Parallel()
	c := newDecidingCluster(t, nil)
	keys := strings.Split("abcdefgh", "")
	batch := func(n int64) (events, ids []string) {
		for i, card := range keys {
			ids = append(ids, fmt.Sprint(n, card))
			events = append(events, sample.Payment(ids[i], card, keys[(int(n)+i*i)%len(keys)]))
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
			if sent.Store(n); errorOf(c.Apps().SendEvents(t.Context(), req)) != nil ||
				errorOf(c.Apps().SendEvents(t.Context(), testclient.Frauds(false, ids...))) != nil {
				n--
			}
		}
	})
	testkit.Eventually(t, "some load", func() bool { return sent.Load() > 3 })
	c.Split(1)
	c.Split(2)
	r, acknowledged := testclient.NewRepository(t), sent.Load()
	c.BackUp(r)
	stop.Store(true)
	load.Wait()
	c.dirs[0] = c.Restore(r, backup.RestoreOptions{})
	c.restartAfter(0)

	testkit.Eventually(t, "a case for each decision, and the acknowledged labels", func() bool {
		restored := c.count("pay", "card", keys...)
		return restored >= acknowledged*int64(len(keys)) && int64(len(c.StoredKeys(app.CaseKind))) == restored &&
			c.count("pay", "shop", keys...) >= 2*acknowledged
	})
	var events, ids []string
	for n := range sent.Load() + 1 {
		moreEvents, moreIDs := batch(n)
		events, ids = append(events, moreEvents...), append(ids, moreIDs...)
	}
	c.SendPayments("pay", events...)
	c.Label(ids...)
	testkit.Eventually(t, "each event and label counts once", func() bool {
		return c.count("pay", "card", keys...) == int64(len(events)) && c.count("pay", "shop", keys...) == int64(len(ids))
	})
	c.stopAndVerify()
}

func TestLabelIsCorrectedAfterItsEventHasExpired(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newDecidingCluster(t, nil)
		c.SetPolicy(&retention.Policy{Kind: app.EntityKind, MaxAge: durationpb.New(10 * oneDay)})
		c.SendPayments("pay", sample.Payment(1, "ada", "s"))
		c.compact()
		c.pass(8 * oneDay)
		c.Label("1")
		c.compact()
		c.pass(4 * oneDay)
		c.compact()
		c.expectCounts("pay", "ada", "s", 1, 1)
		correction := testclient.Frauds(true)
		correction.Events = []string{`{"id":"1","value":false}`}
		c.Retry(codes.OK, func() error { return errorOf(c.Apps().SendEvents(t.Context(), correction)) })
		c.expectCounts("pay", "ada", "s", 1, 0)
	})
}
