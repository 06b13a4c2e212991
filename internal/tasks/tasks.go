// Package tasks tracks a node's goroutines, so that the store closes only after its last user.
package tasks

import (
	"context"
	"sync"
	"time"

	"github.com/granary-dev/granary/internal/retry"
)

// Group is a set of tasks that stop together.
type Group struct {
	ctx     context.Context
	cancel  context.CancelFunc
	failed  chan error
	mu      sync.RWMutex // orders Enter and Stop
	running sync.WaitGroup
}

// NewGroup returns an empty group.
func NewGroup() *Group {
	ctx, cancel := context.WithCancel(context.Background())
	return &Group{ctx: ctx, cancel: cancel, failed: make(chan error, 1)}
}

// Done is closed when the tasks must return.
func (g *Group) Done() <-chan struct{} { return g.ctx.Done() }

// Stopped reports whether Done is closed.
func (g *Group) Stopped() bool { return g.ctx.Err() != nil }

// Go starts a task. Only the group's owner and its tasks may call it; others call Enter first.
func (g *Group) Go(task func(context.Context)) { g.running.Go(func() { task(g.ctx) }) }

// Every starts a periodic task.
func (g *Group) Every(period time.Duration, task func()) {
	g.Go(func(ctx context.Context) {
		for retry.Sleep(ctx, period) {
			task()
		}
	})
}

// Enter makes the caller a task until Leave. It returns false if the group has stopped.
func (g *Group) Enter() bool {
	g.mu.RLock()
	defer g.mu.RUnlock()
	if g.Stopped() {
		return false
	}
	g.running.Add(1)
	return true
}

// Leave ends a successful Enter.
func (g *Group) Leave() { g.running.Done() }

// Fail asks the owner to stop. It ignores nil, and errors during shutdown.
func (g *Group) Fail(err error) {
	if err != nil && !g.Stopped() {
		select {
		case g.failed <- err:
		default:
		}
	}
}

// Failed receives the first error passed to Fail.
func (g *Group) Failed() <-chan error { return g.failed }

// Stop cancels the tasks and waits for them.
func (g *Group) Stop() {
	g.mu.Lock()
	g.cancel()
	g.mu.Unlock()
	g.running.Wait()
}

// Poll waits for a condition. It returns false if ctx ends first.
func Poll(ctx context.Context, interval time.Duration, condition func() bool) bool {
	for !condition() {
		if !retry.Sleep(ctx, interval) {
			return false
		}
	}
	return true
}

// Signal wakes one task. Notifications coalesce.
type Signal chan struct{}

// NewSignal returns an unset signal.
func NewSignal() Signal { return make(Signal, 1) }

// Notify never blocks.
func (s Signal) Notify() {
	select {
	case s <- struct{}{}:
	default:
	}
}

// Wait returns false once the group has stopped.
func (s Signal) Wait(g *Group) bool {
	select {
	case <-s:
	case <-g.Done():
	}
	return !g.Stopped()
}
