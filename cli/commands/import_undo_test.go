package commands

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/granary-dev/granary/grains/account"
	"github.com/granary-dev/granary/grains/account/merchant"
	"github.com/granary-dev/granary/grains/system/importlog"
	"github.com/granary-dev/granary/node"
	"github.com/granary-dev/granary/test/testkit/testapp"
	"github.com/granary-dev/granary/test/testkit/testnode"
)

var importID = regexp.MustCompile(`\b[0-9a-f]{12}\b`)

const limitApp = `app: shop
edition: 2
events:
  pay: {fields: {id: string, at: time, card: string, cents: int}, id: id, time: at}
entities:
  card: {key: card, features: {spent: {sum: pay.cents, over: 30d}}}
decide:
  pay: {rules: [{name: limit, when: 'card.spent + cents > 1000', then: decline}]}
`

// startLimitApp returns a function that runs a command, and returns its output if that has the wanted text.
func startLimitApp(t *testing.T) func(line, stdin, want string) string {
	t.Parallel()
	kinds := testapp.Catalog(importlog.Kind.MustDefine(), account.Kind.MustDefine(), merchant.Kind.MustDefine())
	server := testnode.Serve(t, node.ProcessOptions{Options: node.Options{Catalog: kinds, Shards: 2}})
	s := &session{t: t, dir: "none", target: server.Addr()}
	run := func(line, stdin, want string) string {
		t.Helper()
		got := s.granary(line+" --timeout 1m --target", stdin)
		if !strings.Contains(strings.Join(strings.Fields(got), " "), want) {
			t.Fatalf("granary %s: want %q in:\n%s", line, want, got)
		}
		return got
	}
	run("app apply - --wait", limitApp, "applied version 1")
	return run
}

func TestBadImportIsUndoneAndRedone(t *testing.T) {
	run := startLimitApp(t)
	const load, get = "import app shop pay - --history", "app get shop card c -o json"
	file := fmt.Sprintf("id,at,card,cents\n1,%s,c,500\n", time.Now().Add(-time.Hour).UTC().Format(time.RFC3339))
	run(load+" --dry-run", "id,card,cents,cvv\n1,c,5,123", "not stored cvv")
	run("import ls", "", "no imports")
	undo := "import undo " + importID.FindString(run(load+" --multiply cents=100", file, "to undo: granary import undo"))
	run(load, file, "first run: granary "+undo)
	run("import ls", "", "app/shop finished 1 1")
	run(undo, "", "add --yes")
	run(get, "", `"spent":50000}`)

	run(undo+" --yes", "", "retracted 1 event")
	run(get, "", `"spent":0}`)
	run("import ls", "", "app/shop undone")
	run(load, file, "published 1 event")
	run(undo+" --yes", "", "retracted 0 events (1 already retracted)")
	run(load, file, "already imported 1 event")
	run(get, "", `"spent":500}`)
	run("app explain shop 1", "", "approve")
	run("import ls --limit 1", "", "showing the first 1 import")
}

func TestUndoSaysWhatItCannotDo(t *testing.T) {
	run := startLimitApp(t)
	run("import undo 0 --yes", "", `no import has the id "0"`)
	id := importID.FindString(run("import transactions - --history -o json",
		"id,time,account,merchant,amount\n1,2023-01-01,a,m,2", "importId"))
	run("import undo --yes "+id, "", "cannot be undone, because only apps can retract events")

	const load, file = "import app shop pay - --map at=", "id,card,cents\n1,c,1\n"
	first := importID.FindString(run(load, file, "published 1 event"))
	second := importID.FindString(run(load, file+"2,c,2", "published 1 event"))
	run("import undo --yes "+second, "", "did not store 1 event of its files")
	run("app delete shop card c --yes", "", "deleted")
	run("import undo --yes "+first, "", "could not retract 1 event")
	run("app rm shop --yes", "", "deleted")
	run("app apply -", limitApp, "applied")
	run("import undo --yes "+first, "", "no import has the id")
}

func TestRetractFreesALimit(t *testing.T) {
	run := startLimitApp(t)
	const send, voided = "app send shop pay -", `{"id":"a","card":"c","cents":900}`
	run(send, voided, "approve")
	run("app retract shop pay a", "", "add --yes")
	run("app retract shop pay a --yes", "", "retracted 1 event")
	run(send, voided, "1 already stored")
	run(send, `{"id":"b","card":"c","cents":800}`, "approve")
	run("app retract shop pay a --yes", "", "(1 already retracted)")

	// These ids take two requests.
	run("app retract shop pay typo "+strings.Repeat("a ", 1000)+"b --yes", "", "no stored pay has the id typo")
	run("app get shop card c -o json", "", `"spent":0}`)
}
