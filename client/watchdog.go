package client

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
)

const (
	// A watchdog leaves leaveBurst nodes in a row, and then one per leaveInterval. In an overloaded cluster every node
	// seems silent, and more hedges would add to the load.
	leaveBurst    = 3
	leaveInterval = 10 * time.Second
	// probeReuse is how long the answer to a probe also serves other calls.
	probeReuse = 50 * time.Millisecond
)

// watchdog tells a slow call from a silent node, such as a paused process, by sending a health check beside the call.
type watchdog struct {
	conn *grpc.ClientConn
	// generation changes when calls start to go elsewhere.
	generation *atomic.Int64
	// leave advances the generation. The channel is closed when the node answers again or its connection ends.
	// The result, if not nil, sends calls to that node again.
	leave func(generation int64, answered <-chan struct{}) (undo func())
	// answers counts the calls that the current node has answered.
	answers atomic.Int64

	mu         sync.Mutex
	left       departure
	probe      *probe
	refilledAt time.Time // when the whole burst is available again
}

// departure is the last move away from a silent node.
type departure struct {
	generation int64
	probedAt   time.Time // calls that started later may have gone to the next node
	undo       func()
}

// probe is a health check that all calls of one generation share.
type probe struct {
	generation int64
	answered   chan struct{}
}

// leaveIfSilent leaves the node unless it answers a probe or a call in time. It reports whether the generation has
// ended.
func (w *watchdog) leaveIfSilent(generation int64, timeout time.Duration) bool {
	// While gRPC connects, it passes over a silent address by itself.
	if w.generation.Load() != generation || w.conn.GetState() != connectivity.Ready {
		return w.generation.Load() != generation
	}
	answers, probedAt := w.answers.Load(), time.Now()
	answered := w.startProbe(generation)
	select {
	case <-answered:
		return false
	case <-time.After(timeout):
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.generation.Load() == generation && w.answers.Load() == answers && w.spend(time.Now()) {
		w.left = departure{generation, probedAt, w.leave(generation, answered)}
	}
	return w.generation.Load() != generation
}

// recordAnswer notes that the node of a generation has answered a call. If it was left, it was only slow, and gets the
// calls back: the next node may be unable to serve them.
func (w *watchdog) recordAnswer(generation int64, started time.Time) {
	if w.generation.Load() == generation {
		w.answers.Add(1)
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.left.undo != nil && w.left.generation == generation && started.Before(w.left.probedAt) {
		w.left.undo()
		w.left = departure{}
	}
}

func (w *watchdog) startProbe(generation int64) <-chan struct{} {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.probe == nil || w.probe.generation != generation {
		w.probe = &probe{generation, make(chan struct{})}
		go w.run(w.probe)
	}
	return w.probe.answered
}

// run needs no timeout, because the keepalive closes a connection that stays silent.
func (w *watchdog) run(p *probe) {
	_, _ = healthpb.NewHealthClient(w.conn).Check(context.Background(), &healthpb.HealthCheckRequest{})
	close(p.answered)
	time.Sleep(probeReuse)
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.probe == p {
		w.probe = nil
	}
}

// spend takes one move from the budget, if there is one. The caller holds mu.
func (w *watchdog) spend(now time.Time) bool {
	debt := max(w.refilledAt.Sub(now), 0) + leaveInterval
	if debt > leaveBurst*leaveInterval {
		return false
	}
	w.refilledAt = now.Add(debt)
	return true
}
