package apps_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/cluster/history/scan"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains/app/plan"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// variant is a file in which people own the sales, under any name and key.
type variant struct{ name, key, window string }

func (e variant) file() string {
	return fmt.Sprintf(`
app: a
edition: 2
events:
  sale:
    fields: {id: string, at: time, card: string, login: string, shop: string,
      lower: {type: string, value: card.lowerAscii()}}
    id: id
    time: at
  report: {fields: {id: string, sale: string, shop: string, note: string}, id: id}
labels: {fraud: {of: sale, by: report.sale, otherwise: false}}
entities:
  %[1]s: {key: %[2]s, features: {n: {count: sale, over: %[3]s}, frauds: {count: fraud}}}
  shop: {key: shop, features: {n: {count: sale}, previous: {last: sale.card}}}
decide: {sale: {rules: [{name: many, when: %[1]s.n > 1000, then: review}]}}
`, e.name, e.key, e.window)
}

var byCard = variant{"user", "card", "30d"}

func (r *rig) buy(id int, card, login string) *appv1.Decision {
	r.t.Helper()
	return r.decide(fmt.Sprintf(`{"id":%d,"at":%d,"card":%q,"login":%q,"shop":"x"}`, id,
		r.Now().Unix()-3600*int64(id%90), card, login))
}

func (r *rig) chargeBack(id int) {
	r.t.Helper()
	r.sendAs("report", true, fmt.Sprintf(`{"id":"k%d","sale":%[1]d,"shop":"x","note":"secret"}`, id))
}

func (r *rig) changeList(action appv1.ListAction, name, key string) error {
	r.sleeps = true // until the shards' copies of the lists have aged
	defer func() { r.sleeps = false }()
	_, err := r.Lists.Change(r.t.Context(),
		&appv1.ChangeListsRequest{App: "a", Name: name, Keys: []string{key}, Action: action})
	return err
}

func (r *rig) block(name, key string) {
	r.t.Helper()
	r.must(r.changeList(appv1.ListAction_LIST_ACTION_BLOCK, name, key))
}

func (r *rig) wantListed(want string) {
	r.t.Helper()
	entries, err := r.Lists.Entries(r.t.Context(), &appv1.GetListsRequest{App: "a"}, &appv1.ListEntry{}, 100)
	r.must(err)
	var got []string
	for _, e := range entries {
		got = append(got, e.Name+"/"+e.Key)
		if e.Unused {
			r.t.Errorf("%v is unused", e)
		}
	}
	if strings.Join(got, " ") != want {
		r.t.Errorf("listed: %v, want %s", got, want)
	}
}

func (r *rig) wantBlocked(d *appv1.Decision, by string) {
	r.t.Helper()
	if d.Listed != by || (d.Outcome == "decline") != (by != "") {
		r.t.Errorf("got %v, want it listed by %q", d, by)
	}
}

func (r *rig) tryApply(source string) (*appv1.ApplyAppResponse, error) {
	r.t.Helper()
	file, err := r.Registry.Parse(r.t.Context(), source, nil, registry.Anyone)
	r.must(err)
	return r.Registry.Apply(r.t.Context(), file, true, "")
}

func (r *rig) erase(entity, key string) *appv1.DeleteEntityResponse {
	r.t.Helper()
	res, err := r.Erase.DeleteEntity(r.t.Context(), &appv1.DeleteEntityRequest{App: "a", Entity: entity, Key: key})
	r.must(err)
	return res
}

func (r *rig) featuresOf(entity string, keys ...string) (text string) {
	r.t.Helper()
	res, err := r.Reads.Features(r.t.Context(), &appv1.GetFeaturesRequest{App: "a", Entity: entity, Keys: keys})
	r.must(err)
	for _, row := range res.Rows {
		for _, value := range row.Values {
			text += fmt.Sprint(plan.FromProto(value), " ")
		}
	}
	return strings.TrimSpace(text)
}

func (r *rig) wantStored(sales, reports string) {
	r.t.Helper()
	for table, want := range map[string]string{"a_sale": sales, "a_report": reports} {
		r.wantRows("SELECT coalesce(group_concat(id, ' '), '') FROM (SELECT id FROM "+table+" ORDER BY id)", "('"+want+"')")
	}
}

