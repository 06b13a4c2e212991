package backup_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/system/keyring"
	"github.com/granary-dev/granary/node/backup"
	"github.com/granary-dev/granary/persistence/retention"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	authv1 "github.com/granary-dev/granary/proto/granary/auth/v1"
	probev1 "github.com/granary-dev/granary/proto/granary/probe/v1"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/testapp"
)

const credentials = "granary.auth/" + keyring.RegistryKey

// mark returns a time that separates the earlier records from the later ones.
func (c *cluster) mark() time.Time {
	c.awaitSends()
	c.advance(time.Second)
	defer c.advance(time.Second)
	return c.now()
}

func (c *cluster) deleteGrain(grain string) {
	_, err := v1.NewRetentionServiceClient(c.Conn).DeleteGrain(c.t.Context(), &v1.DeleteGrainRequest{Grain: grain})
	c.must(err)
}

func (c *cluster) deleteApp() {
	_, err := c.app.DeleteApp(c.t.Context(), &appv1.DeleteAppRequest{App: "shop"})
	c.must(err)
}

func (c *cluster) wantRefusal(at time.Time, cause string) {
	c.t.Helper()
	_, err := c.tryRestore(backup.RestoreOptions{At: at})
	if err == nil || !strings.Contains(err.Error(), cause) || !strings.Contains(err.Error(), "; restore at ") {
		c.t.Errorf("got the error %v, want one with %q and the nearest backups", err, cause)
	}
}

func wantText(t *testing.T, what string, got any, want string) {
	t.Helper()
	if fmt.Sprint(got) != want {
		t.Errorf("%s: got %v, want %s", what, got, want)
	}
}

func TestRestoreKeepsRevocations(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	for _, id := range []string{"kept", "early", "late"} {
		c.ask(credentials, &authv1.StoredKey{Key: &v1.ApiKey{Id: id}})
	}
	c.compact()
	first, at := c.backUp(), c.mark()
	c.ask(credentials, &authv1.KeyRevoked{Id: "early"})
	c.ask(credentials, &authv1.CertificateRevoked{Fingerprint: "f1"})
	c.backUp()
	c.ask(credentials, &authv1.KeyRevoked{Id: "late"})
	c.compact()
	last := c.backUp()
	check := func(o backup.RestoreOptions, want string) *backup.Restored {
		result := c.restore(o)
		restored, registry := c.open(result, c.now()), &authv1.Registry{}
		restored.get(credentials, registry)
		var revoked []string
		for _, k := range registry.Keys {
			if k.Key.RevokeTime != nil {
				revoked = append(revoked, k.Key.Id)
			}
		}
		for _, certificate := range registry.RevokedCertificates {
			revoked = append(revoked, certificate.Fingerprint)
		}
		wantText(t, "revoked", revoked, want)
		wantText(t, "reported", slices.Concat(result.RevokedKeys, result.RevokedCertificates), want)
		restored.stopAndVerify()
		return result
	}
	check(backup.RestoreOptions{At: at}, "[early late f1]")
	check(backup.RestoreOptions{Backup: first.ID}, "[early late f1]")

	for _, s := range last.Shards {
		c.must(c.backups.Store.Delete(t.Context(), "chunks/"+s.State[0].SHA256))
	}
	result := check(backup.RestoreOptions{Backup: first.ID}, "[early f1]")
	if len(result.Unchecked) != 1 || !strings.Contains(result.Unchecked[0], last.ID) {
		t.Errorf("the corrupt backup %s is not reported: %v", last.ID, result.Unchecked)
	}
}

func TestRestoreRepeatsLaterDeletions(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.app.Apply(shopApp)
	for i, key := range []string{"kept", "erased", "reused", "deleted"} {
		c.pay(i, payment{card: key, shop: "s", cents: 7})
		c.ask("probe/"+key, &probev1.Append{Value: 1})
	}
	c.awaitSends()
	first := c.backUp()
	for _, key := range []string{"erased", "reused"} {
		c.deleteCard(key)
		c.deleteGrain("probe/" + key)
	}
	c.pay(4, payment{card: "reused", shop: "s", cents: 7})
	c.ask("probe/reused", &probev1.Append{Value: 2})
	c.compact()
	c.deleteCard("deleted")
	c.deleteGrain("probe/deleted")
	c.backUp()
	c.deleteApp() // with its record of deletions
	c.must(c.services.Erase.Purge(t.Context(), "shop"))
	c.compact()
	c.backUp()

	result := c.restore(backup.RestoreOptions{Backup: first.ID})
	const want = "[granary.entity/shop/card/deleted granary.entity/shop/card/erased " +
		"granary.entity/shop/card/reused probe/deleted probe/erased probe/reused]"
	wantText(t, "erasures", result.Erasures, want)
	wantText(t, "apps", result.ReturnedApps, "[shop]")
	restored := c.open(result, c.now())
	wantText(t, "cards", testapp.Query(t, restored.Conn, "SELECT card FROM shop_pay"), "[kept]")
	wantText(t, "probes", restored.count("probe"), "1")
	restored.stopAndVerify()
}

