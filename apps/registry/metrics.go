package registry

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/granary-dev/granary/apps/registry/faultcount"
	"github.com/granary-dev/granary/grains/app/plan"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// The counters of an app. They are part of its cache entry, so only apps that exist become label values.
const (
	Accepted = iota
	Duplicate
	Conflict
	Refused
	Reads
	counters
)

var (
	outcomes   = [...]string{Accepted: "accepted", Duplicate: "duplicate", Conflict: "conflict", Refused: "refused"}
	eventsDesc = prometheus.NewDesc("granary_app_events_total",
		"Events that this node received for an app, by outcome.", []string{"app", "outcome"}, nil)
	readsDesc = prometheus.NewDesc("granary_app_reads_total",
		"Keys whose features this node returned.", []string{"app"}, nil)
)

// Count adds to a counter of an app.
func (r *Registry) Count(name string, counter, n int) {
	if n == 0 {
		return
	}
	if entry, ok := r.cache.Load(name); ok {
		entry.(*cacheEntry).counts[counter].Add(uint64(n))
	}
}

// Describe implements [prometheus.Collector].
func (r *Registry) Describe(out chan<- *prometheus.Desc) {
	out <- eventsDesc
	out <- readsDesc
}

// Collect implements [prometheus.Collector].
func (r *Registry) Collect(out chan<- prometheus.Metric) {
	for name, entry := range r.cache.Range {
		value := func(counter int) float64 { return float64(entry.(*cacheEntry).counts[counter].Load()) }
		for i, outcome := range outcomes {
			out <- prometheus.MustNewConstMetric(eventsDesc, prometheus.CounterValue, value(i), name.(string), outcome)
		}
		out <- prometheus.MustNewConstMetric(readsDesc, prometheus.CounterValue, value(Reads), name.(string))
	}
}

// FaultCounter returns nil if the app does not exist.
func (r *Registry) FaultCounter(name string, declared *plan.Event, decider *plan.Decider) *faultcount.Event {
	entry, ok := r.cache.Load(name)
	if !ok {
		return nil
	}
	return entry.(*cacheEntry).faults.Event(declared, decider)
}

// Dropped returns the names of the members that this node has dropped lately, by type of event.
func (r *Registry) Dropped(name string) map[string][]string {
	entry, ok := r.cache.Load(name)
	if !ok {
		return nil
	}
	return entry.(*cacheEntry).faults.Dropped()
}

// TakeFaults yields the faults that each app has had on this node since the last call.
func (r *Registry) TakeFaults(yield func(name string, reports []*pb.FaultReport) bool) {
	r.cache.Range(func(name, entry any) bool { return yield(name.(string), entry.(*cacheEntry).faults.Take()) })
}
