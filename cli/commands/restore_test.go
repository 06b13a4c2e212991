package commands

import (
	"io"
	"path/filepath"
	"strings"
	"testing"

	"github.com/granary-dev/granary/node"
	"github.com/granary-dev/granary/test/testkit/testapp"
	"github.com/granary-dev/granary/test/testkit/testnode"
)

func TestRestoreRefusesEmptySelectors(t *testing.T) {
	for _, flag := range []string{"--at", "--backup"} {
		var errs strings.Builder
		code := Run(t.Context(), Environment{
			Args: []string{"restore", "file://" + t.TempDir(), "--data-dir", t.TempDir(), flag, ""},
			Out:  io.Discard, Err: &errs, Getenv: func(string) string { return "" },
		})
		if code != ExitUsage || !strings.Contains(errs.String(), flag+" is empty") {
			t.Errorf("%s: exit %d: %s", flag, code, errs.String())
		}
	}
}

func TestRestoreRepeatsErasures(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	backups, data := filepath.Join(dir, "backups"), filepath.Join(dir, "data")
	server, shop := testapp.Serve(t)
	run := func(exit int, want string, args ...string) string {
		t.Helper()
		var out strings.Builder
		if args[0] != "restore" {
			args = append(args, "--target", server.Addr())
		}
		code := Run(t.Context(), Environment{Args: args, Out: &out, Err: &out, Getenv: func(string) string { return "" }})
		if code != exit || !strings.Contains(out.String(), want) {
			t.Fatalf("%v: exit %d, want %d and %q in: %s", args, code, exit, want, out.String())
		}
		return out.String()
	}
	shop.Apply(`
app: shop
events: {pay: {fields: {card: string, cents: int}}}
entities: {card: {key: card, features: {spent: {sum: pay.cents}}}}`)
	shop.Send("pay", `{"card":"ada","cents":731}`)
	first := strings.Fields(run(ExitDone, "created backup", "backup", "create", backups))[2]
	run(ExitDone, "", "app", "delete", "shop", "card", "ada", "--yes")
	run(ExitDone, "created backup", "backup", "create", backups)
	restore := []string{"restore", backups, "--backup", strings.TrimSuffix(first, ":"), "--data-dir"}
	serve := func() {
		server = testnode.Serve(t, node.ProcessOptions{Options: node.Options{Catalog: testapp.Catalog(), DataDir: data}})
	}
	const ada = "granary.entity/shop/card/ada"
	run(ExitDone, "repeat 1 later deletion before it serves:\n  "+ada+"\n", append(restore, data)...)
	serve()
	if got := run(ExitDone, "", "app", "get", "shop", "card", "ada"); strings.Contains(got, "731") {
		t.Errorf("the card is still there: %s", got)
	}
	data = filepath.Join(dir, "kept")
	run(ExitFailed, "no later backup has a deletion", append(restore, data, "--keep", ada+"m")...)
	run(ExitDone, "undid 1 later deletion:\n  "+ada+"\n", append(restore, data, "--keep", ada)...)
	serve()
	run(ExitDone, "731", "app", "get", "shop", "card", "ada")
}
