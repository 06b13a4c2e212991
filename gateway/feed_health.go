package gateway

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/granary-dev/granary/gateway/answer"
	"github.com/granary-dev/granary/internal/base/problem"
	"github.com/granary-dev/granary/internal/broker"
	"github.com/granary-dev/granary/internal/kinds/queue"
)

const (
	// feedRecovery is how long a feeder must run without an error to count as healthy again.
	feedRecovery = 10 * time.Second
	// feedOutage is how long retryable errors, such as those of a leader election, may last before they are reported.
	feedOutage = 30 * time.Second
	// maxFailingAttempt is how long an attempt may last within one outage. A view retries on its own for a minute.
	maxFailingAttempt = 2 * time.Minute
)

// feedType is a metric label.
type feedType string

const (
	viewFeed   feedType = "view"
	pushFeed   feedType = "push"
	sourceFeed feedType = "source"
)

var feedConditions = map[feedType]string{
	viewFeed: "view_failing", pushFeed: "push_failing", sourceFeed: "source_failing",
}

// failing describes a feeder's failure. Only a source's error is quoted: the others may contain payloads.
func (f feed) failing(err error) problem.Problem {
	p := problem.Problem{Condition: f.condition(), Subject: f.subject}
	switch f.typ {
	case viewFeed:
		p.Message = fmt.Sprintf("view %s is failing and makes no progress", f.subject)
		p.Remedy = "read the error with granary view show " + f.subject
	case pushFeed:
		p.Message = fmt.Sprintf("push subscription %s is failing and delivers nothing", f.subject)
		p.Remedy = "read the error in this node's log, or in granary subscription ls"
	case sourceFeed:
		p.Message = fmt.Sprintf("source %s is failing: %v", f.subject, err)
		p.Remedy = "check the connectors file, the Kafka cluster and the destination topic"
	}
	return p
}

func (f feed) condition() string { return feedConditions[f.typ] }

// feedHealth reports the failures of one feeder.
type feedHealth struct {
	feed
	board    *problem.Board
	failures prometheus.Counter
	since    time.Time // of the first of consecutive failures
}

// attempt runs the feeder once.
func (h *feedHealth) attempt(ctx context.Context, b *broker.Broker, name string) error {
	start := time.Now()
	running, stop := context.WithCancel(ctx)
	var watcher sync.WaitGroup
	watcher.Go(func() { h.clearOnRecovery(running, feedRecovery) })
	err := h.run(ctx, b, name)
	stop()
	if watcher.Wait(); ctx.Err() == nil {
		h.failed(err, start, time.Now())
	}
	return err
}

// clearOnRecovery relies on time unless the feed can tell, because a healthy feeder never returns.
func (h *feedHealth) clearOnRecovery(ctx context.Context, interval time.Duration) {
	for ctx.Err() == nil {
		broker.SystemClock{}.Wait(ctx, nil, interval)
		if ctx.Err() == nil && (h.recovered == nil || h.recovered(ctx)) {
			h.clear()
			return
		}
	}
}

func (h *feedHealth) failed(err error, start, now time.Time) {
	h.failures.Inc()
	if h.since.IsZero() || now.Sub(start) > maxFailingAttempt {
		h.since = now
	}
	if !transient(err) || now.Sub(h.since) >= feedOutage {
		h.board.Set(h.failing(err))
	}
}

func (h *feedHealth) clear() { h.board.Clear(h.condition(), h.subject) }

// transient reports whether an error is expected during a leader change or the deletion of a subscription.
func transient(err error) bool {
	r := answer.Of(err)
	return r.RetryAfter > 0 || r.Reason == queue.UnknownSubscription
}

func newFeedFailures() *prometheus.CounterVec {
	return prometheus.NewCounterVec(prometheus.CounterOpts{Name: "granary_worker_failures_total",
		Help: "Restarts of a view, push subscription or source after an error."}, []string{"type", "name"})
}
