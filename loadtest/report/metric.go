package report

import (
	"slices"

	"github.com/granary-dev/granary/loadtest/appload"
	"github.com/granary-dev/granary/loadtest/driver"
)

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
	var traffic appload.Traffic
	if r.Traffic != nil {
		traffic = *r.Traffic
	}
	due := r.Load.Sent + r.Load.Unsent
	failed := r.Load.Refused + r.Load.Unknown + r.Load.Unsent + asks.Asked - asks.Answered
	operations := due + reads.Answered + asks.Asked
	for _, n := range reads.Failed {
		failed, operations = failed+n, operations+n
	}
	var rejected uint64
	if r.Calls != nil {
		rejected = r.Calls.Rejected
	}
	answered := r.Traffic != nil && r.Load.Acknowledged > 0
	all := slices.Concat([]metric{{"throughput", perSecond, r.Load.Rate, true}},
		latencyMetrics("", r.Load.Latency),
		countMetrics("errors", failed, operations, operations > 0),
		countMetrics("unsent", r.Load.Unsent, due, due > 0),
		countMetrics("rejections", rejected, r.Load.Sent, r.Calls != nil && r.Load.Sent > 0),
		countMetrics("degraded", traffic.Degraded+asks.Degraded, traffic.Decisions+asks.Answered,
			answered || asks.Answered > 0),
		countMetrics("incomplete", traffic.Incomplete, traffic.Decisions, answered),
		[]metric{{"read.throughput", perSecond, reads.Rate, r.Load.Reads != nil}})
	all = append(all, latencyMetrics("read.", reads.Latency)...)
	return append(all, latencyMetrics("ask.", asks.Latency)...)
}

// countMetrics returns a count, followed by its percentage of a whole.
func countMetrics(name string, n, whole uint64, measured bool) []metric {
	return []metric{
		{name, total, float64(n), measured}, {name, percent, 100 * float64(n) / float64(max(whole, 1)), measured},
	}
}

func latencyMetrics(prefix string, l driver.Latency) []metric {
	of := func(name string, ms float64) metric { return metric{prefix + name, millis, ms, l.Max > 0} }
	return []metric{
		of("p50", l.P50), of("p90", l.P90), of("p99", l.P99), of("p99.9", l.P999), of("max", l.Max), of("mean", l.Mean),
	}
}
