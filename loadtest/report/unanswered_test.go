package report

import (
	"testing"

	"github.com/granary-dev/granary/loadtest/driver"
)

func TestUnansweredOperationsFailLatencyGates(t *testing.T) {
	fast := driver.Latency{P50: 1, P90: 1, P99: 1, P999: 1, Max: 1, Mean: 1}
	slowTail := []driver.Percentile{{Percentile: 99, Millis: 1}, {Percentile: 99.5, Millis: 900}}
	reads := &driver.ReadReport{Answered: 10, Failed: map[string]uint64{"unsent": 10}, Latency: fast}
	for _, c := range []struct {
		gate   string
		load   driver.Report
		failed bool
		want   string
	}{
		{"p99>250ms", driver.Report{Unknown: 79}, true, "79 got no answer; the others measured 1 ms"},
		{"p99>1h", driver.Report{Unsent: 11}, true, "11 got no answer; the others measured 1 ms"},
		{"p99>250ms", driver.Report{Refusals: map[string]uint64{"Unavailable NO_LEADER": 50}}, true,
			"50 got no answer; the others measured 1 ms"},
		{"max>250ms", driver.Report{Unknown: 1}, true, "1 got no answer; the others measured 1 ms"},
		{"read.p90>250ms", driver.Report{Reads: reads}, true, "10 got no answer; the others measured 1 ms"},
		{"p99>250ms", driver.Report{Unknown: 8, Percentiles: slowTail}, true, "measured 900 ms"},
		{"p99>250ms", driver.Report{Unknown: 1, Percentiles: slowTail}, false, "measured 1 ms"},
		{"p50>250ms", driver.Report{Unknown: 79}, false, "measured 1 ms"},
		{"p99>250ms", driver.Report{Refusals: map[string]uint64{"InvalidArgument": 50}}, false, "measured 1 ms"},
	} {
		threshold, err := ParseThreshold(c.gate)
		if err != nil {
			t.Fatal(err)
		}
		c.load.Acknowledged, c.load.Latency = 1000, fast
		got := threshold.Check(&Result{Load: &c.load})
		if got.Failed != c.failed || got.Measured() != c.want {
			t.Errorf("%s: failed %t, %s; want %t, %s", c.gate, got.Failed, got.Measured(), c.failed, c.want)
		}
	}
}
