//go:build compat

package compat

import (
	"context"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/granary-dev/granary/cmd/granary/fleet"
	"github.com/granary-dev/granary/internal/testkit"
	"github.com/granary-dev/granary/loadtest/crowd"
)

func TestRollingUpgrade(t *testing.T) {
	eachUpgrade(t, func(t *testing.T, old *release) {
		old.skipUnlessMixes(t)
		var config []string
		if old.seals() {
			config = append(config, "archive: {seal_size: 64KiB}")
		}
		c := startCluster(t, old, 3, config...)
		finishLoad := c.startLoad()
		useMarket, finishMarket := func(*fleet.Node) {}, func(*fleet.Node) {}
		if old.edition >= 2 { // before the first sealing, so that its first round is below the floor
			m := newMarket(c, c.nodes[0])
			useMarket, finishMarket = m.round, m.finish
		}
		checkDepot, finishDepot := func(*fleet.Node) {}, func(*fleet.Node) {}
		if old.hasCorrections() {
			d := newDepot(c, c.nodes[0])
			checkDepot, finishDepot = d.check, d.finish
		}
		useKiosk := func(*fleet.Node) {}
		if old.hasSources() {
			useKiosk = newKiosk(c, c.nodes[0]).round
		}
		useOutlet, finishOutlet := func(*fleet.Node) {}, func(*fleet.Node) {}
		if old.hasTimers() {
			o := newOutlet(c, c.nodes[0])
			o.leavePending(c.nodes[0])
			useOutlet = o.round
			finishOutlet = func(n *fleet.Node) {
				o.finish(n)
				o.awaitFired(n, "due fired later")
			}
		}
		replace, afterUpgrade := c.replace, func() {}
		if old.seals() {
			u := newSealedUpgrade(c, old)
			replace, afterUpgrade = u.replace, u.finish
		}
		var app *appUpgrade
		if old.hasApps() {
			app = newAppUpgrade(c, old)
		}
		counters := &counters{cluster: c}
		counters.check(1)
		for _, step := range []struct {
			node int
			to   *release
		}{{0, current}, {0, old}, {1, current}, {0, current}} {
			t.Logf("node %d: upgraded=%v", step.node, step.to == current)
			replace(c.nodes[step.node], step.to)
			c.awaitReportedVersions()
			useMarket(c.nodes[step.node])
			useKiosk(c.nodes[step.node])
			useOutlet(c.nodes[step.node])
			checkDepot(c.nodes[step.node])
			counters.check(1)
			c.awaitConsistencyChecks()
			must(t, c.hasVersion(old.clusterVersion))
		}
		counters.check(1)
		if !old.hasCordons() {
			_, err := output("", current.binary, "node", "cordon", "1", "--target", c.nodes[0].API)
			must(t, expect(strings.Contains(fmt.Sprint(err), "upgrade every node"), "cordon with an old node: %v", err))
		}
		last := c.nodes[2]
		if old.edition == 1 {
			c.expectNoNewForms(c.nodes[0], last)
		}
		if old.hasApps() {
			app.expectAnswers(c.nodes[0], app.want)
			app.startBackfill(last)
		} else {
			c.expectNoApps(c.nodes[0])
		}

		replace(last, current)
		testkit.SucceedsSoon(c.t, func() error { return c.hasVersion(current.clusterVersion) })
		testkit.SucceedsSoon(c.t, func() error { return counters.query(2) })
		useMarket(last)
		c.compact(last)
		afterUpgrade()
		finishMarket(last)
		finishDepot(last)
		useKiosk(last)
		finishOutlet(last)
		if old.hasApps() {
			app.finish(last)
		} else {
			c.expectApps(last)
		}
		counters.check(2)
		c.awaitConsistencyChecks()

		if old.clusterVersion < current.clusterVersion {
			c.expectRefused(c.spare, old)
			c.stop(last, syscall.SIGTERM)
			c.expectRefused(last, old)
			c.start(last, current)
			c.awaitHealthy()
			counters.check(2)
		}
		finishLoad()
		c.stopAndVerify()
	})
}

