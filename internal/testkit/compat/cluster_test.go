//go:build compat

package compat

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/granary-dev/granary/cmd/granary/fleet"
	"github.com/granary-dev/granary/internal/testkit"
)

const (
	timeout = time.Minute
	shards  = 4
)

// configFile has only keys that the oldest release knows.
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
	t       *testing.T
	fleet   *fleet.Fleet
	link    string // the fleet runs this symbolic link
	archive string // URL of the shared archive, if any
	nodes   []*fleet.Node
	spare   *fleet.Node // configured to join, but not started
	running map[*fleet.Node]*release
}

// standalone is the size of a single node without gossip and meta group.
const standalone = 0

// startCluster starts a release, with extra lines in each node's configuration.
func startCluster(t *testing.T, r *release, size int, extra ...string) *cluster {
	gossip := size != standalone
	size = max(size, 1)
	dir := t.TempDir()
	link := filepath.Join(dir, "granary")
	environ := []string{"GRANARY_NODES_PER_HOST=8"} // two tests run at a time; older releases ignore the variable
	f, err := fleet.New(t.Context(), fleet.Options{Path: link, Environ: environ, Dir: dir, Nodes: size + 1})
	must(t, err)
	c := &cluster{t: t, fleet: f, link: link, nodes: f.Nodes()[:size], spare: f.Nodes()[size],
		running: map[*fleet.Node]*release{}}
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
	must(c.t, os.Symlink(r.binary, c.link))
	must(c.t, c.fleet.Restart(n))
}

func (c *cluster) stop(n *fleet.Node, signal syscall.Signal) {
	c.t.Helper()
	if how, ended := n.Ended(); ended {
		c.t.Fatalf("%s exited by itself: %s", n.Name, how)
	}
	must(c.t, syscall.Kill(n.PID(), signal))
	if how := c.awaitExit(n); signal == syscall.SIGTERM && how != "exit status 0" {
		c.t.Fatalf("%s did not stop cleanly: %s", n.Name, how)
	}
}

func (c *cluster) awaitExit(n *fleet.Node) (how string) {
	c.t.Helper()
	testkit.SucceedsSoon(c.t, func() error {
		var ended bool
		how, ended = n.Ended()
		return expect(ended, "%s is still running", n.Name)
	})
	return how
}

// replace restarts a node with another release, as an operator would.
func (c *cluster) replace(n *fleet.Node, r *release) {
	c.t.Helper()
	c.stop(n, syscall.SIGTERM)
	c.start(n, r)
	c.awaitHealthy()
}

// restore replaces a stopped standalone node with one that the working tree restores from a backup.
func (c *cluster) restore(backups string) *fleet.Node {
	c.t.Helper()
	n := c.spare
	c.nodes = []*fleet.Node{n}
	run(c.t, "", current.binary, "backup", "verify", backups)
	run(c.t, "", current.binary, "restore", backups, "--data-dir", n.Data, "--archive", c.archive)
	c.start(n, current)
	c.awaitHealthy()
	return n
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

func (c *cluster) verify(n *fleet.Node) {
	c.t.Helper()
	run(c.t, "", current.binary, "verify", "--data-dir", n.Data, "--archive", c.archive)
}

func (c *cluster) log(n *fleet.Node) string {
	text, err := os.ReadFile(n.Log)
	must(c.t, err)
	return string(text)
}

func expect(ok bool, format string, args ...any) error {
	if ok {
		return nil
	}
	return fmt.Errorf(format, args...)
}

// object is a JSON object. The tests use JSON so that they do not follow changes of the generated types.
type object = map[string]any

var httpClient = &http.Client{Timeout: 5 * time.Second}

func readBody(r *http.Response, err error) ([]byte, error) {
	if err != nil {
		return nil, err
	}
	defer r.Body.Close()
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return nil, err
	}
	return body, expect(r.StatusCode == http.StatusOK, "%s: %s: %s", r.Request.URL, r.Status, body)
}

// call calls a method of granary.v1, or one whose name includes its package.
func call(n *fleet.Node, method string, request object) (response object, err error) {
	body, err := json.Marshal(request)
	if err != nil {
		return nil, err
	}
	if !strings.HasPrefix(method, "granary.") {
		method = "granary.v1." + method
	}
	return readObject(httpClient.Post("http://"+n.API+"/"+method, "application/json", bytes.NewReader(body)))
}

func readObject(r *http.Response, err error) (response object, _ error) {
	body, err := readBody(r, err)
	if err == nil {
		err = json.Unmarshal(body, &response)
	}
	return response, err
}

// retry repeats an idempotent call until it succeeds.
func (c *cluster) retry(n *fleet.Node, method string, request object) (response object) {
	c.t.Helper()
	testkit.SucceedsSoon(c.t, func() (err error) {
		response, err = call(n, method, request)
		return err
	})
	return response
}

// awaitResponse repeats a call until its response includes want. A nil member must be absent.
func (c *cluster) awaitResponse(n *fleet.Node, method string, request, want object) {
	c.t.Helper()
	testkit.SucceedsSoon(c.t, func() error {
		return includesEach(fmt.Sprint(method, request), c.retry(n, method, request), want)
	})
}

func event(grain, typ string, id any, payload object) object {
	return object{"grain": grain, "type": typ, "id": fmt.Sprint(typ, id), "json": payload}
}

// publish repeats events until all are acknowledged.
func (c *cluster) publish(n *fleet.Node, events ...object) {
	c.t.Helper()
	testkit.SucceedsSoon(c.t, func() error {
		for _, result := range c.retry(n, "EventService/Publish", object{"events": events})["results"].([]any) {
			if status, _ := result.(object)["status"].(object); status["code"] != nil {
				return fmt.Errorf("event refused: %v", status)
			}
		}
		return nil
	})
}
