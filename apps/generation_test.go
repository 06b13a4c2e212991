package apps_test

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/granary-dev/granary/apps/analyze/training"
	"github.com/granary-dev/granary/apps/revise/erase"
	"github.com/granary-dev/granary/apps/stored/history"
	"github.com/granary-dev/granary/cluster/history/scan"
	"github.com/granary-dev/granary/grains/app/plan"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// keyedBy returns a file whose owner has a key. The feature all is new in each revision, so it counts the stored sales.
func keyedBy(key string, revision int) string {
	return fmt.Sprintf(`
app: a
events:
  sale: {fields: {card: string, login: string, shop: string, lower: {type: string, value: card.lowerAscii()}}}
entities:
  person: {key: %s, features: {n: {count: sale}}}
  shop: {key: shop, features: {all: {count: sale, where: shop != "%d"}}}
`, key, revision)
}

func purchase(card, login string) string {
	return fmt.Sprintf(`{"card":%q,"login":%q,"shop":"x"}`, card, login)
}

func (r *rig) change(source string) {
	r.t.Helper()
	r.apply(source)
	r.fill(nil)
}

func TestDeletingANewKeySparesAnEqualOldKey(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 2, keyedBy("card", 0))
		r.send(purchase("7", "ada"))
		r.change(keyedBy("login", 0))
		r.send(purchase("8", "7"))
		r.delete("person", "7")
		r.change(keyedBy("login", 1))
		r.want("all", 1, "x")

		// The old keys return with their definition.
		r.change(keyedBy("card", 1))
		r.delete("person", "7")
		r.change(keyedBy("card", 2))
		r.want("all", 0, "x")
	})
}

func TestAnEntityThatIsAddedAgainSparesItsOldKeys(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 1, keyedBy("card", 0))
		r.send(purchase("7", "ada"))
		r.apply(strings.Replace(keyedBy("card", 0), "person:", "# person:", 1))
		r.change(keyedBy("login", 0))
		r.delete("person", "7")
		r.change(keyedBy("login", 1))
		r.want("all", 1, "x")
	})
}

func TestDeletionErasesAnOldKeyOfTheSamePerson(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 2, keyedBy("card", 0))
		r.send(purchase("ada", "1"), purchase("bob", "2"))
		r.change(keyedBy("lower", 0))
		r.send(purchase("ADA", "1"))
		r.delete("person", "ada")
		r.change(keyedBy("lower", 1))
		r.want("all", 1, "x")
	})
}

func (r *rig) sweepAfter(d time.Duration) {
	r.t.Helper()
	r.ahead.Add(int64(d))
	r.send(`{"shop":"clock"}`) // moves the journal time
	r.must(erase.Cleaner{Service: r.Erase, Time: r.retentionTime}.Sweep(r.t.Context(), 1))
}

func (r *rig) person(key string) *appv1.FeatureRow {
	r.t.Helper()
	res, err := r.Reads.Features(r.t.Context(), &appv1.GetFeaturesRequest{App: "a", Entity: "person", Keys: []string{key}})
	r.must(err)
	return res.Rows[0]
}

func (r *rig) wantPurchases(key string, want int64) {
	r.t.Helper()
	if got := plan.FromProto(r.person(key).Values[0]); got != want {
		r.t.Errorf("person %s has %v purchases, want %d", key, got, want)
	}
}

const day = 24 * time.Hour

func TestOnlyTheActiveGenerationExpires(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 1, keyedBy("card, ttl: 30d", 0))
		r.send(purchase("7", "ada"))
		r.change(keyedBy("login, ttl: 30d", 0))
		r.sweepAfter(31 * day)
		if !r.exists("granary.entity/a/person/7") {
			t.Error("the old key was deleted with its events")
		}
		if r.exists("granary.entity/a/person@1/ada") {
			t.Error("the new key has outlived its TTL")
		}
	})
}

func TestNewGenerationReportsEventsBeyondItsTTL(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 1, keyedBy("card, ttl: 30d", 0))
		for range 2 {
			r.send(purchase("7", "ada"))
			r.sweepAfter(20 * day)
		}
		r.change(keyedBy("login, ttl: 30d", 0))
		if row := r.person("ada"); len(row.Incomplete) == 0 {
			t.Errorf("one of two purchases is missing from %v, which is not incomplete", row)
		}
	})
}

// keptByShops keeps the events of a deleted person.
func keptByShops(key string) string {
	return strings.Replace(keyedBy(key, 0), "sale: {fields", "sale: {owner: shop, fields", 1)
}

