package loadreport

import "github.com/granary-dev/granary/loadtest/driver"

// Unit is the unit of a metric.
type Unit string

// The units of metrics. Only a rate is better when it is higher.
const (
	millis    Unit = "ms"
	perSecond Unit = "/s"
	percent   Unit = "%"
	total     Unit = ""
)

// Format returns a value with its unit.
func (u Unit) Format(v float64) string {
	if u == millis {
		return number(v) + " ms"
	}
	return number(v) + string(u)
}

// metric is a figure that thresholds and comparisons refer to by name.
type metric struct {
	name  string
	unit  Unit
	value float64
	// measured is false if no operation contributed to the value.
	measured bool
}

// metrics returns every metric, always in the same order.
func (r *Result) metrics() []metric {
	var reads driver.ReadReport
	if r.Load.Reads != nil {
		reads = *r.Load.Reads
	}
	var asks driver.AskReport
	if r.Asks != nil {
		asks = *r.Asks
	}
	failed, operations := r.Load.Refused+r.Load.Unknown+asks.Asked-asks.Answered, r.Load.Sent+reads.Answered+asks.Asked
	for _, n := range reads.Failed {
		failed, operations = failed+n, operations+n
	}
	var rejected float64
	if r.Calls != nil {
		rejected = float64(r.Calls.Rejected)
	}
	called := r.Calls != nil && r.Load.Sent > 0
	all := []metric{{"throughput", perSecond, r.Load.Rate, true}}
	all = append(all, latencyMetrics("", r.Load.Latency)...)
	all = append(all,
		metric{"errors", total, float64(failed), operations > 0},
		metric{"errors", percent, 100 * float64(failed) / float64(max(operations, 1)), operations > 0},
		metric{"rejections", total, rejected, called},
		metric{"rejections", percent, 100 * rejected / float64(max(r.Load.Sent, 1)), called},
		metric{"read.throughput", perSecond, reads.Rate, r.Load.Reads != nil})
	all = append(all, latencyMetrics("read.", reads.Latency)...)
	return append(all, latencyMetrics("ask.", asks.Latency)...)
}

func latencyMetrics(prefix string, l driver.Latency) []metric {
	of := func(name string, ms float64) metric { return metric{prefix + name, millis, ms, l.Max > 0} }
	return []metric{
		of("p50", l.P50), of("p90", l.P90), of("p99", l.P99), of("p99.9", l.P999), of("max", l.Max), of("mean", l.Mean),
	}
}
