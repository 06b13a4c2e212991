// Package pace lets background work pay for its CPU time while callers wait. The budget travels in the context, so the
// same code runs unthrottled in the CLI and the simulator. See docs/adr/0025-admission-control.md.
package pace

import (
	"context"
	"sync"
	"time"
)

// Slice is how long work runs between two payments.
const Slice = 2 * time.Millisecond

// Budget is a node's budget for background work.
type Budget interface {
	// Contended reports whether the cluster is serving calls.
	Contended() bool
	// CPUTime returns what the process has used, or 0 if that is unknown.
	CPUTime() time.Duration
	// Spend charges CPU time, and blocks until the work may continue or ctx ends.
	Spend(ctx context.Context, cpu time.Duration)
}

type key struct{}

type pacer struct {
	budget  Budget
	created time.Time

	mu sync.Mutex
	// since and cpu are the clocks at the start of the slice. since is zero without contention.
	since time.Time
	cpu   time.Duration
}

// With returns the context for one sequential piece of work. A nil budget leaves it unthrottled.
func With(ctx context.Context, b Budget) context.Context {
	if b == nil {
		return ctx
	}
	p := &pacer{budget: b, created: time.Now()}
	p.startSlice()
	return context.WithValue(ctx, key{}, p)
}

// Contended reports whether the work should proceed in small units.
func Contended(ctx context.Context) bool {
	p, ok := ctx.Value(key{}).(*pacer)
	return ok && p.budget.Contended()
}

// Yield pays for the slice if it has ended. It is cheap enough to call for each row.
func Yield(ctx context.Context) {
	p, ok := ctx.Value(key{}).(*pacer)
	if !ok {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.since.IsZero() {
		elapsed := time.Since(p.since)
		if elapsed < Slice {
			return
		}
		p.pay(ctx, elapsed)
	}
	p.startSlice()
}

// Spend pays in advance for work that other goroutines or nodes will do.
func Spend(ctx context.Context, estimate time.Duration) {
	if p, ok := ctx.Value(key{}).(*pacer); ok {
		p.budget.Spend(ctx, estimate)
	}
}

// Resume starts a new slice without paying. It follows a sleep, or a wait for work that pays for itself.
func Resume(ctx context.Context) {
	if p, ok := ctx.Value(key{}).(*pacer); ok {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.startSlice()
	}
}

// Overdue reports whether the work has stopped pausing. What other nodes do for it should not pause either.
func Overdue(ctx context.Context) bool {
	p, ok := ctx.Value(key{}).(*pacer)
	if !ok {
		return false
	}
	end, limited := p.pausesUntil(ctx)
	return limited && !time.Now().Before(end)
}

// pausesUntil leaves work the second half of its time limit at full speed.
func (p *pacer) pausesUntil(ctx context.Context) (end time.Time, limited bool) {
	deadline, limited := ctx.Deadline()
	return p.created.Add(deadline.Sub(p.created) / 2), limited
}

func (p *pacer) startSlice() {
	p.since = time.Time{}
	if p.budget.Contended() {
		p.since, p.cpu = time.Now(), p.budget.CPUTime()
	}
}

func (p *pacer) pay(ctx context.Context, used time.Duration) {
	// Go has no CPU clock per goroutine. That of the process at least excludes I/O and other processes.
	if p.cpu != 0 {
		used = min(used, p.budget.CPUTime()-p.cpu)
	}
	if end, ok := p.pausesUntil(ctx); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, end)
		defer cancel()
	}
	p.budget.Spend(ctx, used)
}