func TestNewKeyDoesNotRestoreADeletedPerson(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 2, keptByShops("card"))
		r.send(purchase("Ada", "1"), purchase("Bob", "2"))
		r.delete("person", "Ada")
		r.change(keptByShops("lower"))
		if r.exists("granary.entity/a/person@1/ada") {
			t.Error("the backfill restored the deleted person")
		}
		r.wantPurchases("bob", 1)

		r.send(purchase("Ada", "1"), purchase("Ada", "1"))
		scanner := &scan.Cluster{Catalog: r.Grains.Catalog, Router: r.node.Router(), Now: r.Now}
		a := r.app()
		reader := &history.Reader{App: a, Locate: r.Locate, Scanner: scanner, Scanned: new(atomic.Uint64)}
		deletions, err := reader.Deleted(t.Context())
		r.must(err)
		sale := a.Active.Event("sale")
		column := sale.Target("person").FirstColumn
		var last any
		q := training.Query{App: a.App, Event: sale, Columns: []int{column}, Deleted: deletions}
		for row, err := range q.Rows(t.Context(), reader.Events(t.Context())) {
			r.must(err)
			last = row.Values[column]
		}
		if last != int64(1) {
			t.Errorf("the last row of the training set has %v earlier purchases, want 1", last)
		}

		// Nor does a rollback restore a new key.
		r.delete("person", "bob")
		r.change(keptByShops("card"))
		r.wantPurchases("Bob", 0)
	})
}

func TestLabelDoesNotReachADeletedPersonUnderANewKey(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		source := strings.NewReplacer("cents: int}", "cents: int, lower: {type: string, value: shop.lowerAscii()}}").
			Replace(labelled(""))
		r := newLabelRig(t, 1, source)
		r.send(saleOf(1, "c", "X", 1))
		r.delete("shop", "X")
		r.change(strings.Replace(source, "key: shop", "key: lower", 1))
		r.send(saleOf(2, "c", "X", 1))
		r.report(1, 2)
		r.want("frauds", 1, "x")
	})
}

func TestDeletionErasesTheOldKeyOfARenamedMember(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 1, keyedBy("card", 0))
		r.send(purchase("7", "ada"))
		r.change(strings.ReplaceAll(keyedBy("card", 0), "card", "card_id"))
		if !r.delete("person", "7") || r.exists("granary.entity/a/person/7") {
			t.Error("the old key was not deleted")
		}
	})
}

func TestDeletionReportsASparedKey(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 1, keyedBy("card", 0))
		r.send(purchase("7", "ada"))
		r.change(keyedBy("login", 0))
		r.send(purchase("8", "7"))
		res, err := r.Erase.DeleteEntity(t.Context(), &appv1.DeleteEntityRequest{App: "a", Entity: "person", Key: "7"})
		r.must(err)
		if fmt.Sprint(res.Spared) != "[person@0]" {
			t.Fatalf("got %v", res)
		}
		r.send(purchase("8", "7"))
		if !r.delete("person@0", "7") || r.exists("granary.entity/a/person/7") {
			t.Error("the old key was not deleted")
		}
		r.wantPurchases("7", 1)
	})
}

func TestDeletionWaitsForAChangedKey(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 1, keyedBy("card", 0))
		r.send(purchase("7", "ada"), purchase("8", "7"))
		r.apply(keyedBy("login", 0))
		_, err := r.Erase.DeleteEntity(t.Context(), &appv1.DeleteEntityRequest{App: "a", Entity: "person", Key: "7"})
		if err == nil || !strings.Contains(err.Error(), "version 2 changes the key of person") {
			t.Errorf("got %v", err)
		}
		r.fill(nil)
		r.wantPurchases("7", 1)
	})
}

func TestExplanationNamesAnOldGeneration(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newLabelRig(t, 1, unlabelled+decides)
		r.send(saleOf(1, "7", "x", 1))
		r.change(strings.Replace(unlabelled, "key: card", "key: shop", 1) + decides)
		r.send(saleOf(2, "8", "7", 1))
		for id, want := range map[string]string{"1": "card@0/7", "2": "card/7"} {
			res, err := r.Reads.Explain(t.Context(), &appv1.ExplainDecisionRequest{App: "a", Event: "sale", Id: id})
			r.must(err)
			if res.Owner != want {
				t.Errorf("sale %s has the owner %s, want %s", id, res.Owner, want)
			}
		}
	})
}

func (r *rig) retentionTime(context.Context) (int64, error) { return r.Now().UnixMicro(), nil }
