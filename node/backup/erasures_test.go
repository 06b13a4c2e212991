package backup_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/granary-dev/granary/cluster/history/search"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/node/backup"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	probev1 "github.com/granary-dev/granary/proto/granary/probe/v1"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/testapp"
)

const visitsApp = `
app: shop
events: {pay: {fields: {id: string, card: string, shop: string, cents: int}, id: id}}
entities:
  card: {key: card, features: {spent: {sum: pay.cents}}}
  shop: {key: shop, features: {spent: {sum: pay.cents}, payer: {last: pay.card}}}
`

func (c *cluster) erase(entity, key string, withOwners bool) {
	c.t.Helper()
	_, err := c.app.DeleteEntity(c.t.Context(),
		&appv1.DeleteEntityRequest{App: "shop", Entity: entity, Key: key, WithOwners: withOwners})
	c.must(err)
}

// wantGone checks that no entity's record or snapshot has some texts, and that no erasure is left.
func (c *cluster) wantGone(texts ...string) {
	c.t.Helper()
	run := &search.Search{Caller: c.services.Grains.Caller, Grains: []string{app.EntityKind + "/", app.ErasureKind + "/"}}
	for _, text := range texts {
		run.Needles = append(run.Needles, []byte(text))
	}
	c.must(run.Run(c.t.Context(), func(page *search.Page) error {
		for whole := range page.Records() {
			c.t.Errorf("%s/%s has one of %q in its %v at seq %d", whole[0].Kind, whole[0].Key, texts, whole[0].Type,
				whole[0].Seq)
		}
		return nil
	}))
	left, err := c.services.Erase.Unfinished(c.t.Context())
	c.must(err)
	wantText(c.t, "unfinished erasures", left, "[]")
}

func (c *cluster) payments() string {
	return fmt.Sprint(testapp.Query(c.t, c.Conn, "SELECT card, coalesce(shop, '-'), cents FROM shop_pay ORDER BY cents"))
}

func TestRestoreAcrossRedactions(t *testing.T) {
	t.Parallel()
	for _, rewritten := range []bool{false, true} {
		t.Run(fmt.Sprint("rewritten=", rewritten), func(t *testing.T) {
			t.Parallel()
			c := newCluster(t)
			c.app.Apply(visitsApp)
			c.pay(1, payment{card: "forget-me", shop: "stays", cents: 1})
			c.pay(2, payment{card: "bob", shop: "closed-down", cents: 2})
			c.pay(3, payment{card: "bob", shop: "reopened", cents: 3})
			c.compact()
			first := c.backUp()
			c.pay(4, payment{card: "bob", shop: "closed-down", cents: 4})
			before := c.mark()
			c.erase("card", "forget-me", false)
			c.erase("shop", "closed-down", false)
			c.erase("shop", "reopened", false)
			c.pay(5, payment{card: "bob", shop: "reopened", cents: 5})
			after := c.mark()
			c.pay(6, payment{card: "bob", shop: "stays", cents: 6})
			if rewritten {
				c.compact()
			}
			c.backUp()
			for want, o := range map[string]backup.RestoreOptions{
				"[bob - 2 bob - 3]":                                    {Backup: first.ID},
				"[bob - 2 bob - 3 bob - 4]":                            {At: before},
				"[bob - 2 bob - 3 bob - 4 bob reopened 5]":             {At: after},
				"[bob - 2 bob - 3 bob - 4 bob reopened 5 bob stays 6]": {},
			} {
				restored := c.open(c.restore(o), c.now())
				wantText(t, "payments", restored.payments(), want)
				restored.wantGone("forget-me", "closed-down")
				restored.stopAndVerify()
				restored.start()
				restored.compact()
				wantText(t, "payments after the rewrite", restored.payments(), want)
				restored.wantGone("forget-me", "closed-down")
				restored.stopAndVerify()
			}
		})
	}
}

func TestRestoreFindsAKeyWithoutAGrain(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.app.Apply(visitsApp)
	c.pay(1, payment{card: "bob", shop: "closed-down", cents: 1})
	c.awaitSends()
	c.deleteGrain("granary.entity/shop/shop/closed-down")
	first := c.backUp()
	c.erase("shop", "closed-down", false)
	c.erase("shop", "unknown", false)
	c.backUp()

	result := c.restore(backup.RestoreOptions{Backup: first.ID})
	if got := fmt.Sprint(result.Erasures); strings.Count(got, "granary.entity/shop/shop/#") != 2 {
		t.Errorf("the erasures are %s", got)
	}
	restored := c.open(result, c.now())
	wantText(t, "payments", restored.payments(), "[bob - 1]")
	restored.wantGone("closed-down")

	kept := c.restore(backup.RestoreOptions{Backup: first.ID, Keep: []string{"granary.entity/shop/shop/closed-down"}})
	wantText(t, "exempted payments", c.open(kept, c.now()).payments(), "[bob closed-down 1]")
}

