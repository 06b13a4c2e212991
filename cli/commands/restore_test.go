package commands

import (
	"io"
	"os"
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

func TestRestoreRepeatsErasuresOnRequest(t *testing.T) {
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
	run(ExitDone, "undid 1 later deletion:\n  granary.entity/shop/card/ada\n",
		"restore", backups, "--data-dir", data, "--backup", strings.TrimSuffix(first, ":"))

	server = testnode.Serve(t, node.ProcessOptions{Options: node.Options{Catalog: testapp.Catalog(), DataDir: data}})
	file := filepath.Join(data, "erasures.jsonl")
	run(ExitUsage, "add --yes", "backup", "repeat-erasures", file)
	run(ExitDone, "731", "app", "get", "shop", "card", "ada")
	for range 2 {
		run(ExitDone, "repeated 1 deletion", "backup", "repeat-erasures", file, "--yes")
	}
	if got := run(ExitDone, "", "app", "get", "shop", "card", "ada"); strings.Contains(got, "731") {
		t.Errorf("the card is still there: %s", got)
	}
	err := os.WriteFile(file, []byte(`{"app":"shop"}`+"\n"+`{"app":"gone"}`), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	run(ExitDone, "repeated 2 deletions", "backup", "repeat-erasures", file, "--yes")
	run(ExitFailed, "", "app", "get", "shop", "card", "ada")
}
