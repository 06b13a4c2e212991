package demo

import (
	"math/rand/v2"
	"strconv"
	"time"

	monitorv1 "github.com/granary-dev/granary/proto/granary/monitor/v1"
)

func init() {
	register(App{
		Kinds:   []string{"monitor"},
		Summary: "Latencies of 50 services are monitored. That of service-0 shifts every 500 values.",
		Streams: []string{"monitor.drift"},
		Queries: []Query{{"monitor/service-1", &monitorv1.Status{}}},
		New:     monitorTraffic,
	})
}

func monitorTraffic(r *rand.Rand) Generator {
	observe := func(service int, mean float64) Event {
		latency := &monitorv1.Observed{Value: mean + 5*r.NormFloat64()}
		return Event{Grain: "monitor/service-" + strconv.Itoa(service), Payload: latency}
	}
	n := 0
	return func(time.Time) []Event {
		n++
		return []Event{observe(0, float64(40+n/500%2*15)), observe(1+r.IntN(49), 40), observe(1+r.IntN(49), 40)}
	}
}
