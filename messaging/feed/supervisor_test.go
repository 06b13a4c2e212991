package feed

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/internal/problem"
	"github.com/granary-dev/granary/messaging/broker"
)

// supervised runs one worker in virtual time.
type supervised struct {
	board    problem.Board
	leads    atomic.Bool
	stop     func()
	failures *prometheus.CounterVec

	mu     sync.Mutex
	starts []time.Time
}

func supervise(t *testing.T, run func(context.Context) error) *supervised {
	// A restart that reaches a stopped worker is a dead letter, for which protoactor-go starts a goroutine.
	t.Cleanup(func() { time.Sleep(time.Minute) })
	w := &supervised{}
	w.leads.Store(true)
	s := New(Config{Broker: &broker.Broker{Problems: &w.board}, Logger: slog.New(slog.DiscardHandler),
		Leads: func(string) bool { return w.leads.Load() }})
	feeds := map[string]feed{"v": {typ: viewFeed, subject: "v", run: func(ctx context.Context) error {
		w.mu.Lock()
		w.starts = append(w.starts, time.Now())
		w.mu.Unlock()
		return run(ctx)
	}}}
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { s.reconcile(ctx, func(context.Context) (map[string]feed, error) { return feeds, nil }) })
	w.failures, w.stop = s.failures, func() { cancel(); running.Wait() }
	return w
}

// delays returns the pauses between starts.
func (w *supervised) delays() (all []time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for i := 1; i < len(w.starts); i++ {
		all = append(all, w.starts[i].Sub(w.starts[i-1]).Round(time.Millisecond))
	}
	return all
}

func TestFailingWorkerRestartsWithBoundedBackoff(t *testing.T) {
	for name, run := range map[string]func(context.Context) error{
		"error":  func(context.Context) error { return errors.New("broken") },
		"panic":  func(context.Context) error { panic("broken") },
		"return": func(context.Context) error { return nil },
	} {
		synctest.Test(t, func(t *testing.T) {
			w := supervise(t, run)
			time.Sleep(10 * time.Minute)
			if len(w.board.List()) != 1 {
				t.Errorf("%s: problems %v", name, w.board.List())
			}
			w.stop()
			delays := w.delays()
			if len(delays) < 40 || delays[0] != time.Second || delays[4] != 5*time.Second {
				t.Fatalf("%s: delays %v", name, delays)
			}
			for _, d := range delays {
				if d > backoffWindow {
					t.Errorf("%s: a delay of %v", name, d)
				}
			}
			time.Sleep(time.Minute)
			if len(w.delays()) != len(delays) || len(w.board.List()) != 0 {
				t.Errorf("%s: the worker runs after its stop: %v", name, w.board.List())
			}
		})
	}
}

func TestLeaderChangeDoesNotBackOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := supervise(t, func(context.Context) error { return &answer.Refusal{RetryAfter: 100 * time.Millisecond} })
		time.Sleep(5 * time.Second)
		if d := w.delays(); len(d) < 30 || d[len(d)-1] != 100*time.Millisecond || len(w.board.List()) != 0 {
			t.Errorf("delays %v, problems %v", d, w.board.List())
		}
		w.stop()
	})
}

func TestWorkerFollowsLeadership(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var running atomic.Int32
		w := supervise(t, func(ctx context.Context) error {
			running.Add(1)
			<-ctx.Done()
			time.Sleep(time.Second)
			running.Add(-1)
			return ctx.Err()
		})
		for _, want := range []int32{1, 0, 1} {
			w.leads.Store(want == 1)
			if time.Sleep(5 * time.Second); running.Load() != want {
				t.Errorf("%d workers, want %d", running.Load(), want)
			}
		}
		if w.stop(); running.Load() != 0 {
			t.Error("the service returned before its worker")
		}
	})
}

func TestStoppingWorkerLeavesItsSuccessorReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var starts atomic.Int32
		w := supervise(t, func(ctx context.Context) error {
			switch starts.Add(1) {
			case 1: // outlives the failure of its successor
				<-ctx.Done()
				time.Sleep(5 * time.Second)
			case 3:
				<-ctx.Done()
			}
			return errors.New("broken")
		})
		for _, leads := range []bool{true, false, true, true, true} {
			w.leads.Store(leads)
			time.Sleep(1700 * time.Millisecond)
		}
		if counted := w.failures.DeleteLabelValues("view", "v"); len(w.board.List()) != 1 || !counted {
			t.Errorf("problems %v, failures counted: %v", w.board.List(), counted)
		}
		w.stop()
	})
}

func TestListedWorkerRepeatsAndReportsItsFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var board problem.Board
		var runs atomic.Int32
		work := func(context.Context) error {
			if runs.Add(1) <= 3 {
				return nil
			}
			return errors.New("broken")
		}
		list := List{
			Type: Type{"job_failing", func(name string, _ error) (_, _ string) { return name + " is failing", "" }},
			Workers: func(context.Context) (map[string]func(context.Context) error, error) {
				return map[string]func(context.Context) error{"j": work}, nil
			},
		}
		s := New(Config{Broker: &broker.Broker{Problems: &board}, Logger: slog.New(slog.DiscardHandler),
			Leads: func(string) bool { return true }})
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { s.reconcile(ctx, list.feeds) })
		if time.Sleep(3500 * time.Millisecond); runs.Load() != 3 || len(board.List()) != 0 {
			t.Errorf("after %d successful runs: %v", runs.Load(), board.List())
		}
		time.Sleep(time.Second)
		if p := board.List(); len(p) != 1 || p[0].Condition != "job_failing" || p[0].Message != "j is failing" {
			t.Errorf("after a failure: %v", p)
		}
		cancel()
		running.Wait()
		time.Sleep(time.Minute) // as in supervise
	})
}
