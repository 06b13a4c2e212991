package engine

import (
	"context"
	"runtime"
	"sync/atomic"
	"time"

	"github.com/granary-dev/granary/cluster/capacity/admission"
	"github.com/granary-dev/granary/cluster/replication/multiraft"
	"github.com/granary-dev/granary/cluster/replication/replica"
	"github.com/granary-dev/granary/cluster/replication/slots"
	"github.com/granary-dev/granary/internal/tasks"
)

// SplitTimeout is how long a split may take from its proposal to a leader for the new shard.
const SplitTimeout = 10 * time.Second

// checkAdmissionTimeout is how long a consistency check waits for admission before it is skipped.
const checkAdmissionTimeout = 2 * time.Second

// worker drives one replica.
type worker struct {
	engine  *Engine
	replica *replica.Replica
	wake    tasks.Signal
	slot    *slots.Slot
	// begun is the latest turn. It hands the replica to the watchdog, because the race detector does not see the
	// atomic operations on a memory-mapped slot.
	begun atomic.Uint64

	// Owned by the watchdog.
	lastTurn uint64
	samples  int
}

func (e *Engine) attach(r *replica.Replica) (wake func()) {
	w := &worker{engine: e, replica: r, wake: tasks.NewSignal(), slot: slots.NewSlot()}
	r.Watch, r.Poison.Build = &turnWatch{worker: w}, executableID()
	r.Pacer = &shardPacer{worker: w}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.workers = append(e.workers, w)
	if e.Running() {
		w.start()
	}
	return w.wake.Notify
}

func (w *worker) start() {
	if w.engine.Tasks.Enter() {
		go w.run()
	}
}

func (w *worker) run() {
	e := w.engine
	for w.wake.Wait(e.Tasks) {
		// Go runs a woken goroutine next. Yielding lets callers that are already runnable join the same entry.
		runtime.Gosched()
		w.execute(w.replica.Run(e.Directory.Now()))
	}
	e.Tasks.Leave() // not deferred: an abandoned goroutine exits inside Run, and its successor leaves instead
}

func (w *worker) execute(fx *replica.Effects) {
	e, r := w.engine, w.replica
	e.execute(fx) // first: on a standalone node, a send's entry must reach the log before its delivery does
	for _, in := range fx.Sends {
		e.Send(in)
	}
	for _, a := range fx.Acks {
		e.Ack(a)
	}
	for _, c := range fx.Checks {
		e.Tasks.Go(func(ctx context.Context) { w.verify(ctx, c) })
	}
	if c := fx.Copy; c != nil {
		e.Tasks.Go(func(ctx context.Context) { e.maintainCopy(ctx, c) })
	}
	if s := fx.Split; s != nil {
		e.Changed.Notify()
		e.Tasks.Go(func(ctx context.Context) { e.logSplit(ctx, r.Shard, s) })
	}
	if fx.Leading && e.peers != nil {
		e.peers.RoutesChanged()
	}
	for _, id := range fx.Unrun {
		e.Logger.Error("dead-lettered a poison message without running it", "shard", r.Shard)
		if e.turns != nil {
			e.turns.Forget(uint64(id))
		}
	}
	r.Reply()
}

func (w *worker) verify(ctx context.Context, c replica.Check) {
	ctx, cancel := context.WithTimeout(ctx, checkAdmissionTimeout)
	defer cancel()
	if w.engine.Admission.Wait(ctx, admission.Storage, admission.Quantum) == nil {
		w.replica.Verify(c)
	} else {
		w.replica.Skip(c)
	}
}

func (e *Engine) runMeta(context.Context) {
	for e.metaWake.Wait(e.Tasks) {
		fx := e.Meta.Run(e.Directory.Now())
		if e.execute(fx); fx.Fatal != nil {
			return
		}
	}
}

// execute carries out the effects that shards and the meta group have in common.
func (e *Engine) execute(fx *replica.Effects) {
	e.fatal("replica", fx.Fatal)
	e.Submit(fx.Raft...)
	for _, s := range fx.Snapshots {
		e.Tasks.Go(func(ctx context.Context) {
			e.Submit(multiraft.SnapshotSent{Shard: s.Shard, Replica: s.To, OK: e.peers.SendSnapshot(ctx, s)})
		})
	}
}
