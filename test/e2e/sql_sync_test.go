//go:build sql && unix

package e2e

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/granary-dev/granary/client"
	"github.com/granary-dev/granary/test/testkit/testapp"
)

const syncApp = `
app: shop
edition: 2
events:
  pay: {fields: {id: string, at: time, card: string, amount: int}, id: id, time: at, owner: card}
labels:
  fraud: {of: pay, otherwise: false}
entities:
  card: {key: card, features: {n: {count: pay, over: 7d}}}
decide:
  pay: {rules: [{name: large, when: amount > 90, then: review}]}
`

// syncedTables has the hidden columns that a copy of each table adds.
var syncedTables = map[string]string{"shop_pay": "", "shop_pay_decisions": ", _fraud, _fraud_time, _fraud_mature",
	"shop_pay_features": ", _incomplete, _id, _fraud_time"}

type syncFixture struct {
	*sqlCluster
	app *testapp.Client
}

// pay sends a payment on a day of March 2025. The first letter of its id is its card.
func (f syncFixture) pay(day int, ids ...string) {
	for _, id := range ids {
		f.app.Decide("pay", fmt.Sprintf(`{"id":%q,"at":"2025-03-%02dT12:00:0%cZ","card":"%c é/%%","amount":%d}`,
			id, day, id[1], id[0], 40*day))
	}
}

func (f syncFixture) files(table string) map[string]time.Time {
	paths, err := filepath.Glob(filepath.Join(f.dir, table, "*", "*.parquet"))
	must(f.t, err)
	modified := map[string]time.Time{}
	for _, path := range paths {
		info, err := os.Stat(path)
		must(f.t, err)
		modified[strings.TrimPrefix(filepath.Base(filepath.Dir(path)), "day=2025-03-")] = info.ModTime()
	}
	return modified
}

// sync checks which days of a table are written or deleted.
func (f syncFixture) sync(table, want string) {
	f.t.Helper()
	before := f.files(table)
	f.t.Log(f.run("export", table, "--sync", "--to", table+"/"))
	after := f.files(table)
	var changed []string
	for n := range 31 {
		if day := fmt.Sprintf("%02d", n+1); !before[day].Equal(after[day]) {
			changed = append(changed, day)
		}
	}
	if !slices.Equal(changed, strings.Fields(want)) {
		f.t.Fatalf("%s: the days %v have changed, want %s", table, changed, want)
	}
}

// expect syncs all tables, and checks that each copy has the table's rows and some expired ones. The days of the
// events are the same as those of the other tables, unless they follow a slash.
func (f syncFixture) expect(days, expired string) {
	f.t.Helper()
	days, eventDays, _ := strings.Cut(days, "/")
	for table, hidden := range syncedTables {
		if hidden == "" {
			f.sync(table, cmp.Or(eventDays, days))
		} else {
			f.sync(table, days)
		}
		statement := "SELECT *" + hidden + " FROM " + table
		if table == "shop_pay_features" {
			statement += " WHERE fraud_mature IS NOT NULL" // like the copy, it keeps the labels of young rows
		}
		f.run("export", statement, "--to", "table.parquet", "--force")
		got := f.duck(f.t, `WITH expected AS (SELECT COLUMNS(lambda c: c != '_incomplete'),
				make_timestamp(epoch_us(event_time))::DATE FROM 'table.parquet'),
			copied AS (SELECT COLUMNS(lambda c: c !~ '_granary_row|_incomplete|.*_v\d') FROM '`+table+`/*/*.parquet')
			SELECT (SELECT count(*) FROM (FROM expected EXCEPT ALL FROM copied)),
				(SELECT string_agg(id, ' ' ORDER BY id) FROM (FROM copied EXCEPT ALL FROM expected))`)
		if !slices.Equal(got[0], []string{"0", expired}) {
			f.t.Fatalf("%s: the copy lacks %s rows, and also has %q; want %q", table, got[0][0], got[0][1], expired)
		}
	}
}

func (f syncFixture) edit(replacements ...string) {
	f.app.Apply(strings.NewReplacer(replacements...).Replace(syncApp))
	f.app.AwaitBackfill()
}

func (f syncFixture) erase(card string) {
	f.run("app", "delete", "shop", "card", card+" é/%", "--yes")
}