// A release at cluster version 1 cannot send an entry above 16 MiB, and the shard stops committing.
func TestUpgradeRecoversStalledShard(t *testing.T) {
	eachUpgrade(t, func(t *testing.T, old *release) {
		if old.clusterVersion > 1 {
			t.Skip("the release does not stall")
		}
		const size = 20 << 20
		c := startCluster(t, old, 3)
		counters := &counters{cluster: c}
		counters.check(1)
		events := []object{event("blob/a", "Append", 1, object{"value": size})}
		_, err := call(c.nodes[0], "EventService/Publish", object{"events": events})
		t.Log("large event before the upgrade:", err)
		testkit.SucceedsSoon(c.t, func() error {
			logs := c.log(c.nodes[0]) + c.log(c.nodes[1]) + c.log(c.nodes[2])
			return expect(strings.Contains(logs, "that a link takes"), "the shard did not stall")
		})
		for _, n := range c.nodes {
			c.stop(n, syscall.SIGKILL) // a clean stop would wait for the stalled shard
			c.start(n, current)
			c.retry(n, "ClusterService/Status", object{})
		}
		c.awaitHealthy()
		c.publish(c.nodes[0], append(events, event("blob/a", "Append", 2, object{"value": size + 1}))...)
		testkit.SucceedsSoon(c.t, func() error { return counters.query(2) })
		counters.check(2)
		for _, n := range c.nodes {
			got := c.retry(n, "GrainService/Get", object{"grain": "blob/a", "format": "STATE_FORMAT_JSON"})
			if state := got["json"].(object)["by"].(string); got["seq"] != "2" || len(state) != size+1 {
				t.Errorf("%s: %d bytes at seq %v", n.Name, len(state), got["seq"])
			}
		}
		c.stopAndVerify()
	})
}

// startLoad runs clients until finish is called, which checks their history against the grains.
func (c *cluster) startLoad() (finish func()) {
	t := c.t
	conns, err := crowd.DialEach([]string{c.nodes[0].API, c.nodes[1].API, c.nodes[2].API}, 3)
	must(t, err)
	options := crowd.Options{Seed: 1, Pause: 100 * time.Millisecond} // two clusters must fit on two cores
	for _, conn := range conns {
		options.Conns = append(options.Conns, conn)
		t.Cleanup(func() { _ = conn.Close() })
	}
	clients, err := crowd.New(options)
	must(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- clients.Work(ctx) }()
	return func() {
		cancel()
		must(t, <-done)
		report, err := clients.Finish(t.Context())
		must(t, err)
		must(t, expect(report.Clean() && report.OK > 0, "the ledger is not clean: %+v", report))
		t.Logf("clean ledger: %d operations acknowledged, %d failed, %d unknown", report.OK, report.Failed, report.Unknown)
	}
}

func (c *cluster) hasVersion(want uint32) error {
	for _, n := range c.nodes {
		got, _ := c.retry(n, "ClusterService/Status", object{})["clusterVersion"].(float64)
		if got == 0 && c.running[n].clusterVersion == 1 {
			continue // it predates the field
		}
		if uint32(got) != want {
			return fmt.Errorf("%s reports cluster version %v, want %d", n.Name, got, want)
		}
	}
	return nil
}

// awaitReportedVersions also proves that the old nodes have a version to compare with that of their peers.
func (c *cluster) awaitReportedVersions() {
	for _, n := range c.nodes {
		testkit.SucceedsSoon(c.t, func() error {
			got, want := c.retry(n, "ClusterService/Status", object{})["version"], c.running[n].reportedVersion()
			return expect(got == want, "%s reports version %v, want %s", n.Name, got, want)
		})
	}
}

var checksMetric = regexp.MustCompile(`(?m)^granary_agreement_checks_total\S* (\d+)$`)

// awaitConsistencyChecks waits for a round of replica comparisons. Their findings are in the logs.
func (c *cluster) awaitConsistencyChecks() {
	checks := func() (total int) {
		for _, n := range c.nodes {
			metrics, err := readBody(httpClient.Get("http://" + n.API + "/metrics"))
			must(c.t, err)
			if m := checksMetric.FindSubmatch(metrics); m != nil {
				count, _ := strconv.Atoi(string(m[1]))
				total += count
			}
		}
		return total
	}
	before := checks()
	testkit.SucceedsSoon(c.t, func() error { return expect(checks() > before+shards, "replicas are not being compared") })
}

// expectRefused starts an outdated release, which must exit with an error that names the cause.
func (c *cluster) expectRefused(n *fleet.Node, old *release) {
	c.t.Helper()
	c.start(n, old)
	how := c.awaitExit(n)
	reason := regexp.MustCompile(`(?m)^error: .*`).FindString(n.LastWords())
	c.t.Logf("%s: %s: %s", n.Name, how, reason)
	if how == "exit status 0" || !regexp.MustCompile(`version|format|newer`).MatchString(reason) {
		c.t.Errorf("%s was not refused because of its version", n.Name)
	}
}

var inconsistency = regexp.MustCompile(`.*(replicas differ|quarantine|out of service|suspended).*`)

func (c *cluster) stopAndVerify() {
	ctx, cancel := context.WithTimeout(c.t.Context(), timeout)
	defer cancel()
	if killed := c.fleet.Stop(ctx); len(killed) > 0 {
		c.t.Errorf("%v did not stop", killed)
	}
	for _, n := range c.nodes {
		if line := inconsistency.FindString(c.log(n)); line != "" {
			c.t.Errorf("%s logged: %s", n.Name, line)
		}
		c.verify(n)
	}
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
