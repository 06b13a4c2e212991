package outbox

import (
	"context"
	"sync"

	"github.com/granary-dev/granary/grains/app/kinds/actorkind"
	"github.com/granary-dev/granary/internal/entry"
)

const (
	// MaxConcurrent bounds the first attempts in one lane of an app on one node, and separately the repeated ones.
	// Requests that keep failing therefore delay no new one.
	MaxConcurrent = 128
	// maxQueued bounds the outboxes that wait for one of those places. Their reminders bring the others back.
	maxQueued = 1 << 16
)

// Dispatcher starts the attempts of the outboxes whose shards one node leads.
type Dispatcher struct {
	// Attempt is [Service.Attempt].
	Attempt func(ctx context.Context, key string) (more bool, err error)

	mu sync.Mutex
	// ctx is nil unless Run is running.
	ctx     context.Context
	workers sync.WaitGroup
	pools   map[poolID]*pool
	// active has the outboxes that are queued or running. The value says that one has got another request since.
	active map[string]bool
}

type poolID struct {
	app, lane string
	repeats   bool
}

type pool struct {
	queue   []string
	workers int
}

// Run returns once ctx and all attempts have ended.
func (d *Dispatcher) Run(ctx context.Context) {
	d.mu.Lock()
	d.ctx, d.pools, d.active = ctx, map[poolID]*pool{}, map[string]bool{}
	d.mu.Unlock()
	<-ctx.Done()
	d.mu.Lock()
	d.ctx = nil
	d.mu.Unlock()
	d.workers.Wait()
}

// Observe takes each record that the node has committed as a leader. It does not block.
func (d *Dispatcher) Observe(r *entry.Record) {
	if !AsksForAttempt(r) {
		return
	}
	key, repeats := string(r.Key), r.Type == entry.Timer
	d.mu.Lock()
	defer d.mu.Unlock()
	if grown, active := d.active[key]; active {
		d.active[key] = grown || !repeats
		return
	}
	if d.ctx == nil {
		return
	}
	app, lane, _ := actorkind.SplitKey(key)
	d.enqueue(poolID{app, lane, repeats}, key)
}

func (d *Dispatcher) enqueue(id poolID, key string) {
	p := d.pools[id]
	if p == nil {
		p = &pool{}
		d.pools[id] = p
	}
	if len(p.queue) == maxQueued {
		return
	}
	p.queue, d.active[key] = append(p.queue, key), false
	if p.workers < MaxConcurrent {
		p.workers++
		ctx := d.ctx
		d.workers.Go(func() { d.work(ctx, id, p) })
	}
}

// work ignores errors, because the reminder of the outbox repeats the attempt.
func (d *Dispatcher) work(ctx context.Context, id poolID, p *pool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for len(p.queue) > 0 && ctx.Err() == nil {
		key := p.queue[0]
		p.queue, d.active[key] = p.queue[1:], false
		d.mu.Unlock()
		more, _ := d.Attempt(ctx, key)
		d.mu.Lock()
		if more || d.active[key] {
			p.queue = append(p.queue, key) // after the others, so that a busy actor starves none
		} else {
			delete(d.active, key)
		}
	}
	p.workers--
	if p.workers == 0 {
		delete(d.pools, id)
	}
}
