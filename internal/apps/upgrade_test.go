package apps_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/granary-dev/granary/gateway/answer"
	"github.com/granary-dev/granary/internal/apps/registry"
	"github.com/granary-dev/granary/internal/kinds/app"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// The versions of the kinds that capabilities depend on, by release.
var (
	release3 = map[string]uint32{app.EntityKind: 1, app.CaseKind: 1, app.LearnerKind: 1, app.ListsKind: 1}
	release4 = map[string]uint32{app.EntityKind: 2, app.CaseKind: 1, app.LearnerKind: 1, app.ListsKind: 2}
	release5 = map[string]uint32{app.EntityKind: 3, app.CaseKind: 2, app.LearnerKind: 2}
)

// newHeldRig has an app from an earlier release, and services that see the upgrade as held.
func newHeldRig(t *testing.T, release map[string]uint32, source string) (r *rig, finalize func()) {
	r = &rig{t: t, fs: vfs.NewCrashableMem(), shards: 2, settles: true}
	r.start()
	all := r.Grains.Catalog
	r.Grains.Catalog = all.WithActive(func(name string) uint32 {
		switch {
		case release[app.RegistryKind] < 2 && (name == app.OrderKind || name == app.SourcesKind): // before 0.6.0
			return 0
		case release[name] > 0:
			return release[name]
		case name == app.RegistryKind:
			return 1
		}
		kind, _ := all.Kind(name)
		return kind.Version
	})
	r.applyAsOldNode(source)
	return r, func() { r.Grains.Catalog = all }
}

// applyAsOldNode journals a file as release 0.5.0 does.
func (r *rig) applyAsOldNode(source string) {
	r.t.Helper()
	file, err := r.Registry.Parse(r.t.Context(), source, nil, registry.Anyone)
	r.must(err)
	e := &pb.Apply{Spec: file.Spec, Bounds: []uint64{0}, SeparateKeys: true}
	r.must(r.Grains.Ask(r.t.Context(), app.RegistryGrain("a"), e, &appv1.ApplyAppResponse{}))
	time.Sleep(2 * app.MaxAge)
}

func (r *rig) wantUpgradePending(err error, cause string) {
	r.t.Helper()
	if err == nil || answer.Of(err).Reason != answer.UpgradePending || !strings.Contains(err.Error(), cause) {
		r.t.Fatalf("got %v, want %s for %q", err, answer.UpgradePending, cause)
	}
}

func TestEditsDuringAHeldUpgrade(t *testing.T) {
	const ranked = `
app: a
edition: 2
events: {sale: {fields: {shop: string}}, home: {fields: {card: string}}}
entities: {shop: {key: shop, features: {n: {count: sale}}}}
rank:
  home: {each: shop, from: request, score: {a: shop.n, b: -shop.n, c: shop.n * 2}}
`
	shared := strings.Replace(ranked, "* 2}", "* 2}, shares: {a: 0.5, b: 0.3, c: 0.2}", 1)
	learnt, people := burstApp(hourly), byCard.file()
	listed := strings.Replace(learnt, "learn: fraud", "learn: fraud, inputs: [cents]", 1)
	for name, c := range map[string]struct {
		release               map[string]uint32
		file, from, to, cause string
	}{
		"rule":             {release5, people, "1000", "5", ""},
		"window":           {release5, people, "30d", "7d", ""},
		"fold":             {release5, people, "user.n > 1000", "fold(login) == 'x'", "fold"},
		"rename":           {release5, people, "user", "customer", "renaming"},
		"rekey":            {release5, people, "key: card", "key: login", "key of the entity user"},
		"chargebacks":      {release5, people, "report", "dispute", "storing each dispute"},
		"owner":            {release5, withShops, "card: {key: card,", "pair: {key: [card, shop],", "owner of sale"},
		"last":             {release5, people, "last: sale.card", "last: sale.login", "first or last"},
		"changed input":    {release5, learnt, "1h", "90m", "changed input (card.n)"},
		"removed input":    {release5, learnt, "learn: fraud", "learn: fraud, inputs: [cents]", "learns fraud"},
		"renamed input":    {release5, learnt, "{n:", "{sales:", ""},
		"journaled input":  {release5, listed, "[cents]", "[cents, card.n]", ""},
		"new input":        {release5, listed, "[cents]}}", "[cents, d]}}\nderive: {d: cents * 2}", "learns fraud"},
		"second model":     {release5, learnt, "models: {", "models: {next: {learn: fraud}, ", ""},
		"adjacent shares":  {release5, shared, "a: 0.5, b: 0.3", "a: 0.4, b: 0.4", ""},
		"shifting shares":  {release5, shared, "a: 0.5, b: 0.3, c: 0.2", "a: 0.4, b: 0.3, c: 0.3", "shares"},
		"removed variant":  {release5, ranked, ", c: shop.n * 2", "", "variants"},
		"mixed experiment": {release4, ranked, "count: sale", "count: sale, over: 1h", "experiment"},
		"SQL name":         {release4, withShops, "shop: {key: shop", "sale_features: {key: [card, shop]", "SQL name"},
	} {
		runInBubble(t, name, func(t *testing.T) {
			r, finalize := newHeldRig(t, c.release, c.file)
			edited := strings.ReplaceAll(c.file, c.from, c.to)
			if c.cause != "" {
				_, err := r.tryApply(edited)
				r.wantUpgradePending(err, c.cause)
				finalize()
			}
			r.change(edited)
		})
	}
}

