package feed

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"runtime/debug"
	"sync"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/internal/retry"
)

const (
	// The delay before a restart grows by backoffStep with each failure. It starts over once a worker has not failed
	// for backoffWindow, so that is also the longest delay.
	backoffStep   = time.Second
	backoffWindow = 15 * time.Second
)

// errPanic omits the panic's value, which may quote a payload.
var errPanic = errors.New("internal error; see the node's log")

// worker is the actor of one feed. It fails, in protoactor-go's sense, whenever its feed returns.
type worker struct {
	*health
	ctx     context.Context
	name    string
	log     *slog.Logger
	stopped func()
}

// Receive implements [actor.Actor].
func (w *worker) Receive(c actor.Context) {
	switch c.Message().(type) {
	case *actor.Started:
		if w.ctx.Err() != nil { // a restart that was scheduled before the stop
			return
		}
		if err := w.attempt(w.ctx, w.runOnce); w.ctx.Err() == nil {
			if !transient(err) {
				w.log.Warn("a worker failed", "type", w.typ.label(), "name", w.name, "error", err)
			}
			panic(err)
		}
	case *actor.Stopped:
		w.stopped()
	}
}

// runOnce never returns nil. It logs the stack of a panic, which protoactor-go would drop.
func (w *worker) runOnce(ctx context.Context) (err error) {
	defer func() {
		if p := recover(); p != nil {
			w.log.Error("bug: a worker panicked", "name", w.name, "panic", p, "stack", string(debug.Stack()))
			err = errPanic
		}
	}()
	return cmp.Or(w.run(ctx), errors.New("the worker returned"))
}

// strategy restarts a worker with backoff, except after a leader change: its deliveries should resume at once.
type strategy struct{ backoff actor.SupervisorStrategy }

var restarts = strategy{actor.NewExponentialBackoffStrategy(backoffWindow, backoffStep)}

// HandleFailure implements [actor.SupervisorStrategy].
func (s strategy) HandleFailure(
	system *actor.ActorSystem, parent actor.Supervisor, child *actor.PID, stats *actor.RestartStatistics,
	reason, message any,
) {
	if err, ok := reason.(error); ok && transient(err) {
		time.AfterFunc(cmp.Or(answer.Of(err).RetryAfter, backoffStep), func() { parent.RestartChildren(child) })
		return
	}
	s.backoff.HandleFailure(system, parent, child, stats, reason, message)
}

// spawn starts the worker of a feed. The returned function stops it without waiting.
func (s *Service) spawn(ctx context.Context, name string, f feed, running *sync.WaitGroup) func() {
	ctx, cancel := context.WithCancel(ctx)
	h := &health{feed: f, board: s.Broker.Problems, failures: s.failures.WithLabelValues(f.typ.label(), f.subject)}
	running.Add(1)
	w := &worker{h, ctx, name, s.Logger, running.Done}
	root := s.system().Root
	pid := root.Spawn(actor.PropsFromFunc(w.Receive, actor.WithGuardian(restarts)))
	return func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		cancel()
		// Not when the worker has stopped: by then a successor may report under the same name.
		h.clear()
		s.failures.DeleteLabelValues(f.typ.label(), f.subject)
		root.Stop(pid)
	}
}

// reconcile keeps a worker for each listed feed that this node leads. It returns when ctx has ended and they have
// stopped.
func (s *Service) reconcile(ctx context.Context, list func(context.Context) (map[string]feed, error)) {
	var running sync.WaitGroup
	workers := map[string]func(){}
	for retry.Sleep(ctx, time.Second) {
		feeds, err := list(ctx)
		if err != nil {
			continue
		}
		for name, stop := range workers {
			if _, listed := feeds[name]; !listed || !s.Leads(name) {
				stop()
				delete(workers, name)
			}
		}
		for name, f := range feeds {
			if workers[name] == nil && s.Leads(name) {
				workers[name] = s.spawn(ctx, name, f, &running)
			}
		}
	}
	for _, stop := range workers {
		stop()
	}
	running.Wait()
}
