package engine

import (
	"context"
	"sync"
	"time"

	"github.com/granary-dev/granary/cluster/network/transport"
	"github.com/granary-dev/granary/cluster/placement/leadership"
	"github.com/granary-dev/granary/cluster/replication"
	"github.com/granary-dev/granary/cluster/replication/multiraft"
	"github.com/granary-dev/granary/internal/tasks"
)

// Limits of one peer's queued messages, in bytes. Large entries have their own, so that they and ordinary messages do
// not displace each other.
const (
	maxQueued      = 32 << 20
	maxQueuedLarge = 512 << 20
	largeEntry     = 4 << 20
)

// After a pass with concurrentInputs or more, the Raft loop lets its queue fill for groupCommitDelay. An fsync or a
// frame costs about as much CPU for one entry as for a hundred.
const (
	concurrentInputs = 2
	groupCommitDelay = 600 * time.Microsecond
)

type queuedBytes struct{ ordinary, large int }

type raftQueue struct {
	wake   tasks.Signal
	mu     sync.Mutex
	inputs []any
	sizes  map[uint64]queuedBytes // by sender
}

func (q *raftQueue) take(spare []any) (inputs []any) {
	clear(spare)
	q.mu.Lock()
	defer q.mu.Unlock()
	inputs, q.inputs = q.inputs, spare[:0]
	clear(q.sizes)
	return inputs
}

func (q *raftQueue) reserve(from uint64, add queuedBytes) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	used := q.sizes[from]
	if used.ordinary > 0 && used.ordinary+add.ordinary > maxQueued || add.large > 0 && used.large > maxQueuedLarge {
		return false
	}
	q.sizes[from] = queuedBytes{used.ordinary + add.ordinary, used.large + add.large}
	return true
}

// Submit queues inputs for the scheduler.
func (e *Engine) Submit(inputs ...any) {
	if len(inputs) == 0 {
		return
	}
	e.queue.mu.Lock()
	e.queue.inputs = append(e.queue.inputs, inputs...)
	e.queue.mu.Unlock()
	e.queue.wake.Notify()
}

// ReceiveRaft queues a peer's messages, or drops them if too many are waiting. Raft resends them.
func (e *Engine) ReceiveRaft(from uint64, messages []transport.RaftMessage) {
	size := queuedBytes{ordinary: len(messages) * multiraft.Overhead}
	for _, m := range messages {
		for _, en := range m.M.GetEntries() {
			if n := len(en.GetData()); n > largeEntry {
				size.large += n
			} else {
				size.ordinary += multiraft.Overhead + n
			}
		}
	}
	if e.queue.reserve(from, size) {
		e.Submit(messages)
	} else {
		e.Dropped.Add(uint64(len(messages)))
	}
}

// barrier is closed when the effects of the inputs before it are published.
type barrier chan struct{}

// Refresh waits until the directory has the current state of the Raft groups, and reports whether it does.
func (e *Engine) Refresh(ctx context.Context) bool {
	done := make(barrier)
	e.Submit(multiraft.Refresh{}, done)
	select {
	case <-done:
		return true
	case <-ctx.Done():
	case <-e.Tasks.Done():
	}
	return false
}

// runRaft drops the ticks that it misses. Catching up would time out peers whose messages are merely unread.
func (e *Engine) runRaft(ctx context.Context) (err error) {
	appends, appended := make(chan *replication.Append, 1), make(chan error, 1) // only one is in flight
	defer close(appends)
	e.Tasks.Go(func(context.Context) {
		for a := range appends {
			appended <- e.timeWrite(a.Commit)
		}
	})
	ticker, delay := time.NewTicker(multiraft.TickInterval), time.NewTimer(0)
	defer ticker.Stop()
	var inputs []any
	var wake tasks.Signal // nil during the group commit delay
	for ticks := uint64(0); err == nil; {
		select {
		case <-ctx.Done():
			return nil
		case <-delay.C:
			wake = e.queue.wake
		case <-wake:
			inputs = e.queue.take(inputs)
			if d := e.CommitDelay.Load(); d > 0 && len(inputs) >= concurrentInputs {
				wake = nil
				delay.Reset(time.Duration(d))
			}
			err = e.process(appends, inputs...)
		case err = <-appended:
			if err == nil {
				err = e.process(appends, multiraft.Appended{})
			}
		case due := <-ticker.C:
			late := time.Since(due)
			e.Slowness.Note(leadership.Pause, late)
			inputs = append(e.queue.take(inputs), multiraft.Tick{Late: late})
			err = e.process(appends, inputs...)
			e.tickReplicas(ticks)
			ticks++
		}
	}
	return err
}

func (e *Engine) process(appends chan<- *replication.Append, inputs ...any) error {
	for _, in := range inputs {
		if err := e.step(in, appends); err != nil {
			return err
		}
	}
	return e.flush(appends)
}

func (e *Engine) step(input any, appends chan<- *replication.Append) error {
	switch in := input.(type) {
	case barrier:
		defer close(in)
		return e.flush(appends)
	case []transport.RaftMessage:
		for _, m := range in {
			if !e.HasRoomFor(m.Shard, m.M) {
				continue
			}
			if err := e.Scheduler.Receive(multiraft.Message(m)); err != nil {
				return err
			}
		}
		return nil
	}
	return e.Scheduler.Step(input)
}

func (e *Engine) flush(appends chan<- *replication.Append) error {
	fx, err := e.Scheduler.Flush()
	if err != nil {
		return err
	}
	if fx.View != nil {
		e.Directory.SetGroups(fx.View)
	}
	e.Deliver(fx.Events)
	if e.peers != nil {
		e.peers.SendRaft(fx.Messages)
		if fx.LeadersChanged {
			e.peers.RoutesChanged()
		}
		for _, node := range fx.Replaced {
			e.peers.Disconnect(node)
		}
	}
	if fx.Append != nil {
		appends <- fx.Append
	}
	if e.Scheduler.Busy() {
		e.queue.wake.Notify()
	}
	return nil
}
