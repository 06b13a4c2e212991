package replica

import (
	"context"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/actors/heat"
	"github.com/granary-dev/granary/cluster/replication/multiraft"
	"github.com/granary-dev/granary/cluster/routing"
)

// Limits of a replica's queue: client events, their bytes, and unanswered requests.
const (
	MaxQueued      = 8192
	MaxQueuedBytes = 8 << 20
	maxRequests    = 16 << 10
)

// maxWaitingEntries bounds the bytes of committed entries that wait for a follower's tick. It is below the backlog at
// which their delivery may pause.
const maxWaitingEntries = 32 << 10

type inbox struct {
	inputs                  []any
	events, bytes, requests int
	shedder                 shedder
	overloaded, closed      bool
	// woken is set once the driver knows of the inputs. acksWait says that a tick will come before any ack is needed.
	woken, acksWait bool
	// entryRoom is how many more bytes of committed entries may wait for a tick.
	entryRoom int64
	room      chan struct{} // closed when blocked publishers should retry
}

// wakeUp only causes a Run.
type wakeUp struct{}

// call runs a function on the driver, between two inputs.
type call struct {
	run  func(now int64) bool
	done chan bool
}

// Post queues an input without a limit: sends are bounded by their outbox, and entries by the backlog. An error as
// input quarantines the replica.
func (r *Replica) Post(in any) {
	r.mu.Lock()
	r.pushAndUnlock(in)
}

func (r *Replica) pushAndUnlock(in any) {
	if !r.inbox.closed {
		r.inbox.inputs = append(r.inbox.inputs, in)
	}
	first := !r.inbox.woken && !r.inbox.delay(in)
	r.inbox.woken = r.inbox.woken || first
	if !r.inbox.woken {
		r.awake.Store(true)
	}
	r.mu.Unlock()
	if first {
		r.wake()
	}
}

// delay reports whether an input waits for the next input or tick, instead of causing a Run of its own. Whatever
// depends on it is queued after it.
func (q *inbox) delay(input any) bool {
	switch in := input.(type) {
	case *actors.Ack:
		return q.acksWait && !in.Refused
	case *actors.Committed:
		q.entryRoom -= multiraft.Size(in)
		return q.entryRoom > 0 && len(in.Confs) == 0
	}
	return false
}

func (r *Replica) take(now int64) (inputs []any, paused bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	q := &r.inbox
	inputs = q.inputs
	q.inputs, q.events, q.bytes, r.spare = r.spare, 0, 0, nil
	q.woken, q.acksWait, q.entryRoom = false, false, 0
	q.shedder.run(now)
	return inputs, r.status.Paused
}

// Request queues an *actors.Read or *actors.Settle.
func (r *Replica) Request(in any) error {
	r.mu.Lock()
	switch {
	case r.inbox.closed:
		r.mu.Unlock()
		return routing.ErrStopping
	case r.inbox.requests >= maxRequests:
		r.mu.Unlock()
		return routing.ErrOverloaded
	}
	r.inbox.requests++
	r.pushAndUnlock(in)
	return nil
}

// Publish queues a batch. If the queue is full or too slow, it blocks or returns routing.ErrOverloaded.
func (r *Replica) Publish(ctx context.Context, b *actors.Batch, block bool) error {
	stream := block || b.Bulk || b.Link != nil // flow control slows these at their gateway
	for {
		room, err := r.offer(b, stream)
		if room != nil && !stream {
			r.set.Refused.Add(1)
		}
		if room == nil || !block {
			return err
		}
		select {
		case <-room:
		case <-ctx.Done():
			return ctx.Err()
		case <-r.cfg.Done:
			return routing.ErrStopping
		}
		if r.set.Stopping.Load() {
			return routing.ErrStopping
		}
	}
}

func (r *Replica) offer(b *actors.Batch, stream bool) (room <-chan struct{}, err error) {
	size := sizeOf(b)
	r.mu.Lock()
	q := &r.inbox
	fits := q.events == 0 || q.events+len(b.Events) <= MaxQueued && q.bytes+size <= MaxQueuedBytes
	if fits && !q.overloaded && !q.closed && (stream || q.shedder.admit(r.cfg.Directory.Now())) {
		q.events += len(b.Events)
		q.bytes += size
		r.pushAndUnlock(b)
		return nil, nil
	}
	defer r.mu.Unlock()
	if q.closed {
		return nil, routing.ErrStopping
	}
	if q.room == nil {
		q.room = make(chan struct{})
	}
	return q.room, routing.ErrOverloaded
}

// Queued returns the number and size of the queued client events.
func (r *Replica) Queued() (events, size int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.inbox.events, r.inbox.bytes
}

func (r *Replica) call(ctx context.Context, run func(now int64) bool) bool {
	c := call{run, make(chan bool, 1)}
	r.Post(c)
	select {
	case ok := <-c.done:
		return ok
	case <-ctx.Done():
	case <-r.cfg.Done:
	}
	return false
}

func (r *Replica) serving() bool { return r.machine != nil && r.restart == nil }

// Inspect runs fn on the driver and reports whether it has finished. After a cancellation fn may still run.
func (r *Replica) Inspect(ctx context.Context, fn func(*actors.Shard)) bool {
	return r.call(ctx, func(int64) bool {
		if r.serving() {
			fn(r.machine)
		}
		return r.serving()
	})
}

// Quiet reports whether everything accepted so far is committed, answered and delivered.
func (r *Replica) Quiet(ctx context.Context) bool {
	quiet := func(int64) bool { return r.restart == nil && !r.Busy() }
	return r.call(ctx, quiet) || !r.cfg.running()
}

// Hottest asks for a leader's busiest grains. The channel receives one result unless the node stops.
func (r *Replica) Hottest(limit int) <-chan []heat.Grain {
	result := make(chan []heat.Grain, 1)
	r.Post(call{done: make(chan bool, 1), run: func(now int64) bool {
		if r.serving() && r.machine.Leading() {
			result <- r.machine.Heat.Top(now+r.machine.Ahead(), limit)
		}
		close(result)
		return true
	}})
	return result
}
