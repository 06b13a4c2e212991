package frozen

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/granary-dev/granary/cli/commands"
	"github.com/granary-dev/granary/cluster/network/nodetls"
	"github.com/granary-dev/granary/internal/certs"
	"github.com/granary-dev/granary/internal/version"
	"github.com/granary-dev/granary/node"
	"github.com/granary-dev/granary/persistence/archive"
	"github.com/granary-dev/granary/persistence/archive/location"
	"github.com/granary-dev/granary/persistence/verify"
	"github.com/granary-dev/granary/test/testkit"
)

// nodes runs the working tree on the directories of a fixture, in the test's process.
type nodes struct {
	client
	shape
	dir       string
	archive   archive.Store  // nil unless it is shared
	tls       *nodetls.Store // nil without certificates
	carrier   *carrier
	processes []*node.Process
	log       logBuffer
}

const certificateValidity = 365 * 24 * time.Hour

func newNodes(t *testing.T, release string, s shape, dir string) *nodes {
	n := &nodes{shape: s, dir: dir, carrier: newCarrier()}
	var err error
	if s.sharesArchive(release) {
		n.archive, err = location.OpenForNode(filepath.Join(dir, "archive"))
		must(t, err)
	}
	if s.hasCertificates(release) {
		must(t, certs.Init(filepath.Join(dir, "certs"), nil, certificateValidity))
		n.tls, err = nodetls.Open(filepath.Join(dir, "certs"), nodetls.Allow, slog.New(slog.DiscardHandler))
		must(t, err)
	}
	transport := &http.Transport{
		DialContext:       func(ctx context.Context, _, address string) (net.Conn, error) { return dial(ctx, address) },
		DisableKeepAlives: true, // bufconn may apply a request's deadline to the next one
	}
	n.client = client{t: t, http: &http.Client{Transport: transport}, cli: n.cli,
		paths: map[string]string{"files": "testdata/files", "backup": "file://" + filepath.Join(dir, "backup")}}
	t.Cleanup(func() {
		n.stop()
		time.Sleep(time.Minute) // memberlist does not wait for its last probe
		if t.Failed() && testing.Verbose() {
			t.Logf("log of the nodes:\n%s", &n.log)
		}
	})
	return n
}

func (n *nodes) start() {
	n.t.Helper()
	var seeds []string
	for range n.nodes {
		seeds = append(seeds, newAddress())
	}
	ctx, cancel := context.WithTimeout(n.t.Context(), testkit.Timeout)
	defer cancel()
	var started sync.WaitGroup
	n.processes = make([]*node.Process, len(n.nodes))
	for i, name := range n.nodes {
		o := node.ProcessOptions{Listener: listen(newAddress()), Cluster: node.ClusterOptions{NodeName: name, TLS: n.tls},
			Connectors: n.carrier}
		o.Options = node.Options{DataDir: filepath.Join(n.dir, name), Catalog: kinds, Version: "v" + version.Number(),
			MinLookupTimeout: time.Minute, Logger: slog.New(slog.NewTextHandler(&n.log, nil)).With("node", name)}
		o.Archive.Shared = n.archive
		if n.cluster() {
			o.Cluster = node.ClusterOptions{Name: "granary", NodeName: name, ListenPeer: newAddress(),
				ListenGossip: seeds[i], Seeds: seeds, Expect: len(seeds), Insecure: true}
		}
		started.Go(func() {
			var err error
			n.processes[i], err = node.Serve(ctx, o)
			if err != nil {
				n.t.Errorf("starting %s: %v", name, err)
			}
		})
	}
	started.Wait()
	if n.t.Failed() {
		n.t.FailNow()
	}
	n.address = n.processes[0].Addr()
	n.awaitHealthy(len(n.nodes))
}

func (n *nodes) stop() {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(n.t.Context()), testkit.Timeout)
	defer cancel()
	var stopped sync.WaitGroup
	for _, p := range n.processes {
		if p == nil {
			continue
		}
		stopped.Go(func() {
			err := p.Shutdown(ctx)
			if err != nil {
				n.t.Errorf("stopping a node: %v", err)
			}
		})
	}
	stopped.Wait()
	n.processes = nil
}

func (n *nodes) cli(args []string) ([]byte, error) {
	var out, stderr logBuffer
	variables := map[string]string{"GRANARY_TARGET": n.address}
	ctx, cancel := context.WithTimeout(n.t.Context(), testkit.Timeout)
	defer cancel()
	code := commands.Run(ctx, commands.Environment{Args: args, In: strings.NewReader(""), Out: &out,
		Err: &stderr, Getenv: func(name string) string { return variables[name] }, Exit: os.Exit, Catalog: kinds})
	if code != commands.ExitDone {
		return nil, fmt.Errorf("exit code %d: %s%s", code, &out, &stderr)
	}
	return []byte(out.String()), nil
}

// verify replays every turn in the stopped nodes' directories, except those that the scenario's erasure has redacted.
func (n *nodes) verify() {
	n.t.Helper()
	for _, name := range n.nodes {
		report, err := verify.Run(n.t.Context(),
			verify.Options{Dir: filepath.Join(n.dir, name), Archive: n.archive, Catalog: kinds})
		must(n.t, err)
		delete(report.Unrun, "an erasure has redacted the grain")
		if report.Total > 0 || report.Turns == 0 || len(report.Unrun) > 0 {
			n.t.Fatalf("verify of %s: %d turns, not replayed: %v, findings: %v", name, report.Turns, report.Unrun,
				report.Findings[:min(3, len(report.Findings))])
		}
	}
}

// logBuffer is safe for concurrent use.
type logBuffer struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (b *logBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *logBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}
