package statefulset

import (
	"context"
	"encoding/pem"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/granary-dev/granary/cluster/network/membership"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/telemetry/overview"
	"github.com/granary-dev/granary/test/testkit"
)

func TestMain(m *testing.M) {
	stopInterval, watchInterval = time.Millisecond, time.Millisecond
	readTimeout, returnTimeout = 50*time.Millisecond, 50*time.Millisecond
	os.Exit(m.Run())
}

// world is an API server and a cluster of the pods my-db-0 to my-db-4, of which the first three have a shard.
type world struct {
	*Follower
	t *testing.T

	mu                  sync.Mutex
	size, status, reads int
	first               int // ordinal
	nodes               []overview.Node
	terminating         [5]bool
	self                int
	refusal             error
	left                bool
}

func newWorld(t *testing.T, self, size int) *world {
	w := &world{t: t, self: self, size: size, status: http.StatusOK}
	for i := range 5 {
		w.nodes = append(w.nodes, overview.Node{ID: uint64(i + 1), Name: fmt.Sprint("my-db-", i), Status: overview.Up})
	}
	server := httptest.NewTLSServer(w)
	t.Cleanup(server.Close)
	dir := t.TempDir()
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	for name, text := range map[string]string{"token": "secret\n", "namespace": "prod", "ca.crt": string(ca)} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	host, port, _ := net.SplitHostPort(server.Listener.Addr().String())
	env := map[string]string{"KUBERNETES_SERVICE_HOST": host, "KUBERNETES_SERVICE_PORT": port}
	set, err := NewClient(dir, w.nodes[self].Name, func(name string) string { return env[name] })
	if err != nil {
		t.Fatal(err)
	}
	w.Follower = &Follower{Set: set, Cluster: w, Logger: slog.New(slog.DiscardHandler),
		Peers: w, Announce: func() { w.change(func() { w.terminating[self] = true }) },
		Left: func() bool { return w.is(func() bool { return w.left }) }}
	return w
}

func (w *world) ServeHTTP(out http.ResponseWriter, r *http.Request) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if r.URL.Path != "/apis/apps/v1/namespaces/prod/statefulsets/my-db" ||
		r.Header.Get("Authorization") != "Bearer secret" {
		w.t.Errorf("unexpected request: %v", r)
	}
	w.reads++
	out.WriteHeader(w.status)
	fmt.Fprintf(out, `{"kind":"StatefulSet","spec":{"replicas":%d,"ordinals":{"start":%d}}}`, w.size, w.first)
}

func (w *world) Linked(uint64) bool { return true }

func (w *world) Seen() (members []membership.Member) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for i, n := range w.nodes {
		m := membership.Member{Node: n.ID, Self: i == w.self, Status: membership.Alive, Terminating: w.terminating[i]}
		if n.Status == overview.Down {
			m.Status = membership.Dead
		}
		members = append(members, m)
	}
	return members
}

func (w *world) View() *overview.View {
	w.mu.Lock()
	defer w.mu.Unlock()
	var shard overview.Shard
	for _, n := range w.nodes[:3] {
		shard.Replicas = append(shard.Replicas, overview.Replica{Node: n.ID, ID: n.ID, Role: overview.Voter})
	}
	return &overview.View{Self: w.nodes[w.self].ID, ReplicationFactor: 3, Nodes: slices.Clone(w.nodes),
		Shards: []overview.Shard{shard}}
}

func (w *world) Drain(_ context.Context, name string, force, cancel bool) (overview.Drain, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	n := &w.nodes[slices.IndexFunc(w.nodes, func(n overview.Node) bool { return n.Name == name })]
	switch {
	case force:
		w.t.Error("a drain was forced")
	case w.refusal != nil:
	case cancel:
		n.Drain = overview.Stays
	default:
		n.Drain = overview.Draining
	}
	return overview.Drain{}, w.refusal
}

func (w *world) change(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
}

func (w *world) is(condition func() bool) (holds bool) {
	w.change(func() { holds = condition() })
	return holds
}

// start runs f in the background, and returns a channel that is closed when it has returned.
func (w *world) start(f func(context.Context)) <-chan struct{} {
	done := make(chan struct{})
	go func() {
		defer close(done)
		f(w.t.Context())
	}()
	w.t.Cleanup(func() { <-done })
	return done
}

// continues fails unless the background function reads the size three more times.
func (w *world) continues() {
	w.t.Helper()
	var goal int
	w.change(func() { goal = w.reads + 3 })
	testkit.Eventually(w.t, "further reads", func() bool { return w.is(func() bool { return w.reads >= goal }) })
}

func (w *world) returns(done <-chan struct{}) {
	w.t.Helper()
	select {
	case <-done:
	case <-time.After(testkit.Timeout):
		w.t.Fatal("the node still may not stop")
	}
}

func (w *world) wantDraining(want ...int) {
	w.t.Helper()
	var got []int
	for i, n := range w.View().Nodes {
		if n.Drain == overview.Draining {
			got = append(got, i)
		}
	}
	if !slices.Equal(got, want) {
		w.t.Fatalf("the pods %v are draining, want %v", got, want)
	}
}

