package admission

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

type metrics struct {
	budget                       prometheus.Gauge
	cpu                          prometheus.Counter
	admitted, waited, overloaded *prometheus.CounterVec
}

func newMetrics() metrics {
	counter := func(name, label, help string) *prometheus.CounterVec {
		return prometheus.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, []string{label})
	}
	m := metrics{
		budget: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "granary_admission_budget_bytes_per_second", Help: "Current budget for background work.",
		}),
		cpu: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "granary_admission_cpu_seconds_total", Help: "CPU time charged to background work while calls were served.",
		}),
		admitted: counter("granary_admission_bytes_total", "class", "Bytes of background work admitted."),
		waited:   counter("granary_admission_wait_seconds_total", "class", "Time that background work waited."),
		overloaded: counter("granary_admission_overload_seconds_total", "signal",
			"Time during which a signal reported overload."),
	}
	m.budget.Set(initialRate)
	for class := range classCount {
		m.admitted.WithLabelValues(class.String())
		m.waited.WithLabelValues(class.String())
	}
	for _, s := range []signal{schedulerSignal, l0Signal, fsyncSignal, callsSignal} {
		m.overloaded.WithLabelValues(string(s))
	}
	return m
}

func (m metrics) observe(rate float64, overloaded []signal, elapsed time.Duration) {
	m.budget.Set(rate)
	for _, s := range overloaded {
		m.overloaded.WithLabelValues(string(s)).Add(elapsed.Seconds())
	}
}

// Describe implements [prometheus.Collector].
func (c *Controller) Describe(to chan<- *prometheus.Desc) { prometheus.DescribeByCollect(c, to) }

// Collect implements [prometheus.Collector].
func (c *Controller) Collect(to chan<- prometheus.Metric) {
	c.metrics.budget.Collect(to)
	c.metrics.cpu.Collect(to)
	c.metrics.admitted.Collect(to)
	c.metrics.waited.Collect(to)
	c.metrics.overloaded.Collect(to)
}