func TestRenamedEntityKeepsEverything(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		const model = "models: {risk: {learn: fraud}}\n"
		r := newLabelRig(t, 2, byCard.file()+model)
		r.buy(1, "ada", "1")
		r.block("user", "eve")
		before := r.app().Active
		planned, err := r.tryApply(variant{"customer", "card", "30d"}.file() + model)
		r.must(err)
		if changes := planned.Changes; len(changes) != 2 || changes[0].Detail != "renamed from user, key: card" {
			t.Errorf("got the changes %v, want those of the entity and the rule", changes)
		}
		r.apply(variant{"customer", "card", "30d"}.file() + model)
		after := r.app()
		inputs := func(v *plan.Version) string { return plan.Training(v.Spec, v.Spec.Labels[0]).String() }
		if after.Pending != nil || inputs(before) != inputs(after.Active) {
			t.Fatalf("the rename needs a backfill, or changes the inputs from %s to %s", inputs(before), inputs(after.Active))
		}
		r.buy(2, "ada", "1")
		r.chargeBack(1)
		if got := r.featuresOf("customer", "ada"); got != "2 1" {
			t.Errorf("the customer has the features %s", got)
		}
		r.wantBlocked(r.buy(3, "eve", "2"), "customer")
		r.block("customer", "fay")
		r.wantListed("customer/eve customer/fay")
		found, _, err := r.Lists.Rows(t.Context(),
			&appv1.GetListRowsRequest{App: "a", List: "block_list", Find: "customer/eve"}, "", 10)
		if err != nil || len(found.Rows) != 1 || found.Rows[0].Key != "customer/eve" {
			t.Errorf("found %v, %v", found, err)
		}
		explained, err := r.Reads.Explain(t.Context(), &appv1.ExplainDecisionRequest{App: "a", Event: "sale", Id: "1"})
		if err != nil || explained.Owner != "customer/ada" {
			t.Errorf("explained %v, %v", explained, err)
		}
		r.erase("customer", "ada")
		r.wantStored("3", "")

		r.apply(byCard.file())
		r.wantBlocked(r.buy(4, "fay", "3"), "user")
	})
}

func TestNewEntityWithAFormerNameHasItsOwnKeys(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 1, byCard.file())
		r.buy(1, "7", "ada")
		r.block("user", "7")
		renamed := variant{"customer", "card", "30d"}.file()
		r.apply(renamed)
		const another = "  user: {key: login, features: {n: {count: sale}}}\n"
		r.change(strings.Replace(renamed, "decide:", another+"decide:", 1))
		r.wantBlocked(r.buy(2, "8", "7"), "")
		if got := r.featuresOf("user", "7", "ada") + ", " + r.featuresOf("customer", "7"); got != "1 1, 1 0" {
			t.Errorf("got the features %s", got)
		}
		r.erase("user", "7")
		r.wantStored("1 2", "")
	})
}

func TestBlocksOutlastANewKey(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 1, byCard.file())
		r.block("user", "7")
		r.buy(1, "1", "1")
		r.apply(variant{"user", "login", "30d"}.file())
		r.block("user", "8") // the active version still has the old key
		r.fill(nil)
		r.apply(variant{"user", "login", "30d"}.file())
		r.block("user", "9")
		r.wantListed("user/9 user@0/7 user@0/8")
		r.wantBlocked(r.buy(2, "7", "ada"), "user@0")
		r.wantBlocked(r.buy(3, "8", "bob"), "user@0")
		r.wantBlocked(r.buy(4, "9", "7"), "") // equal keys of other people
		r.wantBlocked(r.buy(5, "1", "9"), "user")

		r.must(r.changeList(appv1.ListAction_LIST_ACTION_UNLIST, "user@0", "8"))
		r.change(byCard.file())
		r.apply(byCard.file())
		r.wantListed("user/7 user@1/9")
		r.wantBlocked(r.buy(6, "1", "9"), "user@1")
	})
}

