//go:build compat

package compat

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/granary-dev/granary/internal/retry"
	"github.com/granary-dev/granary/loadtest/crowd"
	"github.com/granary-dev/granary/test/testkit"
)

// startProbes runs the fault tests' workload until finish is called, which checks its history against the grains.
func (c *cluster) startProbes() (finish func()) {
	t := c.t
	conns, err := crowd.DialEach([]string{c.nodes[0].API, c.nodes[1].API, c.nodes[2].API}, 3)
	must(t, err)
	options := crowd.Options{Seed: 1, Pause: 100 * time.Millisecond} // the cluster and all clients must fit on two cores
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

// client repeats a round of calls in the background. It completes every round, so each call is acknowledged.
type client struct {
	t        *testing.T
	rounds   atomic.Int64
	stopping atomic.Bool
	done     chan struct{}
}

func (l *client) start(t *testing.T, round func(i int)) {
	l.t, l.done = t, make(chan struct{})
	t.Cleanup(func() { <-l.done })
	go func() {
		defer close(l.done)
		for !l.stopping.Load() && t.Context().Err() == nil {
			round(int(l.rounds.Load()))
			l.rounds.Add(1)
		}
	}()
}

// awaitRound waits for a round that starts after this call.
func (l *client) awaitRound() {
	l.t.Helper()
	before := l.rounds.Load()
	testkit.Eventually(l.t, "a round of the client", func() bool { return l.rounds.Load() > before+1 })
}

// stop returns the number of rounds.
func (l *client) stop() int {
	l.t.Helper()
	l.stopping.Store(true)
	select {
	case <-l.done:
	case <-time.After(testkit.Timeout):
		l.t.Fatal("the client's last round does not end")
	}
	return int(l.rounds.Load())
}

// callAny retries an idempotent call through the nodes in turn. It returns nil once the test has ended.
func (c *cluster) callAny(method string, request object) object {
	for retry.Sleep(c.t.Context(), 250*time.Millisecond) {
		response, err := call(c.nodes[int(c.attempts.Add(1))%len(c.nodes)], method, request)
		if err == nil {
			return response
		}
	}
	return nil
}
