package push

import (
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/granary-dev/granary/internal/problem"
)

// Metrics are shared by a node's connectors.
type Metrics struct {
	Deliveries, Records, Gaps *prometheus.CounterVec
	Lag                       *prometheus.GaugeVec
}

// NewMetrics returns unregistered metrics.
func NewMetrics() *Metrics {
	counter := func(name, help string, labels ...string) *prometheus.CounterVec {
		return prometheus.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, labels)
	}
	return &Metrics{
		Deliveries: counter("granary_connector_deliveries_total",
			"Attempts of webhooks and Kafka sinks, by result: delivered, failed or paused.", "subscription", "result"),
		Records: counter("granary_kafka_source_records_total",
			"Records that a Kafka source has copied, by result: stored or dead_lettered.", "from", "to", "result"),
		Gaps: counter("granary_kafka_source_gaps_total",
			"Times that a Kafka partition lost records, by reason: truncated or deleted.", "from", "to", "reason"),
		Lag: prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: "granary_kafka_source_lag",
			Help: "Offsets left to read in a Kafka partition. Absent while no broker reports its end."},
			[]string{"from", "to", "partition"}),
	}
}

func (m *Metrics) all() []prometheus.Collector {
	return []prometheus.Collector{m.Deliveries, m.Records, m.Gaps, m.Lag}
}

// Describe implements [prometheus.Collector].
func (m *Metrics) Describe(out chan<- *prometheus.Desc) {
	for _, c := range m.all() {
		c.Describe(out)
	}
}

// Collect implements [prometheus.Collector].
func (m *Metrics) Collect(out chan<- prometheus.Metric) {
	for _, c := range m.all() {
		c.Collect(out)
	}
}

// Monitor is where a connector reports.
type Monitor struct {
	*Metrics
	Log      *slog.Logger
	Problems *problem.Board
}

// Alarm keeps one problem on the board and in the log. It is not safe for concurrent use.
type Alarm struct {
	Monitor
	Condition, Subject string

	logged time.Time
}

// Raise sets the problem, and logs it with the further attributes at most once a minute.
func (a *Alarm) Raise(message, remedy string, attributes ...any) {
	a.Problems.Set(problem.Problem{Condition: a.Condition, Subject: a.Subject, Message: message, Remedy: remedy})
	if time.Since(a.logged) >= time.Minute {
		a.logged = time.Now()
		a.Log.Warn(message, append(attributes, "condition", a.Condition, "remedy", remedy)...)
	}
}

// Clear removes the problem, if this alarm has raised it.
func (a *Alarm) Clear() {
	if !a.logged.IsZero() {
		a.logged = time.Time{}
		a.Problems.Clear(a.Condition, a.Subject)
	}
}
