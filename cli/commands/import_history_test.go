package commands

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/grains/account"
	"github.com/granary-dev/granary/grains/account/merchant"
	"github.com/granary-dev/granary/grains/system/importlog"
	"github.com/granary-dev/granary/node"
	"github.com/granary-dev/granary/test/testkit/testapp"
	"github.com/granary-dev/granary/test/testkit/testnode"
)

// rowsAged returns a file whose ids start with a prefix, and whose rows are some hours old.
func rowsAged(now time.Time, prefix string, hours ...int) string {
	file := "id,time,account,merchant,amount\n"
	for i, h := range hours {
		file += fmt.Sprintf("%s%d,%s,a,m,1\n", prefix, i, now.Add(-time.Duration(h)*time.Hour).Format(time.RFC3339))
	}
	return file
}

func TestOldTransactionsNeedAChoice(t *testing.T) {
	run, now := startLimitApp(t), time.Now()
	const load = "import transactions -"
	run(load, rowsAged(now, "a", 1, 2), "published 2 events")
	late := rowsAged(now, "b", 1, 2, 30)
	run(load, late, "1 event over a day old would raise fraud alerts; nothing was sent")
	run(load+" -o json", late, "OLD_EVENTS")
	run(load+" --dry-run", late, "would publish 3 events needs --history or --live 1 old event")
	run(load+" --history --live", late, "choose one of")
	run(load+" --live", late, "published 3 events")
	run(load, rowsAged(now, "b", 1, 2, 30, 3), "published 1 event") // its old row is not sent again
	run(load, rowsAged(now, "b", 1, 2, 30, 3, 40), "1 event over a day old")
}

const agingApp = `app: aging
edition: 2
events:
  counted: {fields: {id: string, time: time, account: string}, id: id, time: time}
  decided: {fields: {id: string, time: time, account: string}, id: id, time: time}
  timed: {fields: {id: string, time: time, account: string}, id: id, time: time}
  unpaid: {after: timed, wait: 1h, per: account}
entities:
  account: {key: account, features: {a: {count: counted}, b: {count: decided}, c: {count: timed}}}
decide: {decided: {otherwise: decline}}
actors: {dunning: {file: site.star, events: {unpaid: account}}}
`

func TestOldEventsOfAnAppNeedAChoice(t *testing.T) {
	s := listeningSite{t, startLimitApp(t)}
	s.applyWith(agingApp, "def on_unpaid(ctx, event, decision): pass")
	old := rowsAged(time.Now(), "a", 1, 30)
	s.run("import app aging counted -", old, "published 2 events")
	s.run("import app aging decided -", old, "would publish decided decisions and open their cases; nothing was sent")
	s.run("import app aging timed -", old, "would call the actor dunning; nothing was sent")
	s.run("import app aging timed -", strings.Replace(old, "time", "booked_on", 1),
		"error: granary import app: standard input: no column for the field time")
	s.run("import app aging timed - --history", old, "published 2 events")
}

func TestImportAsksAtATerminal(t *testing.T) {
	t.Parallel()
	kinds := testapp.Catalog(importlog.Kind.MustDefine(), account.Kind.MustDefine(), merchant.Kind.MustDefine())
	server := testnode.Serve(t, node.ProcessOptions{Options: node.Options{Catalog: kinds, Shards: 2}})
	run := func(line, typed, want string) {
		t.Helper()
		var out strings.Builder
		runOn(t.Context(), cli.Screen{InTerminal: true, ErrTerminal: true}, Environment{
			Args: append(strings.Fields(line), "--timeout", "1m", "--target", server.Addr()), In: strings.NewReader(typed),
			Out: &out, Err: &out, Getenv: func(string) string { return "" }})
		if !strings.Contains(out.String(), want) {
			t.Errorf("%s with %q: want %q in:\n%s", line, typed, want, &out)
		}
	}
	path := filepath.Join(t.TempDir(), "old.csv")
	for i, reply := range []string{"history", "live"} {
		err := os.WriteFile(path, []byte(rowsAged(time.Now(), reply, 30)), 0o600)
		if err != nil {
			t.Fatal(err)
		}
		run("import transactions "+path, "y\n", "nothing was sent")
		run("import transactions "+path, reply+"\n", "[history/live]")
		run("sql SELECT(100*count(*)+sum(history))FROM[account_charged] -o csv", "", fmt.Sprintf("\n%d01", i+1))
	}
	run("import transactions -", rowsAged(time.Now(), "piped", 30), "nothing was sent")
}