func TestVersionThatWouldLoseABlockIsRefused(t *testing.T) {
	base := variant{"user", "login", "30d"}.file()
	for name, c := range map[string]struct{ listed, file string }{
		"a key from another member": {"user", strings.Replace(base, "login: string", "login: {type: string, from: name}", 1)},
		"a removed key field":       {"user", strings.Replace(byCard.file(), "login: string, ", "", 1)},
		"a new name and key":        {"user", variant{"customer", "card", "30d"}.file()},
		"a renamed field":           {"shop", strings.ReplaceAll(base, "shop", "store")},
		"a redefined field":         {"lower", strings.Replace(base, "lowerAscii", "upperAscii", 1)},
	} {
		runInBubble(t, name, func(t *testing.T) {
			r := newLabelRig(t, 1, base)
			r.buy(1, "ada", "1")
			r.block(c.listed, "eve")
			_, err := r.tryApply(c.file)
			if err == nil || answer.Of(err).Reason != registry.KeysListed || !strings.Contains(err.Error(), "of "+c.listed) {
				t.Fatalf("got %v", err)
			}
			r.must(r.changeList(appv1.ListAction_LIST_ACTION_UNLIST, c.listed, "eve"))
			r.apply(strings.Replace(c.file, "previous:", "first: {first: sale.card}, previous:", 1))
			err = r.changeList(appv1.ListAction_LIST_ACTION_BLOCK, c.listed, "eve")
			if err == nil || answer.Of(err).Reason != registry.KeyChanging {
				t.Errorf("a block during the backfill got %v", err)
			}
		})
	}
}

func TestRemovingABlockedFieldIsAHarm(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 1, byCard.file())
		r.block("login", "eve")
		res, err := r.tryApply(strings.Replace(byCard.file(), "login: string, ", "", 1))
		if err != nil || !res.Risky || !strings.Contains(fmt.Sprint(res.Harms), "keys of login (1 in all)") {
			t.Errorf("got %v, %v", res, err)
		}
	})
}

func TestErasureFollowsANewKey(t *testing.T) {
	for _, name := range []string{"user", "customer"} {
		runInBubble(t, name, func(t *testing.T) {
			r := newLabelRig(t, 2, byCard.file())
			r.buy(1, "c1", "ada")
			r.buy(2, "c2", "ada")
			r.buy(3, "c2", "bob")
			r.buy(4, "c3", "eve")
			r.chargeBack(1)
			r.change(variant{name, "login", "30d"}.file())
			r.apply(variant{name, "login", "30d"}.file())
			r.buy(5, "c4", "ada")
			r.erase(name, "ada")
			r.wantStored("3 4", "")
			r.wantGone("ada")
		})
	}
}

func TestErasureTakesTheChargebacksOfItsSales(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 2, byCard.file())
		for id, user := range []string{"ada", "ada", "bob"} {
			r.buy(id+1, user, fmt.Sprint(1+id/2))
			r.chargeBack(id + 1)
		}
		r.buy(3, "ada", "1")
		r.erase("user", "ada")
		r.wantStored("3", "k3") // the first sale with an id has its labels
	})
}

func TestErasureTakesAChargebackOfAnotherOwner(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 2, strings.Replace(byCard.file(), "note: string},", "note: string}, owner: shop,", 1))
		for id, card := range []string{"ada", "bob", "ada", "eve"} {
			r.buy(id, card, "1")
		}
		for id := range 3 {
			r.chargeBack(id)
		}
		r.sendAs("fraud_label", true, `{"id":"3"}`)
		_, err := r.Retractions.RetractEvents(t.Context(),
			&appv1.RetractEventsRequest{App: "a", Event: "report", Ids: []string{"k2"}})
		r.must(err) // it stays in the journal
		r.wantErasure("user/ada", false, "2 report, 2 sale")
		r.wantStored("1 3", "k1")
	})
}

// As release 0.5.0 did, the first version leaves the chargebacks with their shop, or in grains that they share.
func TestChargebacksOfAnUpgradedApp(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		source := strings.Replace(byCard.file(), "note: string", "card: string, note: string", 1)
		r := newOldRig(t, source)
		const keyless = `{"id":"old","sale":"1"}`
		r.buy(1, "ada", "1")
		r.sendAs("report", true, keyless)
		r.apply(strings.Replace(source, "note: string},", "note: string}, owner: user,", 1))
		if res := r.sendAs("report", true, keyless); len(res.Duplicates) != 1 {
			t.Errorf("a retry got %v", res)
		}
		r.chargeBack(1)
		r.wantErasure("user/ada", false, "2 report, 1 sale")
		r.wantStored("", "")
	})
}

// Release 0.5.0 took a renamed entity for a new one, and made the shop the owner.
func TestErasureAfterAnEarlierReleaseRenamedTheOwner(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 1, byCard.file())
		r.buy(1, "ada", "1")
		renamed := variant{"customer", "card", "30d"}.file()
		r.applyAsOldNode(renamed)
		r.fill(nil)
		r.apply(renamed)
		r.buy(2, "ada", "1")
		r.erase("customer", "ada")
		r.wantStored("2", "")

		r.apply(strings.Replace(renamed, "time: at", "time: at\n    owner: customer", 1))
		r.wantErasure("customer/ada", true, "1 sale") // the shop stores it
		r.wantStored("", "")
	})
}