func TestRestoreConsidersTheDeletionsOfEveryCluster(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	for _, key := range []string{"kept", "both", "original", "restored"} {
		c.ask("probe/"+key, &probev1.Append{Value: 1})
	}
	common := c.backUp()
	c.deleteGrain("probe/both")
	c.deleteGrain("probe/original")
	ofOriginal := c.backUp()
	restored := c.open(c.restore(backup.RestoreOptions{Backup: common.ID}), c.now().Add(time.Minute))
	restored.deleteGrain("probe/restored")
	restored.deleteGrain("probe/both")
	restored.backUp()

	result := c.restore(backup.RestoreOptions{Backup: common.ID})
	wantText(t, "erasures", result.Erasures, "[probe/both probe/original probe/restored]")
	wantText(t, "unchecked", result.Unchecked, "[]")
	result = c.restore(backup.RestoreOptions{Backup: ofOriginal.ID})
	wantText(t, "those of the other timeline", result.Erasures, "[probe/restored]")
}

func TestRestoreDoesNotRepeatErasedDeliveries(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.ask("probe/old", &probev1.Append{Value: 1})
	c.backUp()
	for _, to := range []string{"kept", "old", "new"} {
		c.ask("probe/sender", &probev1.Append{Value: 2, To: to, Amount: 7})
	}
	at := c.mark()
	c.deleteGrain("probe/old")
	c.deleteGrain("probe/new")
	c.compact()
	c.deleteGrain("probe/kept") // by mistake, and not yet erased
	c.backUp()

	result := c.restore(backup.RestoreOptions{At: at, Keep: []string{"probe/kept"}})
	wantText(t, "erasures", result.Erasures, "[probe/old]")
	wantText(t, "kept", result.Kept, "[probe/kept]")
	restored := c.open(result, c.now())
	for _, to := range []string{"kept", "old", "new"} {
		restored.ask("probe/sender", &probev1.Append{Value: 3, To: to, Amount: 1})
	}
	restored.awaitSends()
	for key, want := range map[string]string{"kept": "[] [2 3]", "old": "[] [3]", "new": "[] [3]"} {
		state := &probev1.Probe{}
		restored.get("probe/"+key, state)
		wantText(t, key, fmt.Sprint(state.Values, state.Received), want)
	}
	restored.stopAndVerify()
}

func TestRestoreRefusesExpiredRecords(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.ask("probe/1", &probev1.Append{Value: 1})
	c.backUp()
	c.ask("probe/1", &probev1.Append{Value: 2})
	at := c.mark()
	policy := &retention.Policy{Kind: "probe", MaxAge: durationpb.New(time.Minute)}
	_, err := v1.NewRetentionServiceClient(c.Conn).SetPolicy(t.Context(), &v1.SetPolicyRequest{Policy: policy})
	c.must(err)
	c.compact()
	c.advance(time.Hour)
	c.compact()
	c.backUp()
	c.wantRefusal(at, "kind/probe has expired")
}

func TestRestoreRefusesAnErasedApp(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.app.Apply(shopApp)
	c.backUp()
	c.pay(1, payment{card: "c", shop: "s", cents: 7})
	at := c.mark()
	c.deleteApp()
	c.must(c.services.Erase.Purge(t.Context(), "shop"))
	c.compact()
	c.backUp()
	c.wantRefusal(at, "app shop was deleted and erased")
}

// A backfill and a replaced list delete their helper grains, which leaves holes in the journal.
func TestRestoreAcrossABackfillAndReplacedLists(t *testing.T) {
	t.Parallel()
	c, source := newCluster(t), shopApp+"lists: {bad: {type: string}}\n"
	replace := func(key string) time.Time {
		req := &appv1.ReplaceListRequest{App: "shop", List: "bad", Rows: []*appv1.ListRow{{Key: key}}}
		_, err := c.app.ReplaceList(t.Context(), req)
		c.must(err)
		return c.mark()
	}
	c.app.Apply(source)
	c.pay(1, payment{card: "c", shop: "s", cents: 7})
	replace("first")
	c.backUp()
	c.app.Apply(strings.Replace(source, "features: {spent", "features: {n: {count: pay}, spent", 1))
	c.app.AwaitBackfill()
	filled, second := c.mark(), replace("second")
	replace("third")
	c.advance(2 * time.Minute)
	testkit.Eventually(t, "the deletion of the replaced lists", func() bool {
		return c.count(app.ListPartKind) == 1
	})
	c.compact()
	c.backUp()

	c.wantRefusal(second, "needs the erased grain "+app.ListPartKind)
	restored := c.open(c.restore(backup.RestoreOptions{At: filled}), filled)
	wantText(t, "the card", restored.app.Features("card", "c", time.Time{}), "map[n:1 spent:7]")
	rows, err := restored.app.GetListRows(t.Context(), &appv1.GetListRowsRequest{App: "shop", List: "bad"})
	c.must(err)
	if len(rows.Rows) != 1 || rows.Rows[0].Key != "first" {
		t.Errorf("the list has %v, want its first row", rows.Rows)
	}
	restored.stopAndVerify()
}

func TestRestoreListsADeletionWhoseRecordsHaveExpired(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.app.Apply(shopApp)
	c.pay(1, payment{card: "back", shop: "s", cents: 7})
	c.awaitSends()
	first := c.backUp()
	c.deleteCard("back")
	c.pay(2, payment{card: "back", shop: "s", cents: 7})
	c.compact()
	policy := &retention.Policy{App: "shop", MaxAge: durationpb.New(time.Minute)}
	_, err := v1.NewRetentionServiceClient(c.Conn).SetPolicy(t.Context(), &v1.SetPolicyRequest{Policy: policy})
	c.must(err)
	c.compact()
	c.advance(time.Hour)
	c.compact()
	c.backUp()
	wantText(t, "erasures", c.restore(backup.RestoreOptions{Backup: first.ID}).Erasures, "[granary.entity/shop/card/back]")
}
