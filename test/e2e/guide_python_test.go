//go:build unix && examples

package e2e

import (
	"path/filepath"
	"strings"
	"testing"
)

func TestTimersPage(t *testing.T) {
	t.Parallel()
	s := newShell(t)
	port := strings.TrimPrefix(s.remap("127.0.0.1:7980"), "127.0.0.1:")
	script := strings.Replace(shellBlocks(t, "docs/guides/timers.md"), ", 7980", ", "+port, 1)
	wantOutput(t, s.run(script), "1 test passed", "remind bob to pay for o2")
}

func TestWorkflowsPage(t *testing.T) {
	t.Parallel()
	s := newShell(t)
	port := strings.TrimPrefix(s.remap("127.0.0.1:7980"), "127.0.0.1:")
	script := strings.Replace(shellBlocks(t, "docs/guides/workflows.md"), ", 7980", ", "+port, 1)
	wantOutput(t, s.run(script), `ada/p1 {"cents":500,"id":"ada/p1","seller":"ada"}`,
		`{"state":{"balance":400,"payouts":{"p1":"paid","p2":"refused by one_a_day"}}}`)
}

func TestClientsPage(t *testing.T) {
	t.Parallel()
	client, err := filepath.Abs("../../client/python")
	must(t, err)
	script := strings.NewReplacer(
		"python3 ", "GRANARY_TARGET=127.0.0.1:7080 PYTHONPATH="+shellQuote(client)+" python3 -B ",
		// A loaded machine may need longer for the one message.
		", idle_timeout=5", ", idle_timeout=120",
		"message.ack()", "message.ack(); break",
	).Replace(shellBlocks(t, "docs/guides/clients.md"))
	wantOutput(t, newShell(t).run(script), "p1 approve\np2 decline\n{'spent': 900}\n[{'attempts': 2}]\n",
		"p2 of ada was declined by limit")
}