func TestStopWithoutDrain(t *testing.T) {
	for name, c := range map[string]struct{ size, status int }{
		"restart":                      {5, http.StatusOK},
		"below the replication factor": {2, http.StatusOK},
		"zero":                         {0, http.StatusOK},
		"deleted":                      {3, http.StatusNotFound},
		"forbidden":                    {3, http.StatusForbidden},
		"outage":                       {3, http.StatusServiceUnavailable},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 4, c.size)
			w.status = c.status
			w.returns(w.start(w.PrepareStop))
			w.wantDraining()
		})
	}
}

func TestRemovedPodDrains(t *testing.T) {
	w := newWorld(t, 3, 3)
	w.refusal = &answer.Refusal{Reason: answer.NodeNeeded}
	done := w.start(w.PrepareStop)
	w.continues()
	w.change(func() { w.refusal = nil })
	w.continues()
	w.wantDraining(3)

	w.change(func() { w.status = http.StatusServiceUnavailable })
	time.Sleep(readTimeout)
	w.continues()
	w.change(func() { w.left = true })
	w.returns(done)
}

func TestScaleOutOvertakesDrain(t *testing.T) {
	w := newWorld(t, 3, 3)
	done := w.start(w.PrepareStop)
	w.continues()
	w.wantDraining(3)
	w.change(func() { w.size = 4 })
	w.returns(done)
	w.wantDraining()
}

func TestRestartWaitsForQuorum(t *testing.T) {
	all := [5]bool{true, true, true, true, true}
	for name, release := range map[string]func(*world){
		"the dead pod returns":     func(w *world) { w.nodes[0].Status = overview.Up },
		"the quorum is lost":       func(w *world) { w.nodes[1].Status = overview.Down },
		"scaled to zero":           func(w *world) { w.size = 0 },
		"uninstalled":              func(w *world) { w.status, w.terminating = http.StatusForbidden, all },
		"the namespace is deleted": func(w *world) { w.terminating = all },
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 2, 5)
			w.nodes[0].Status = overview.Down
			done := w.start(w.PrepareStop)
			w.continues()
			w.change(func() { release(w) })
			w.returns(done)
			w.wantDraining()
		})
	}
}

func TestNeededPodWaitsDespiteAPIErrors(t *testing.T) {
	for _, status := range []int{
		http.StatusUnauthorized, http.StatusForbidden, http.StatusNotFound, http.StatusServiceUnavailable,
	} {
		for _, first := range []int{http.StatusOK, status} {
			t.Run(fmt.Sprint(first, " then ", status), func(t *testing.T) {
				w := newWorld(t, 2, 5)
				w.status, w.nodes[0].Status = first, overview.Down
				w.terminating[3], w.terminating[4] = true, true // only my-db-1 keeps running
				done := w.start(w.PrepareStop)
				w.continues()
				w.change(func() { w.status = status })
				time.Sleep(max(readTimeout, returnTimeout))
				w.continues()
				w.change(func() { w.nodes[0].Status = overview.Up })
				w.returns(done)
			})
		}
	}
}

func TestTerminatingPodsStopInOrder(t *testing.T) {
	w := newWorld(t, 1, 5)
	w.terminating[0], w.terminating[2] = true, true
	done := w.start(w.PrepareStop)
	w.continues()
	if !w.is(func() bool { return w.terminating[1] }) {
		t.Error("the node has not announced that it is terminating")
	}
	w.change(func() { w.terminating[0] = false }) // it has restarted
	w.returns(done)
}

func TestOrdinalsStartAboveZero(t *testing.T) {
	w := newWorld(t, 4, 3)
	w.first = 2
	w.returns(w.start(w.PrepareStop))
	w.wantDraining()

	w = newWorld(t, 1, 3)
	w.first = 2
	w.start(w.PrepareStop)
	w.continues()
	w.wantDraining(1)

	w = newWorld(t, 2, 3)
	w.first = 2
	w.nodes[0].Status, w.nodes[4].Status = overview.Down, overview.Down
	w.start(w.Run)
	w.continues()
	w.wantDraining(0)
}

func TestRunDrainsRemovedPodsThatAreDown(t *testing.T) {
	w := newWorld(t, 0, 2)
	w.nodes[0].Drain = overview.Draining // from before this start
	w.nodes[2].Status, w.nodes[3].Status, w.nodes[4].Status = overview.Down, overview.Down, overview.Down
	w.nodes[4].Name = "other-4"
	w.start(w.Run)
	w.continues()
	w.wantDraining()
	w.change(func() { w.size = 3 })
	w.continues()
	w.wantDraining(3)
}

func TestNewClientNamesTheCause(t *testing.T) {
	for _, c := range []struct{ pod, env, want string }{
		{"", "1", "node.name"}, {"db", "1", "node.name"}, {"-1", "1", "node.name"}, {"db-x", "1", "node.name"},
		{"db-1", "", "KUBERNETES_SERVICE_HOST"}, {"db-1", "1", "namespace"},
	} {
		_, err := NewClient(t.TempDir(), c.pod, func(string) string { return c.env })
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