func TestDeletionSkipsTheEventsThatItsEntityOwns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // not parallel, because the process has one count of scanned records
		time.Sleep(time.Until(time.Date(2027, 1, 1, 12, 0, 0, 0, time.UTC)))
		r := newLabelRig(t, 1, withShops)
		r.send(sale("ada", "x"), sale("bob", "x"))
		r.apply(strings.Replace(cardsOnly, "  card:", "  customer:", 1))
		before := scan.RecordsRead()
		r.erase("customer", "ada")
		if read := scan.RecordsRead() - before; read != 0 {
			t.Errorf("the deletion scanned %d records", read)
		}
		r.wantRows("SELECT card FROM a_sale", "('bob')")
	})
}

func TestChargebacksExpireWithTheOwnerOfTheirSale(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		source := variant{"user", "card, ttl: 30d", "30d"}.file()
		r := newLabelRig(t, 1, source)
		r.buy(1, "ada", "1")
		r.chargeBack(1)
		r.sweepAfter(31 * day)
		if r.exists("granary.entity/a/_events/sale/1") {
			t.Error("the chargeback has outlived its sale")
		}
		r.change(strings.Replace(source, "previous:", "reports: {count: report}, previous:", 1))
		if got := r.Registry.Status("a", r.app()).Incomplete; !slices.Contains(got, "shop.reports") {
			t.Errorf("only %v are incomplete", got)
		}
	})
}

// One app goes through random edits, rollbacks and crashes. The other has the final file from the start.
func TestEditedAppEqualsAFreshOne(t *testing.T) {
	for seed := range 6 {
		runInBubble(t, fmt.Sprint(seed), func(t *testing.T) {
			random := rand.New(rand.NewPCG(uint64(seed), 89))
			variants := randomVariants(random, 6)
			last := variants[len(variants)-1]
			edited, fresh := newLabelRig(t, 2, variants[0].file()), newLabelRig(t, 2, last.file())
			const people = 12
			keyOf := func(e variant, person int) string {
				return fmt.Sprint(map[string]string{"card": "C", "lower": "c", "login": "l"}[e.key], person)
			}
			sales := 0
			buy := func(person int) {
				sales++
				card, login := fmt.Sprint("C", person), fmt.Sprint("l", person)
				if got, want := edited.buy(sales, card, login), fresh.buy(sales, card, login); got.Outcome != want.Outcome {
					t.Fatalf("after %v, person %d gets %v, want %v", variants, person, got, want)
				}
			}
			for _, e := range variants {
				edited.change(e.file())
				edited.apply(e.file())
				for range 8 {
					buy(random.IntN(people))
				}
				blocked, erased, reported := random.IntN(people), random.IntN(people), 1+random.IntN(sales)
				for r, e := range map[*rig]variant{edited: e, fresh: last} {
					r.chargeBack(reported)
					r.block(e.name, keyOf(e, blocked))
					r.erase(e.name, keyOf(e, erased))
				}
				if random.IntN(2) == 0 {
					edited.fs = edited.fs.CrashClone(vfs.CrashCloneCfg{})
					edited.node.Kill()
					edited.start()
				}
			}
			var keys []string
			for person := range people {
				buy(person)
				keys = append(keys, keyOf(last, person))
			}
			state := func(r *rig) string {
				q := r.querier()
				return fmt.Sprint(r.featuresOf(last.name, keys...), q.rows("SELECT id FROM a_sale ORDER BY id"),
					q.rows("SELECT id FROM a_report ORDER BY id"))
			}
			if got, want := state(edited), state(fresh); got != want {
				t.Errorf("after %v:\ngot  %s\nwant %s", variants, got, want)
			}
		})
	}
}

// randomVariants changes one thing at a time, or rolls back.
func randomVariants(random *rand.Rand, n int) []variant {
	pick := func(values ...string) string { return values[random.IntN(len(values))] }
	all := []variant{byCard}
	for len(all) < n {
		e := all[len(all)-1]
		switch random.IntN(4) {
		case 0:
			e.name = pick("user", "customer", "person")
		case 1:
			e.key = pick("card", "lower", "login")
		case 2:
			e.window = pick("30d", "1230m", "2430m")
		default:
			e = all[random.IntN(len(all))]
		}
		if e != all[len(all)-1] {
			all = append(all, e)
		}
	}
	return all
}
