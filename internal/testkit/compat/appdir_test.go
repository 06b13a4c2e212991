//go:build compat

package compat

import (
	"encoding/json"
	"syscall"
	"testing"

	"github.com/granary-dev/granary/cmd/granary/fleet"
)

func TestAppDirectory(t *testing.T) {
	eachDirectory(t, func(t *testing.T, old *release) {
		if !old.hasApps() {
			t.Skip("the release has no apps")
		}
		c, backups := startCluster(t, old, standalone), "file://"+t.TempDir()
		n := c.nodes[0]

		// The history is sealed. The later decisions and the backfill stay in the log.
		a := newCheckout(c, old, n)
		run(t, "", old.binary, "storage", "compact", "--wait", "--target", n.API)
		a.write(n)
		want := c.settled(func() object { return a.read(n) })
		preview := a.finishTraining(n)
		run(t, "", old.binary, "backup", "create", backups, "--target", n.API)
		a.startBackfill(n)
		c.stop(n, syscall.SIGKILL)
		c.verifyEveryTurn(n, historyPayments)

		c.start(n, current)
		c.awaitHealthy()
		a.awaitBackfill(n)
		a.expectAnswers(n, want)
		c.compact(n)
		c.replace(n, current) // empties the caches
		a.expectAnswers(n, want)
		a.resume(n)
		c.expectNewForms(n)
		c.stop(n, syscall.SIGTERM)
		c.verifyEveryTurn(n, historyPayments)

		n = c.restore(backups)
		a.expectAnswers(n, want)
		must(t, includesEach("preview by the old models", a.preview(n), preview))
		a.resume(n)
		c.stop(n, syscall.SIGTERM)
		c.verifyEveryTurn(n, historyPayments)
	})
}

// verifyEveryTurn also checks that verify has replayed all turns, because it skips those whose logic it lacks.
func (c *cluster) verifyEveryTurn(n *fleet.Node, events int) {
	c.t.Helper()
	var report struct {
		Turns json.Number
		Unrun object
	}
	out := run(c.t, "", current.binary, "verify", "--data-dir", n.Data, "-o=json")
	must(c.t, json.Unmarshal([]byte(out), &report))
	turns, _ := report.Turns.Int64()
	must(c.t, expect(turns > int64(events) && len(report.Unrun) == 0, "verify has skipped turns: %s", out))
	c.t.Logf("replayed %d turns", turns)
}
