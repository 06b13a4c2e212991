package actorcall_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/granary-dev/granary/apps/analyze/monitor"
	"github.com/granary-dev/granary/internal/problem"
	"github.com/granary-dev/granary/messaging/connector/endpoint"
)

// wantReport compares the problems, and then the bank's metrics: failed, oldest, retrying and waiting.
func (n *node) wantReport(m *monitor.FaultMonitor, want string) {
	n.t.Helper()
	m.Check(n.t.Context())
	var got []any
	for _, p := range m.Problems.List() {
		got = append(got, p.Condition, p.Subject, p.Message)
	}
	registry := prometheus.NewPedanticRegistry()
	registry.MustRegister(m)
	for _, family := range must(registry.Gather()) {
		for _, metric := range family.Metric {
			if metric.Label[1].GetValue() == "bank" {
				got = append(got, int(metric.Counter.GetValue()+metric.Gauge.GetValue()))
			}
		}
	}
	n.want(fmt.Sprint(got), "["+want+"]")
}

func TestMonitorFollowsARequest(t *testing.T) {
	const reported = "actor_requests t/bank app t: requests to the endpoint bank "
	n, _ := startBank(t, endpoint.Response{Status: 503})
	m := &monitor.FaultMonitor{Service: n.Monitor, Selects: func(string) bool { return true }, Problems: &problem.Board{}}
	n.wantReport(m, "0 0 0 0")
	n.wantCall(`k pay {"id":"o1"}`, "null")
	n.dispatch()
	n.advance(5 * time.Second)
	n.wantReport(m, "0 5 1 1")
	n.advance(10 * time.Second)
	n.wantReport(m, reported+"are failing, and are being retried 0 15 1 1")
	n.advance(10 * time.Minute)
	n.wantReport(m, reported+"have lately ended with an error 1 0 0 0")
	n.advance(10 * time.Minute)
	n.wantReport(m, "1 0 0 0")

	n.wantCall(`k pay {"id":"o2"}`, "null")
	n.Registry.Now = func() time.Time { return n.shard.Now().Add(time.Minute) } // with no attempt so far
	n.wantReport(m, reported+"have waited for more than 10s 1 60 0 1")
}