func TestSecondRestoreKeepsErasures(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.app.Apply(visitsApp)
	c.pay(1, payment{card: "forget-me", shop: "s", cents: 1})
	c.pay(2, payment{card: "bob", shop: "s", cents: 2})
	c.awaitSends()
	first := c.backUp()
	c.erase("card", "forget-me", false)
	second := c.backUp()
	restored := c.open(c.restore(backup.RestoreOptions{Backup: first.ID}), c.now())
	third := restored.backUp()
	c.must(c.backups.Store.Delete(t.Context(), "backups/"+second.ID+".json"))
	for _, id := range []string{first.ID, third.ID} {
		again := c.open(c.restore(backup.RestoreOptions{Backup: id}), c.now())
		wantText(t, "payments", again.payments(), "[bob s 2]")
		again.wantGone("forget-me")
	}
}

func TestExemptingAPersonExemptsTheirOwners(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.app.Apply(`
app: shop
events: {view: {fields: {cookie: string, user: string}}}
entities:
  cookie: {key: cookie, features: {n: {count: view}}}
  user: {key: user, features: {n: {count: view}}}`)
	c.app.Send("view", `{"cookie":"c1","user":"ada"}`)
	c.awaitSends()
	first := c.backUp()
	c.erase("user", "ada", true)
	c.backUp()
	const both = "[granary.entity/shop/cookie/c1 granary.entity/shop/user/ada (with owners)]"
	wantText(t, "erasures", c.restore(backup.RestoreOptions{Backup: first.ID}).Erasures,
		"[granary.entity/shop/user/ada (with owners)]")
	result := c.restore(backup.RestoreOptions{Backup: first.ID, Keep: []string{"granary.entity/shop/user/ada"}})
	wantText(t, "erasures and kept", fmt.Sprint(result.Erasures, result.Kept), "[] "+both)
}

func TestStatusShowsAnErasureThatARestoreCannotRepeat(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.app.Apply(strings.Split(visitsApp, "  shop: {")[0])
	c.pay(1, payment{card: "bob", shop: "closed-down", cents: 1})
	first := c.backUp()
	c.app.Apply(visitsApp)
	c.app.AwaitBackfill()
	c.erase("shop", "closed-down", false)
	c.backUp()

	restored := c.open(c.restore(backup.RestoreOptions{Backup: first.ID}), c.now())
	warnings := func() string {
		status, err := v1.NewClusterServiceClient(restored.Conn).Status(t.Context(), &v1.StatusRequest{})
		c.must(err)
		return fmt.Sprint(status.Warnings)
	}
	testkit.Eventually(t, "the problem", func() bool {
		return strings.Contains(warnings(), "erasure 1 of a key of shop, which a restore repeats, has failed")
	})
	restored.app.Apply(visitsApp)
	restored.app.AwaitBackfill()
	restored.erase("shop", "closed-down", false)
	testkit.Eventually(t, "its end", func() bool { return !strings.Contains(warnings(), "erasure_unfinished") })
}

// Before cluster version 8, an entity's deletion left only its markers, and that of a plain grain nothing.
func TestRestoreRepeatsTheDeletionsOfEarlierReleases(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.app.Apply(visitsApp)
	for i, key := range []string{"bob", "gone"} {
		c.pay(i, payment{card: key, shop: "s", cents: 1})
		c.ask("probe/"+key, &probev1.Append{Value: 1})
	}
	c.awaitSends()
	first := c.backUp()
	c.deleteGrain("granary.entity/shop/card/gone")
	_, err := c.services.Grains.DeleteGrain(t.Context(), grains.Ref{Kind: "probe", Key: "gone"})
	c.must(err)
	c.compact()
	c.backUp()
	o := backup.RestoreOptions{Backup: first.ID}
	wantText(t, "marked deletions", c.restore(o).Erasures, "[granary.entity/shop/card/gone]")

	c.must(c.backups.SetVersion(t.Context(), first, 7))
	result := c.restore(o)
	wantText(t, "erasures", result.Erasures, "[granary.entity/shop/card/gone probe/gone]")
	restored := c.open(result, c.now())
	wantText(t, "payments and probes", fmt.Sprint(restored.payments(), " ", restored.count("probe")), "[bob s 1] 1")
}
