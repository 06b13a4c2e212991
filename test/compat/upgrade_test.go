//go:build compat

package compat

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/granary-dev/granary/cli/fleet"
	"github.com/granary-dev/granary/internal/clusterversion"
	"github.com/granary-dev/granary/test/testkit"
)

// TestRollingUpgrade takes three nodes to the working tree under a hold, back again, and forward without a hold.
// Clients run throughout, and nothing that was acknowledged to them may be lost or counted twice. The upgrade raises
// the version of the kind "counter", so the hold has an effect even if the release itself adds no version.
func TestRollingUpgrade(t *testing.T) {
	bank, backups := startBank(t), "file://"+t.TempDir()
	c := startCluster(t, previous, 3, "archive: {seal_size: 256KiB}", bank.config)
	first, second, last := c.nodes[0], c.nodes[1], c.nodes[2]
	counters, messaging, checkout := &counters{cluster: c}, newMessaging(c), newCheckout(c)
	finishProbes, till, desk := c.startProbes(), newTill(c, bank), newDesk(c)
	clusterVersion := c.retry(first, "ClusterService/Status", object{})["clusterVersion"]

	// step replaces a node's binary, and uses the cluster with the versions that must then be active.
	step := func(n *fleet.Node, to *release, counterVersion int, clusterVersion any) {
		t.Logf("%s to %s", n.Name, to.version)
		c.replace(n, to)
		c.awaitClusterVersion(clusterVersion)
		testkit.SucceedsSoon(t, func() error { return counters.query(counterVersion) })
		messaging.round(n)
		desk.round(n)
		checkout.client.awaitRound()
		till.client.awaitRound()
		c.awaitConsistencyChecks()
		counters.check(counterVersion)
	}
	counters.check(1)
	c.awaitSealing(first)
	c.cli(first, "backup", "create", backups)
	c.cli(first, "node", "cordon", second.Name, "--wait")

	t.Log("upgrading under a hold")
	c.cli(first, "upgrade", "hold")
	step(first, current, 1, clusterVersion)
	_, err := c.tryCLI(first, "upgrade", "finalize")
	must(t, expect(strings.Contains(fmt.Sprint(err), "runs another binary"), "finalize with old nodes: %v", err))
	step(second, current, 1, clusterVersion)
	step(last, current, 1, clusterVersion)
	c.expectHeld()
	c.endCordon(second)
	c.awaitSealing(first)
	c.cli(first, "backup", "create", backups)
	backedUp, backedUpDesk := counters.count, *desk

	t.Log("rolling back")
	checkout.startBackfill(first)
	for _, n := range c.nodes {
		step(n, previous, 1, clusterVersion)
	}
	checkout.awaitBackfill(first)
	c.awaitSealing(first)

	t.Log("upgrading without a hold")
	c.cli(first, "upgrade", "finalize") // ends the hold, and has nothing to activate
	step(first, current, 1, clusterVersion)
	messaging.awaitViews(first) // scans shards of both releases
	step(second, current, 1, clusterVersion)
	step(last, current, 2, float64(clusterversion.Latest))

	finishProbes()
	till.finish(last)
	checkout.finish(last)
	messaging.drain(last)
	c.compact(last)
	c.stopAndVerify()

	// A backup does not record the hold, so the working tree activates its versions.
	for r, counterVersion := range map[*release]int{previous: 1, current: 2} {
		t.Log("restoring the backup of the held upgrade with", r.version)
		restored := restoreBackup(t, r, backups)
		counters.cluster, counters.count, checkout.cluster = restored, backedUp, restored
		counters.check(counterVersion)
		checkout.expectAnswers(restored.nodes[0])
		backedUpDesk.cluster = restored
		backedUpDesk.check(restored.nodes[0])
		restored.stopAndVerify()
	}
}

// A standalone node has no meta group to record its hold and its active versions.
func TestHeldStandaloneNode(t *testing.T) {
	c := startCluster(t, previous, standalone)
	n, counters, messaging := c.nodes[0], &counters{cluster: c}, newMessaging(c)
	counters.check(1)

	config, err := os.ReadFile(n.Config)
	must(t, err)
	must(t, os.WriteFile(n.Config, append([]byte("hold_upgrade: true\n"), config...), 0o600))
	c.replace(n, current)
	must(t, os.WriteFile(n.Config, config, 0o600)) // the hold must outlast the setting
	c.expectHeld()
	for _, next := range []*release{previous, current} {
		counters.check(1)
		messaging.round(n)
		c.compact(n)
		c.replace(n, next)
	}
	c.expectHeld()
	counters.check(1)

	out := c.cli(n, "upgrade", "finalize", "-o=json")
	must(t, expect(strings.Contains(out, `"counter version 2"`), "finalize: %s", out))
	counters.check(2)
	messaging.drain(n)
	c.stopAndVerify()
}

// restoreBackup returns a standalone node that a release has restored.
func restoreBackup(t *testing.T, r *release, backups string) *cluster {
	c := startCluster(t, r, standalone)
	n := c.nodes[0]
	c.stop(n)
	must(t, os.RemoveAll(n.Data))
	run(t, "", r.binary(), "backup", "verify", backups)
	run(t, "", r.binary(), "restore", backups, "--data-dir", n.Data)
	c.start(n, r)
	c.awaitHealthy()
	return c
}

func (c *cluster) expectHeld() {
	c.t.Helper()
	for _, n := range c.nodes {
		testkit.SucceedsSoon(c.t, func() error {
			status, err := c.tryCLI(n, "status")
			return expect(strings.Contains(status, "counter version 2") && strings.Contains(status, "upgrade finalize"),
				"%s does not show the hold: %s, %v", n.Name, status, err)
		})
	}
}

func (c *cluster) awaitClusterVersion(want any) {
	c.t.Helper()
	for _, n := range c.nodes {
		c.awaitResponse(n, "ClusterService/Status", object{}, object{"clusterVersion": want})
	}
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
	c.cli(n, "node", "uncordon", n.Name)
	await(false)
}

// counters tracks grains of the kind whose version the upgrade raises from 1 to 2.
type counters struct {
	*cluster
	count int
}

const counterGrains = 4 * shards

// check asserts that this version handles events and queries, through every node.
func (c *counters) check(version int) {
	c.t.Helper()
	for _, n := range c.nodes {
		c.count += version
		var events []object
		for i := range counterGrains {
			events = append(events, event(fmt.Sprint("counter/", i), "Append", c.count, object{}))
		}
		c.publish(n, events...)
	}
	must(c.t, c.query(version))
}

func (c *counters) query(version int) error {
	for _, n := range c.nodes {
		for i := range counterGrains {
			request := object{"grain": fmt.Sprint("counter/", i), "type": "Question", "json": object{}}
			got := c.retry(n, "GrainService/Query", request)["json"].(object)
			if got["value"] != strconv.Itoa(version) || got["count"] != strconv.Itoa(c.count) {
				return fmt.Errorf("counter/%d through %s: got %v, want version %d, count %d", i, n.Name, got, version, c.count)
			}
		}
	}
	return nil
}
