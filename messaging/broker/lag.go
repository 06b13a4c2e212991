package broker

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/granary-dev/granary/internal/problem"
	brokerv1 "github.com/granary-dev/granary/proto/granary/broker/v1"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

const (
	// lagSampleBytes is the most journal that one sample reads. The oldest message is found with far less.
	lagSampleBytes = 16 << 20
	// maxLagAge is the age of an unacknowledged message from which its subscription is reported.
	maxLagAge = 10 * time.Minute

	lagging = "subscription_lagging"
)

func subscriptionDesc(name, help string) *prometheus.Desc {
	return prometheus.NewDesc("granary_subscription_"+name, help, []string{"subscription"}, nil)
}

var (
	lagDesc = subscriptionDesc("lag_messages", "Unacknowledged messages; a lower bound if the backlog is large.")
	ageDesc = subscriptionDesc("lag_seconds", "Age of the oldest unacknowledged message; 0 if there is none.")
	ackDesc = subscriptionDesc("acked_total", "Messages acknowledged.")
	dlqDesc = subscriptionDesc("dead_lettered_total", "Messages moved to the dead-letter topic.")

	feedLagDesc = prometheus.NewDesc("granary_app_feed_lag_seconds",
		"How far a feed's event time is behind the clock; 0 if it has nothing to deliver.",
		[]string{"app", "subscription"}, nil)
)

// LagMonitor exports the lag of the subscriptions that a node is responsible for, and reports those that fall behind
// or keep making dead letters.
type LagMonitor struct {
	Broker *Broker
	// Selects returns whether this node does the work of a name.
	Selects func(name string) bool

	shares map[string]*deadShare

	mu     sync.Mutex
	latest map[string]*pb.SubscriptionStatus
}

// Sample reads the subscriptions. One that is unavailable keeps its last values, so its age goes on rising.
func (m *LagMonitor) Sample(ctx context.Context) {
	names := slices.Collect(maps.Keys(m.latest))
	if registry, err := m.Broker.Registry(ctx); err == nil {
		names = subscriptionNames(registry)
	}
	names = m.selected(ctx, names)
	m.reportDeadLetters(ctx, names)
	next := map[string]*pb.SubscriptionStatus{}
	for _, name := range names {
		status, err := m.Broker.status(ctx, name, lagSampleBytes/len(names))
		if err != nil {
			status = m.latest[name]
		}
		if status != nil {
			next[name] = status
		}
	}
	for name := range m.latest {
		if m.age(next[name]) < maxLagAge {
			m.Broker.Problems.Clear(lagging, name)
		}
	}
	for name, status := range next {
		if m.age(status) >= maxLagAge {
			m.Broker.Problems.Set(problem.Problem{Condition: lagging, Subject: name,
				Message: "subscription " + name + " has unacknowledged messages older than 10 minutes",
				Remedy:  "check its consumers with granary subscription ls, or delete it if it is unused"})
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.latest = next
}

// selected keeps a push subscription on its worker's node, which knows the causes of its dead letters.
func (m *LagMonitor) selected(ctx context.Context, names []string) []string {
	workers := map[string]string{}
	for name, status := range m.latest {
		workers[name] = WorkerName(status.Subscription)
	}
	pushed, _ := m.Broker.Pushed(ctx) // the known ones stay here during an outage
	for _, s := range pushed {
		workers[s.Name] = WorkerName(s)
	}
	return slices.DeleteFunc(names, func(name string) bool { return !m.Selects(cmp.Or(workers[name], name)) })
}

func subscriptionNames(r *brokerv1.Registry) (names []string) {
	for _, s := range r.Subscriptions {
		names = append(names, s.Name)
	}
	return names
}

func (m *LagMonitor) age(s *pb.SubscriptionStatus) time.Duration {
	if s.GetOldestTime() == nil {
		return 0
	}
	return max(0, m.Broker.Now().Sub(s.OldestTime.AsTime()))
}

// Describe implements [prometheus.Collector].
func (m *LagMonitor) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{lagDesc, ageDesc, ackDesc, dlqDesc, feedLagDesc} {
		ch <- d
	}
}

// Collect implements [prometheus.Collector].
func (m *LagMonitor) Collect(ch chan<- prometheus.Metric) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for name, s := range m.latest {
		ch <- prometheus.MustNewConstMetric(lagDesc, prometheus.GaugeValue, float64(s.Lag), name)
		ch <- prometheus.MustNewConstMetric(ageDesc, prometheus.GaugeValue, m.age(s).Seconds(), name)
		ch <- prometheus.MustNewConstMetric(ackDesc, prometheus.CounterValue, float64(s.Acked), name)
		ch <- prometheus.MustNewConstMetric(dlqDesc, prometheus.CounterValue, float64(s.DeadLettered), name)
		app := AppOf(s.Subscription)
		for _, f := range m.Broker.CachedFeeds(app) {
			if f.Name == name {
				ch <- prometheus.MustNewConstMetric(feedLagDesc, prometheus.GaugeValue, f.Lag.Seconds(), app, name)
			}
		}
	}
}