func TestModelKeepsItsInputsDuringAHeldUpgrade(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		const useless = "most: {max: sale.cents, over: 1s}"
		r, finalize := newHeldRig(t, release5, burstApp(useless))
		r.loadBursts(0, 500)
		r.startBurst()
		edited, before := burstApp(useless+", "+hourly), r.trainer().Training.String()
		res, err := r.tryApply(edited)
		if !strings.Contains(fmt.Sprint(res.GetWarnings()), "does not learn from card.n yet") {
			t.Errorf("got %v, %v", res, err)
		}
		r.change(edited)
		time.Sleep(time.Second)
		if got := r.trainer().Training.String(); got != before {
			t.Errorf("the trainer has %s, want %s", got, before)
		}
		finalize()
		r.change(edited)
		r.wantBurstsDeclined("after the second apply")
	})
}

func (r *rig) wantBackfillHeld() {
	r.t.Helper()
	r.must(r.run(r.parts()[0], nil))
	time.Sleep(time.Minute)
	if b := r.Registry.Status("a", r.app()).Backfill; !strings.Contains(b.GetRemedy(), "upgrade finalize") {
		r.t.Fatalf("the backfill is %v", b)
	}
}

func TestVersionOfAnOldNodeWaitsForAHeldUpgrade(t *testing.T) {
	runInBubble(t, "model", func(t *testing.T) {
		r, finalize := newHeldRig(t, release5, burstApp(hourly))
		r.loadBursts(0, 500)
		r.startBurst()
		r.applyAsOldNode(burstApp("n: {count: sale, over: 90m}"))
		r.wantBackfillHeld()
		r.wantBurstsDeclined("during the hold")
		finalize()
		r.fill(nil)
		r.wantBurstsDeclined("after the hold")
	})
	runInBubble(t, "ties", func(t *testing.T) {
		r, finalize := newHeldRig(t, release5, orderApp(""))
		for id := range 8 {
			r.decide(fmt.Sprintf(`{"id":%d,"at":%d,"card":"%[1]d","shop":"x","cents":%[1]d}`, id, salesStart))
		}
		r.applyAsOldNode(orderApp("latest: {last: sale.cents, n: 4}"))
		r.wantBackfillHeld()
		finalize()
		r.fill(nil)
		r.want("latest", "[7 6 5 4]", "x")
	})
}

func TestHistoryDuringAHeldUpgrade(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r, finalize := newHeldRig(t, release5, orderApp(""))
		load := func(importID, event string, events ...string) error {
			_, err := r.Send(t.Context(), &appv1.SendEventsRequest{App: "a", Event: event, Events: events, History: true,
				WaitAll: true, FromFile: true, ImportId: importID})
			return err
		}
		sale := func(id int) string { return saleOf(id, 1, "x", 1) }
		login := func(card int) string { return fmt.Sprintf(`{"id":%d,"at":%d,"card":"%[1]d"}`, card, salesStart) }
		r.must(load("first", "sale", sale(2), sale(3)))
		r.must(load("first", "login", login(2))) // an import orders its own files
		r.must(load("second", "sale", sale(5)))
		r.must(load("partial retry", "sale", sale(4), sale(5)))
		r.must(load("retry", "sale", sale(2), sale(6)))
		r.wantUpgradePending(load("unsorted", "sale", sale(8), sale(7)), "not sorted")
		r.wantUpgradePending(load("older", "sale", sale(1)), "stored history")
		r.wantUpgradePending(load("logins", "login", login(1)), "stored history")
		r.wantUpgradePending(load("labels", "fraud_label", fmt.Sprintf(`{"id":2,"at":%d,"value":true}`, salesStart+150)),
			"stored history")

		r.decide(`{"id":"live","card":"1","shop":"x"}`)
		r.wantUpgradePending(load("after live", "sale", sale(7)), "later events")
		r.must(load("other keys", "sale", saleOf(7, 2, "y", 1)))
		if d := r.decide(sale(9)); len(d.Row.Incomplete) == 0 {
			t.Errorf("the late decision %v is not flagged", d)
		}

		finalize()
		r.must(load("logins", "login", login(1)))
		r.must(load("older", "sale", sale(1)))
		r.wantRows("SELECT card_n, card_logins FROM a_sale_features WHERE id = '6'", "(5, 1)")
	})
}

func TestLabelsAreMatchedDuringAHeldUpgrade(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r, _ := newHeldRig(t, release5, byCard.file())
		r.buy(1, "c", "l")
		r.chargeBack(2)
		req := &appv1.MatchLabelsRequest{App: "a", Label: "fraud", Ids: []string{"1", "2", "3"}}
		res, err := r.Ingest.MatchLabels(t.Context(), req)
		if !slices.Equal(res.GetUnmatched(), []uint32{1, 2}) {
			t.Errorf("got %v, %v", res, err)
		}
	})
}

func TestBlockIsNotShortenedDuringAHeldUpgrade(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r, finalize := newHeldRig(t, release4, byCard.file())
		r.block("user", "7")
		r.sleeps = true
		req := &appv1.ChangeListsRequest{App: "a", Name: "user", Keys: []string{"7"},
			Action: appv1.ListAction_LIST_ACTION_BLOCK, Duration: durationpb.New(time.Hour)}
		_, err := r.Lists.Change(t.Context(), req)
		r.wantUpgradePending(err, "longer block")
		finalize()
		res, err := r.Lists.Change(t.Context(), req)
		if res.GetKept() != 1 {
			t.Errorf("got %v, %v", res, err)
		}
	})
}

func TestDeletionLeavesNoCopiesDuringAHeldUpgrade(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r, finalize := newHeldRig(t, release3, cardsOnly+"  shop: {key: shop, features: {previous: {last: sale.card}}}")
		r.send(sale("ada", "x"))
		_, err := r.Erase.DeleteEntity(t.Context(), &appv1.DeleteEntityRequest{App: "a", Entity: "card", Key: "ada"})
		r.wantUpgradePending(err, "deleting")
		finalize()
		r.erase("card", "ada")
		r.want("previous", nil, "x")
	})
}
