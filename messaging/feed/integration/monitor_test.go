package integration

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/messaging/broker"
	"github.com/granary-dev/granary/messaging/ordered"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
	"github.com/granary-dev/granary/test/testkit"
)

func (r *recorder) awaitFeed(matches func(*appv1.SubscriptionFeed) bool) {
	r.Helper()
	testkit.SucceedsSoon(r, func() error {
		feeds, err := r.broker.FeedStats(r.Context(), "a", func(*pb.Subscription) bool { return true })
		if err != nil || !matches(feeds[0]) {
			return fmt.Errorf("got %v, %w", feeds, err)
		}
		return nil
	})
}

// monitor is that of the node which runs the app's worker, and leads nothing else.
func (r *recorder) monitor() *broker.LagMonitor {
	return &broker.LagMonitor{Broker: r.broker, Selects: func(name string) bool { return name == broker.FeederName("a") }}
}

func TestLagIsInEventTime(t *testing.T) {
	t.Parallel()
	r := newRecorder(t, "t")
	r.publish("t", event(0, 0), event(1, 1))
	r.skew.Store(int64(time.Minute))
	r.subscribe(true, "t")
	r.run(nil)
	isADay := func(seconds float64) bool { return int(seconds/3600) == 24 }
	r.awaitFeed(func(f *appv1.SubscriptionFeed) bool { return f.State == "paused" && isADay(f.LagSeconds) })

	monitor, metrics := r.monitor(), prometheus.NewRegistry()
	metrics.MustRegister(monitor)
	monitor.Sample(t.Context())
	testkit.Eventually(t, "the metric", func() bool {
		first := must(metrics.Gather())[0]
		return first.GetName() == "granary_app_feed_lag_seconds" && isADay(first.Metric[0].Gauge.GetValue())
	})

	r.resume("t")
	r.awaitFeed(func(f *appv1.SubscriptionFeed) bool { return f.State == "current" && f.LagSeconds == 0 })
}

// conflicting is an app that has the id of every event with other values.
type conflicting struct{ *recorder }

func (conflicting) DeliverInOrder(_ context.Context, _ string, run []ordered.Message) (all [][]actors.Result, _ error) {
	for range run {
		all = append(all, []actors.Result{{Outcome: actors.Conflict, Reason: "secret"}})
	}
	return all, nil
}

func TestDeadLettersAreAProblemUntilTheyStop(t *testing.T) {
	t.Parallel()
	r := newRecorder(t, "t")
	r.broker.AppSources = conflicting{r}
	for i := range 10 {
		r.publish("t", event(i, i))
	}
	r.subscribe(false, "t")
	t.Run("deliver", func(t *testing.T) { // the workers and their own monitor end with it
		r.T = t
		r.run(nil)
		r.awaitFeed(func(f *appv1.SubscriptionFeed) bool { return f.DeadLettered == 10 })
	})
	monitor := r.monitor()
	for _, after := range []time.Duration{0, time.Minute, time.Hour} {
		r.skew.Store(int64(after))
		monitor.Sample(t.Context())
		got := fmt.Sprint(r.broker.Problems.List())
		if strings.Contains(got, "their ids with other values") != (after == time.Minute) || strings.Contains(got, "secret") {
			t.Errorf("after %v: got %s", after, got)
		}
	}
}
