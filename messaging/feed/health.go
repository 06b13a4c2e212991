package feed

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains/system/queue"
	"github.com/granary-dev/granary/internal/problem"
	"github.com/granary-dev/granary/internal/retry"
)

const (
	// recoveryTime is how long a worker must run without an error to count as healthy again.
	recoveryTime = 10 * time.Second
	// outageTime is how long retryable errors, such as those of a leader election, may last before they are reported.
	outageTime = 30 * time.Second
	// maxFailingAttempt is how long an attempt may last within one outage. A view retries on its own for a minute.
	maxFailingAttempt = 2 * time.Minute
)

// Type is a class of workers.
type Type struct {
	// Condition is the problem of a failing worker. Without its suffix "_failing", it is a metric label.
	Condition string
	// Describe returns the message and remedy for a failing worker. They must not quote payloads, as errors may.
	Describe func(subject string, err error) (message, remedy string)
}

var (
	viewFeed = &Type{"view_failing", func(name string, _ error) (_, _ string) {
		return "view " + name + " is failing and makes no progress", "read the error with granary view show " + name
	}}
	pushFeed = &Type{"push_failing", func(name string, err error) (_, _ string) {
		if reason := answer.Of(err).Reason; reason == answer.UnknownApp || reason == answer.UnknownEvent {
			return "push subscription " + name + " is waiting, because its app or event does not exist",
				"apply an app with that event, or delete the subscription"
		}
		return "push subscription " + name + " is failing and delivers nothing",
			"read the error in this node's log, or in granary subscription ls"
	}}
	sourceFeed = &Type{"source_failing", func(name string, err error) (_, _ string) {
		return fmt.Sprintf("source %s is failing: %v", name, err),
			"check the connectors file, the Kafka cluster and the destination topic"
	}}
)

func (f feed) failing(err error) problem.Problem {
	p := problem.Problem{Condition: f.condition(), Subject: f.subject}
	p.Message, p.Remedy = f.typ.Describe(f.subject, err)
	return p
}

func (f feed) condition() string { return f.typ.Condition }

func (t *Type) label() string { return strings.TrimSuffix(t.Condition, "_failing") }

// health reports the failures of one worker.
type health struct {
	feed
	board    *problem.Board
	failures prometheus.Counter
	since    time.Time // of the first of consecutive failures
	// mu orders the report of a failure and the end of the worker's context.
	mu sync.Mutex
}

// attempt runs the worker once.
func (h *health) attempt(ctx context.Context, run func(context.Context) error) error {
	start := time.Now()
	running, stop := context.WithCancel(ctx)
	var watcher sync.WaitGroup
	watcher.Go(func() { h.clearOnRecovery(running, recoveryTime) })
	err := run(ctx)
	stop()
	watcher.Wait()
	h.mu.Lock()
	defer h.mu.Unlock()
	if ctx.Err() == nil {
		h.failed(err, start, time.Now())
	}
	return err
}

// clearOnRecovery relies on time unless the feed can tell, because a healthy worker never returns.
func (h *health) clearOnRecovery(ctx context.Context, interval time.Duration) {
	for retry.Sleep(ctx, interval) {
		if h.recovered == nil || h.recovered(ctx) {
			h.clear()
			return
		}
	}
}

func (h *health) failed(err error, start, now time.Time) {
	h.failures.Inc()
	if h.since.IsZero() || now.Sub(start) > maxFailingAttempt {
		h.since = now
	}
	if !transient(err) || now.Sub(h.since) >= outageTime {
		h.board.Set(h.failing(err))
	}
}

func (h *health) clear() { h.board.Clear(h.condition(), h.subject) }

// transient reports whether an error is expected during a leader change or the deletion of a subscription.
func transient(err error) bool {
	r := answer.Of(err)
	return r.RetryAfter > 0 || r.Reason == queue.UnknownSubscription
}

func newFailures() *prometheus.CounterVec {
	return prometheus.NewCounterVec(prometheus.CounterOpts{Name: "granary_worker_failures_total",
		Help: "Restarts of a view, push subscription, source or app worker after an error."},
		[]string{"type", "name"})
}