// expire drops the history before a time, until the first payment has an id.
func (f syncFixture) expire(cutoff, first string) {
	f.run("retention", "set", "--app", "shop", "--before", cutoff)
	for try := 0; !strings.HasSuffix(f.run("sql", "SELECT min(id) FROM shop_pay"), first); try++ {
		if try == 10 {
			f.t.Fatal("the first payments have not expired")
		}
		f.run("storage", "compact", "--wait")
	}
}

func startSyncFixture(t *testing.T) syncFixture {
	c := startSQLCluster(t, "--shards", "2")
	conn, err := client.Dial(c.address(0, 0))
	must(t, err)
	t.Cleanup(func() { conn.Close() })
	f := syncFixture{c, testapp.New(t, conn)}
	f.app.Apply(syncApp)
	return f
}

func TestSQLEqualsDuckDBOnASyncedCopy(t *testing.T) {
	f := startSyncFixture(t)
	c := f.sqlCluster
	f.pay(1, "a1", "a2", "b1")
	f.pay(2, "c1", "c2")
	cutoff := time.Now().UTC().Format(time.RFC3339Nano)
	c.run("storage", "compact", "--wait")
	f.pay(2, "d1", "e1", "f1")
	f.pay(3, "g1", "g2", "h1")
	f.pay(4, "i1")
	f.expect("01 02 03 04", "")

	t.Log("sealing changes nothing")
	c.run("storage", "compact", "--wait")
	f.expect("", "")

	t.Log("a late event, a label, a retraction and an erasure")
	f.pay(3, "j1")
	f.expect("03", "")
	f.app.Send("fraud_label", `{"id":"h1","value":true,"at":"2025-03-04T00:00:00Z"}`)
	f.expect("03/ ", "")
	c.run("app", "retract", "shop", "pay", "g1", "--yes")
	f.expect("03", "")
	f.erase("i")
	f.expect("04", "")

	t.Log("labels mature")
	f.pay(30, "k1")
	f.expect("01 02 03 30/30", "")

	t.Log("an edit keeps what decisions saw, also since the last run")
	f.pay(30, "k2")
	f.edit("7d", "10d")
	f.expect("01 02 03 30/30", "")
	const decisions = " FROM 'shop_pay_decisions/*/*.parquet'"
	expectRows(t, c.duck(t, "SELECT id, card_n"+decisions+" WHERE card_n_v1 = 1 ORDER BY id"),
		[][]string{{"a2", ""}, {"c2", ""}, {"g2", ""}, {"k2", ""}})
	f.edit()
	f.expect("01 02 03 30/ ", "")

	t.Log("one day expires wholly, and one in part")
	f.expire(cutoff, "d1")
	f.expect("", "a1 a2 b1 c1 c2")
	c.await("SELECT count(_incomplete) FROM shop_pay_features", "1") // g2 is computed again, without g1
	expectRows(t, c.duck(t, "SELECT count(_incomplete) FROM 'shop_pay_features/*/*.parquet'"), [][]string{{"0"}})
	expectRows(t, c.duck(t, "SELECT count(_incomplete) FROM 'shop_pay_decisions/*/*.parquet'"), [][]string{{"0"}})
	f.erase("d")
	c.run("app", "retract", "shop", "pay", "e1", "--yes")
	f.expect("02", "a1 a2 b1 c1 c2")
	f.erase("a")
	f.expect("01", "b1 c1 c2")

	t.Log("a ttl deletes the other owners, and a field's type changes")
	f.edit("key: card", "key: card, ttl: 2s", "7d", "2s", "amount: int", "amount: double")
	c.await("SELECT count(*) FROM shop_pay", "0")
	f.expect("01 02 03 30", "b1 c1 c2 f1 g2 h1 j1 k1 k2")
	expectRows(t, c.duck(t, "SELECT id, amount"+decisions+" WHERE _fraud = 1"), [][]string{{"h1", "120.0"}})

	c.run("app", "rm", "shop", "--yes")
	f.app.Apply(syncApp)
	_, err := c.try("export", "shop_pay", "--sync", "--force", "--to", "shop_pay/")
	if err == nil || !strings.Contains(err.Error(), "a removed app") || len(f.files("shop_pay")) != 4 {
		t.Errorf("a sync of a new app with the same name returned %v", err)
	}
}

