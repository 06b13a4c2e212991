//go:build compat

package compat

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/granary-dev/granary/cmd/granary/fleet"
	"github.com/granary-dev/granary/internal/testkit"
)

// sealsWhileHeld reports whether the working tree can write the segments of a release.
func (r *release) sealsWhileHeld() bool { return r.segmentFormat() == current.segmentFormat() }

// recordsHold reports whether the release's meta group can record a hold. If not, each start needs the setting.
func (r *release) recordsHold() bool { return r.clusterVersion > 1 }

func TestHeldUpgrade(t *testing.T) {
	eachUpgrade(t, func(t *testing.T, old *release) {
		old.skipUnlessMixes(t)
		if !old.hasApps() {
			testHoldWithoutApps(startCluster(t, old, 3), old)
			return
		}
		c, backups := startCluster(t, old, 3, "archive: {seal_size: 64KiB}"), "file://"+t.TempDir()
		first := c.nodes[0]
		app, counters := newAppUpgrade(c, old), &counters{cluster: c}
		counters.check(1)
		run(t, "", old.binary, "backup", "create", backups, "--target", first.API)

		if old.hasCordons() {
			run(t, "", old.binary, "node", "cordon", c.nodes[1].Name, "--wait", "--target", first.API)
		}
		c.upgradeHolding(old)
		if old.hasCordons() {
			c.endCordon(c.nodes[1])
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
		_, err := output("", old.binary, "restore", backups, "--data-dir", n.Data)
		if old.atLeast("0.5.0") {
			must(t, err)
			restored.start(n, old)
			restored.awaitHealthy()
		} else { // it cannot read the checkpoints that the working tree exports
			must(t, expect(strings.Contains(fmt.Sprint(err), "written by a later version"), "restore: %v", err))
			n = restored.restore(backups)
		}
		app.cluster = restored
		app.expectAnswers(n, app.want)
	})
}

// endCordon checks that a node is still cordoned, and that it leads again afterwards.
func (c *cluster) endCordon(n *fleet.Node) {
	c.t.Helper()
	await := func(cordoned bool) {
		testkit.SucceedsSoon(c.t, func() error {
			nodes := c.retry(n, "ClusterService/ListNodes", object{})["nodes"].([]any)
			listed := nodes[slices.IndexFunc(nodes, func(node any) bool { return node.(object)["name"] == n.Name })].(object)
			must(c.t, expect((listed["cordoned"] == true) == cordoned, "want cordoned to be %v: %v", cordoned, listed))
			return expect((listed["shardsLed"] == nil) == cordoned, "only a cordoned node leads no shard: %v", listed)
		})
	}
	await(true)
	run(c.t, "", current.binary, "node", "uncordon", n.Name, "--target", n.API)
	await(false)
}

func testHoldWithoutApps(c *cluster, old *release) {
	finishLoad, counters := c.startLoad(), &counters{cluster: c}
	counters.check(1)
	c.upgradeHolding(old)
	c.expectNoApps(c.nodes[0])
	c.awaitConsistencyChecks()
	c.expectHeld(old)
	counters.check(1)

	for _, n := range c.nodes {
		c.replace(n, old)
	}
	counters.check(1)
	c.awaitConsistencyChecks()
	finishLoad()
	c.stopAndVerify()
	for _, n := range c.nodes {
		run(c.t, "", old.binary, "verify", "--data-dir", n.Data)
	}
}

// upgradeHolding upgrades three nodes under a hold. If the release lacks the command, the first node has the setting,
// and a recorded hold must outlast its restart without it.
func (c *cluster) upgradeHolding(old *release) {
	first := c.nodes[0]
	if old.atLeast("0.6.0") {
		run(c.t, "", old.binary, "upgrade", "hold", "--target", first.API)
		c.replace(first, current)
	} else {
		c.replaceHolding(first)
	}
	_, err := output("", current.binary, "upgrade", "finalize", "--target", first.API)
	must(c.t, expect(strings.Contains(fmt.Sprint(err), "runs another binary"), "finalize with old nodes: %v", err))
	for _, n := range []*fleet.Node{c.nodes[1], c.nodes[2], first} {
		if old.recordsHold() {
			c.replace(n, current)
		} else {
			c.replaceHolding(n)
		}
	}
}

// A standalone node must infer from its journals what a cluster of one finds in its meta group.
func TestHeldSingleNode(t *testing.T) {
	eachUpgrade(t, func(t *testing.T, old *release) {
		want := testHeldSingleNode(startCluster(t, old, 1), old)
		if old.atLeast("0.5.0") {
			got := testHeldSingleNode(startCluster(t, old, standalone), old)
			must(t, expect(got == want, "standalone: %s\ncluster of one: %s", got, want))
		} else if old.hasApps() {
			testRefusedHold(startCluster(t, old, standalone), old)
		}
	})
}

// testHeldSingleNode returns the versions that the hold has kept inactive.
func testHeldSingleNode(c *cluster, old *release) (inactive string) {
	t, n, counters := c.t, c.nodes[0], &counters{cluster: c}
	counters.check(1)
	c.publish(n, event("blob/a", "Append", 1, object{"value": 1}))

	c.replaceHolding(n)
	if old.hasApps() {
		c.expectApps(n)
	}
	counters.check(1)
	if old.sealsWhileHeld() {
		c.compact(n)
	}
	c.expectHeld(old)
	if old.hasApps() && !old.atLeast("0.8.0") {
		_, err := call(n, appService+"ApplyApp", outletFile(t, freedFeature))
		must(t, expect(strings.Contains(fmt.Sprint(err), "needs release 0.8.0"), "a newer key during the hold: %v", err))
	}
	c.replace(n, old)
	if old.hasApps() {
		c.expectApps(n)
	}
	counters.check(1)

	c.replaceHolding(n)
	counters.check(1)
	if old.recordsHold() {
		inactive = run(t, "", current.binary, "upgrade", "hold", "--target", n.API)
	}
	out := run(t, "", current.binary, "upgrade", "finalize", "-o=json", "--target", n.API)
	must(t, expect(strings.Contains(out, `"counter version 2"`), "finalize: %s", out))
	counters.check(2)
	c.stopAndVerify()
	return inactive
}

// A standalone node from before 0.5.0 cannot hold. It must exit, and leave its directory usable by the old release.
func testRefusedHold(c *cluster, old *release) {
	n := c.nodes[0]
	c.expectApps(n)
	c.stop(n, syscall.SIGTERM)
	unset := c.setHold(n)
	c.start(n, current)
	how := c.awaitExit(n)
	must(c.t, expect(strings.Contains(n.LastWords(), "cannot hold the upgrade"), "the hold was not refused: %s", how))

	unset()
	c.start(n, old)
	c.awaitHealthy()
	c.expectApps(n)
	c.stopAndVerify()
}

// replaceHolding upgrades a node with hold_upgrade, for this start only.
func (c *cluster) replaceHolding(n *fleet.Node) {
	c.t.Helper()
	unset := c.setHold(n)
	c.replace(n, current)
	unset()
}

func (c *cluster) setHold(n *fleet.Node) (unset func()) {
	config, err := os.ReadFile(n.Config)
	must(c.t, err)
	must(c.t, os.WriteFile(n.Config, fmt.Appendf(nil, "hold_upgrade: true\n%s", config), 0o600))
	return func() { must(c.t, os.WriteFile(n.Config, config, 0o600)) }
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
