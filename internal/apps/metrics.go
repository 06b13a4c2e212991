package apps

import "github.com/prometheus/client_golang/prometheus"

// The counters of an app. They are part of its cache entry, so only apps that exist become label values.
const (
	accepted = iota
	duplicate
	conflict
	refused
	reads
	counters
)

var (
	outcomes   = [...]string{accepted: "accepted", duplicate: "duplicate", conflict: "conflict", refused: "refused"}
	eventsDesc = prometheus.NewDesc("granary_app_events_total",
		"Events that this node received for an app, by outcome.", []string{"app", "outcome"}, nil)
	readsDesc = prometheus.NewDesc("granary_app_reads_total",
		"Keys whose features this node returned.", []string{"app"}, nil)
)

func (s *Service) count(name string, counter, n int) {
	if n == 0 {
		return
	}
	if entry, ok := s.cache.Load(name); ok {
		entry.(*cacheEntry).counts[counter].Add(uint64(n))
	}
}

// Describe implements [prometheus.Collector].
func (s *Service) Describe(out chan<- *prometheus.Desc) {
	out <- eventsDesc
	out <- readsDesc
}

// Collect implements [prometheus.Collector].
func (s *Service) Collect(out chan<- prometheus.Metric) {
	for name, entry := range s.cache.Range {
		value := func(counter int) float64 { return float64(entry.(*cacheEntry).counts[counter].Load()) }
		for i, outcome := range outcomes {
			out <- prometheus.MustNewConstMetric(eventsDesc, prometheus.CounterValue, value(i), name.(string), outcome)
		}
		out <- prometheus.MustNewConstMetric(readsDesc, prometheus.CounterValue, value(reads), name.(string))
	}
}
