//go:build compat

package compat

import (
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/granary-dev/granary/cmd/granary/fleet"
	"github.com/granary-dev/granary/internal/testkit"
)

// eachHold runs a test for the releases that a held upgrade can return to from any kind of node.
func eachHold(t *testing.T, test func(t *testing.T, old *release)) {
	eachUpgrade(t, func(t *testing.T, old *release) {
		if !old.hasCorrections() {
			t.Skip("holds are tested from 0.5.0 on")
		}
		test(t, old)
	})
}

func TestHeldUpgrade(t *testing.T) {
	eachHold(t, func(t *testing.T, old *release) {
		c, backups := startCluster(t, old, 3, "archive: {seal_size: 64KiB}"), "file://"+t.TempDir()
		first := c.nodes[0]
		app, counters := newAppUpgrade(c, old), &counters{cluster: c}
		counters.check(1)
		run(t, "", old.binary, "backup", "create", backups, "--target", first.API)

		// Only the first node has the setting. The hold must outlast its restart without it.
		c.replaceHolding(first)
		_, err := output("", current.binary, "upgrade", "finalize", "--target", first.API)
		must(t, expect(strings.Contains(fmt.Sprint(err), "runs another binary"), "finalize with old nodes: %v", err))
		for _, n := range []*fleet.Node{c.nodes[1], c.nodes[2], first} {
			c.replace(n, current)
		}
		app.startBackfill(first)
		app.awaitBackfill(first)
		c.compact(first)
		run(t, "", current.binary, "backup", "create", backups, "--target", first.API)
		c.expectHeld(old)
		counters.check(1)

		for _, n := range c.nodes {
			c.replace(n, old)
		}
		counters.check(1)
		app.expectLedger(first)
		app.resume(first)
		c.compact(first)
		c.awaitConsistencyChecks()
		c.stopAndVerify()
		for _, n := range c.nodes {
			run(t, "", old.binary, "verify", "--data-dir", n.Data)
		}

		restored := startCluster(t, old, standalone)
		n := restored.nodes[0]
		restored.stop(n, syscall.SIGTERM)
		must(t, os.RemoveAll(n.Data))
		run(t, "", old.binary, "restore", backups, "--data-dir", n.Data)
		restored.start(n, old)
		restored.awaitHealthy()
		app.cluster = restored
		app.expectAnswers(n, app.want)
	})
}

// A standalone node must infer from its journals what a cluster of one finds in its meta group.
func TestHeldSingleNode(t *testing.T) {
	eachHold(t, func(t *testing.T, old *release) {
		var inactive []string
		for _, size := range []int{standalone, 1} {
			c := startCluster(t, old, size)
			n, counters := c.nodes[0], &counters{cluster: c}
			counters.check(1)
			c.publish(n, event("blob/a", "Append", 1, object{"value": 1}))

			c.replaceHolding(n)
			c.expectApps(n)
			counters.check(1)
			c.compact(n)
			c.expectHeld(old)
			c.replace(n, old)
			c.expectApps(n)
			counters.check(1)

			c.replaceHolding(n)
			counters.check(1)
			inactive = append(inactive, run(t, "", current.binary, "upgrade", "hold", "--target", n.API))
			out := run(t, "", current.binary, "upgrade", "finalize", "-o=json", "--target", n.API)
			must(t, expect(strings.Contains(out, `"counter version 2"`), "finalize: %s", out))
			counters.check(2)
			c.stopAndVerify()
		}
		must(t, expect(inactive[0] == inactive[1], "standalone: %s\ncluster of one: %s", inactive[0], inactive[1]))
	})
}

// replaceHolding upgrades a node with hold_upgrade, for this start only.
func (c *cluster) replaceHolding(n *fleet.Node) {
	c.t.Helper()
	config, err := os.ReadFile(n.Config)
	must(c.t, err)
	must(c.t, os.WriteFile(n.Config, fmt.Appendf(nil, "hold_upgrade: true\n%s", config), 0o600))
	c.replace(n, current)
	must(c.t, os.WriteFile(n.Config, config, 0o600))
}

func (c *cluster) expectHeld(old *release) {
	c.t.Helper()
	for _, n := range c.nodes {
		testkit.SucceedsSoon(c.t, func() error {
			status, err := output("", current.binary, "status", "--target", n.API)
			return expect(strings.Contains(status, "counter version 2") && strings.Contains(status, "upgrade finalize"),
				"%s does not show the hold: %s, %v", n.Name, status, err)
		})
	}
	must(c.t, c.hasVersion(old.clusterVersion))
}
