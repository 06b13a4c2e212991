//go:build compat

package compat

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/granary-dev/granary/cli/fleet"
	"github.com/granary-dev/granary/test/testkit"
)

const shards = 4

const configFile = `node: {name: %s}
data_dir: %q
listen: {api: %q, peer: %q, gossip: %q}
join: [%s]
bootstrap_expect: %d
shards: %d
insecure: %v
supervise: false
`

// cluster is a fleet whose nodes can run different releases.
type cluster struct {
	t        *testing.T
	fleet    *fleet.Fleet
	link     string // the fleet runs this symbolic link
	nodes    []*fleet.Node
	running  map[*fleet.Node]*release
	attempts atomic.Int64 // of callAny
}

// standalone is the size of a single node without gossip and meta group.
const standalone = 0

// startCluster starts a release, with extra lines in each node's configuration.
func startCluster(t *testing.T, r *release, size int, extra ...string) *cluster {
	must(t, buildBinaries())
	gossip := size != standalone
	size = max(size, 1)
	dir := t.TempDir()
	link := filepath.Join(dir, "granary")
	f, err := fleet.New(t.Context(), fleet.Options{Path: link, Dir: dir, Nodes: size})
	must(t, err)
	c := &cluster{t: t, fleet: f, link: link, nodes: f.Nodes(), running: map[*fleet.Node]*release{}}
	t.Cleanup(func() {
		f.Kill()
		for _, n := range f.Nodes() {
			if t.Failed() && n.PID() != 0 {
				t.Logf("log of %s:\n%s", n.Name, n.LastWords())
			}
		}
	})
	var seeds []string
	if size > 1 {
		for _, n := range c.nodes {
			seeds = append(seeds, fmt.Sprintf("%q", n.Gossip))
		}
	}
	for _, n := range f.Nodes() {
		config := fmt.Appendf(nil, configFile,
			n.Name, n.Data, n.API, n.Peer, n.Gossip, strings.Join(seeds, ", "), len(seeds), shards, gossip)
		must(t, os.WriteFile(n.Config, append(config, strings.Join(extra, "\n")...), 0o600))
	}
	for _, n := range c.nodes {
		c.start(n, r)
	}
	c.awaitHealthy()
	return c
}

func (c *cluster) start(n *fleet.Node, r *release) {
	c.running[n] = r
	must(c.t, os.RemoveAll(c.link))
	must(c.t, os.Symlink(r.binary(), c.link))
	must(c.t, c.fleet.Restart(n))
}

func (c *cluster) stop(n *fleet.Node) {
	c.t.Helper()
	if how, ended := n.Ended(); ended {
		c.t.Fatalf("%s exited by itself: %s", n.Name, how)
	}
	must(c.t, syscall.Kill(n.PID(), syscall.SIGTERM))
	testkit.Eventually(c.t, "the exit of "+n.Name, func() bool {
		_, ended := n.Ended()
		return ended
	})
	how, _ := n.Ended()
	must(c.t, expect(how == "exit status 0", "%s did not stop cleanly: %s", n.Name, how))
}

// replace restarts a node with another release, which must first accept and replay all that the node has stored.
func (c *cluster) replace(n *fleet.Node, r *release) {
	c.t.Helper()
	c.stop(n)
	run(c.t, "", r.binary(), "verify", "--data-dir", n.Data)
	c.start(n, r)
	c.awaitHealthy()
	c.awaitResponse(n, "ClusterService/Status", object{}, object{"version": "v" + r.version})
}

// tryCLI runs a command against a node, with the CLI of the release that the node does not run.
func (c *cluster) tryCLI(n *fleet.Node, args ...string) (string, error) {
	other := previous
	if c.running[n] == previous {
		other = current
	}
	return output("", other.binary(), append(args, "--target", n.API)...)
}

func (c *cluster) cli(n *fleet.Node, args ...string) string {
	c.t.Helper()
	out, err := c.tryCLI(n, args...)
	must(c.t, err)
	return out
}

// rows returns the result of a statement, with an object for each row.
func (c *cluster) rows(n *fleet.Node, statement string) (rows []any) {
	c.t.Helper()
	var out string
	testkit.SucceedsSoon(c.t, func() (err error) {
		out, err = c.tryCLI(n, "sql", "-o=json", statement)
		return err
	})
	for line := range strings.Lines(out) {
		row := object{}
		must(c.t, json.Unmarshal([]byte(line), &row))
		rows = append(rows, row)
	}
	must(c.t, expect(len(rows) > 0, "%s: no rows", statement))
	return rows
}

// awaitSealing waits until the load has made a shard seal more history.
func (c *cluster) awaitSealing(n *fleet.Node) {
	c.t.Helper()
	before := c.floors(n)
	testkit.Eventually(c.t, "a new segment", func() bool { return !slices.Equal(c.floors(n), before) })
}

// floors returns the log floor of each shard, or nil for one that has sealed nothing.
func (c *cluster) floors(n *fleet.Node) (floors []any) {
	for _, shard := range c.retry(n, "StorageService/GetStorage", object{})["shards"].([]any) {
		floors = append(floors, shard.(object)["floor"])
	}
	return floors
}

// compact seals the history of every shard.
func (c *cluster) compact(n *fleet.Node) {
	c.t.Helper()
	c.cli(n, "storage", "compact", "--wait")
	floors := c.floors(n)
	must(c.t, expect(!slices.Contains(floors, nil), "a shard has sealed nothing: %v", floors))
}

func (c *cluster) awaitHealthy() {
	c.t.Helper()
	for _, n := range c.nodes {
		testkit.SucceedsSoon(c.t, func() error {
			s, err := call(n, "ClusterService/Status", object{})
			return expect(s["health"] == "CLUSTER_HEALTH_HEALTHY" && s["nodesUp"] == float64(len(c.nodes)) &&
				(len(c.nodes) == 1 || s["failuresSurvived"] == 1.0), "%s is not healthy: %v, %v", n.Name, s, err)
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

var inconsistency = regexp.MustCompile(`.*(replicas differ|quarantine|out of service|suspended).*`)

func (c *cluster) stopAndVerify() {
	ctx, cancel := context.WithTimeout(c.t.Context(), testkit.Timeout)
	defer cancel()
	if killed := c.fleet.Stop(ctx); len(killed) > 0 {
		c.t.Errorf("%v did not stop", killed)
	}
	for _, n := range c.nodes {
		logged, err := os.ReadFile(n.Log)
		must(c.t, err)
		if line := inconsistency.FindString(string(logged)); line != "" {
			c.t.Errorf("%s logged: %s", n.Name, line)
		}
		run(c.t, "", c.running[n].binary(), "verify", "--data-dir", n.Data)
	}
}