func TestSQLEqualsDuckDBOnASyncedCopyWithoutAnErasedPerson(t *testing.T) {
	f := startSyncFixture(t)
	f.edit("amount: int}", "amount: int, user: int}",
		"decide:", "  user: {key: user, features: {n: {count: pay}}}\ndecide:")
	pay := func(id string, day, user int) {
		f.app.Decide("pay", fmt.Sprintf(`{"id":%q,"at":"2025-03-0%dT12:00:00Z","card":%[1]q,"user":%[3]d}`, id, day, user))
	}
	pay("a1", 1, 7)
	pay("b1", 1, 8)
	pay("c1", 2, 9)
	cutoff := time.Now().UTC().Format(time.RFC3339Nano)
	f.run("storage", "compact", "--wait")
	pay("d1", 3, 9)
	f.expect("01 02 03", "")
	f.expire(cutoff, "d1")
	f.expect("", "a1 b1 c1")

	t.Log("without --with-owners, the key may be a shop's")
	f.run("app", "delete", "shop", "user", "7", "--yes")
	f.expect("01", "a1 b1 c1")
	f.run("app", "delete", "shop", "user", "7", "--with-owners", "--yes")
	f.expect("01", "b1 c1")
}

func TestSQLEqualsDuckDBOnASyncedCopyAfterSplitAndRestore(t *testing.T) {
	f := startSyncFixture(t)
	f.edit("labels:", "  chargeback: {fields: {payment: string}}\nlabels:", "of: pay", "of: pay, by: chargeback.payment")
	f.pay(1, "a1", "b1", "c1")
	cutoff := time.Now().UTC().Format(time.RFC3339Nano)
	f.run("storage", "compact", "--wait")
	f.pay(2, "d1", "e1", "f1", "g1")
	f.app.Send("chargeback", `{"payment":"a1"}`, `{"payment":"b1"}`)
	f.expect("01 02", "")
	f.sync("shop_chargeback", "")

	t.Log("splits change nothing")
	f.run("shard", "split", "1")
	f.run("shard", "split", "2")
	f.expect("", "")
	f.expire(cutoff, "d1")
	f.expect("", "a1 b1 c1")

	t.Log("the label of an expired payment is retracted")
	f.run("app", "retract", "shop", "chargeback", "a1", "--yes")
	f.expect("01/ ", "a1 b1 c1")
	expectRows(t, f.duck(t, `SELECT id FROM 'shop_pay_decisions/*/*.parquet' WHERE _fraud = 1
		UNION ALL SELECT id FROM 'shop_pay_features/*/*.parquet' WHERE fraud = 1`), [][]string{{"b1"}, {"b1"}})

	t.Log("that of another is erased by the payment's id")
	f.run("grain", "delete", "granary.entity/shop/_events/pay/b1", "--yes")
	f.sync("shop_chargeback", "")
	expectRows(t, f.duck(t, `SELECT count(payment) FROM 'shop_chargeback/*/*.parquet'`), [][]string{{"0"}})

	t.Log("a restore loses a payment, and undoes an erasure")
	backup := "file://" + t.TempDir()
	f.run("backup", "create", backup)
	f.pay(3, "d2")
	f.erase("e")
	f.expect("02 03", "a1 b1 c1")
	f.restore(backup)
	f.pay(3, "d3") // it has the seq of d2
	for table := range syncedTables {
		before := f.files(table)
		_, err := f.try("export", table, "--sync", "--to", table+"/")
		if err == nil || !strings.Contains(err.Error(), "lacks 1 of") || !maps.Equal(before, f.files(table)) {
			t.Fatalf("%s: got %v, want a refusal that changes no file", table, err)
		}
		f.run("export", table, "--sync", "--force", "--to", table+"/")
	}
	f.expect("", "a1 b1 c1")
	f.erase("e")
	f.erase("c")
	f.expect("01 02", "a1 b1")
}

// restore replaces the cluster with one from a backup.
func (f syncFixture) restore(backup string) {
	f.stop(syscall.SIGKILL)
	for n := range 3 {
		must(f.t, os.RemoveAll(filepath.Join(f.dir, fmt.Sprint("n", n))))
	}
	_, err := outputOf(f.command("restore", backup, "--data-dir", "n0"))
	must(f.t, err)
	f.start()
}
