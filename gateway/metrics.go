package gateway

import (
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc/codes"
)

// lastCode is the largest status code of gRPC.
const lastCode = codes.Unauthenticated

// metrics are the gateway's figures. They are taken once a call or a batch, never once an event; labels are resolved
// here, so that the hot path only adds.
type metrics struct {
	calls              *prometheus.CounterVec
	callSeconds        *prometheus.HistogramVec
	events             prometheus.Counter
	exceptions         prometheus.Counter
	batches            prometheus.Counter
	batchSeconds       prometheus.Observer
	responses          prometheus.Counter
	streams            prometheus.Gauge
	openStreams        atomic.Int64
	cutStreams         prometheus.Counter
	subscriptions      prometheus.Gauge
	subscriptionItems  prometheus.Counter
	connections        prometheus.Gauge
	refusedConnections prometheus.Counter
	cutConnections     prometheus.Counter
}

func newMetrics(r prometheus.Registerer) *metrics {
	const namespace, subsystem = "granary", "gateway"
	counter := func(name, help string) prometheus.Counter {
		return prometheus.NewCounter(prometheus.CounterOpts{Namespace: namespace, Subsystem: subsystem, Name: name, Help: help})
	}
	gauge := func(name, help string) prometheus.Gauge {
		return prometheus.NewGauge(prometheus.GaugeOpts{Namespace: namespace, Subsystem: subsystem, Name: name, Help: help})
	}
	// From 100 µs to 26 s: below is a test double, above somebody has given up.
	buckets := prometheus.ExponentialBuckets(100e-6, 2, 19)
	calls := prometheus.NewCounterVec(prometheus.CounterOpts{Namespace: namespace, Subsystem: subsystem, Name: "calls_total",
		Help: "Unary calls completed, by method and status code."}, []string{"method", "code"})
	callSeconds := prometheus.NewHistogramVec(prometheus.HistogramOpts{Namespace: namespace, Subsystem: subsystem, Name: "call_seconds",
		Help: "Latency of unary calls, from arrival to response.", Buckets: buckets}, []string{"method"})
	batchSeconds := prometheus.NewHistogram(prometheus.HistogramOpts{Namespace: namespace, Subsystem: subsystem, Name: "batch_seconds",
		Help: "Latency of streamed batches, from arrival to acknowledgement.", Buckets: buckets})
	m := &metrics{
		calls: calls, callSeconds: callSeconds,
		events:       counter("events_total", "Events received from clients, including refused ones."),
		exceptions:   counter("exceptions_total", "Events whose result was not OK."),
		batches:      counter("batches_total", "Batches received on publish streams."),
		batchSeconds: batchSeconds,
		responses: counter("stream_responses_total",
			"Responses sent on publish streams; each acknowledges one or more batches."),
		streams: gauge("streams", "Open publish streams."),
		cutStreams: counter("streams_cut_total",
			"Publish streams closed because the client did not read responses."),
		subscriptions:     gauge("subscriptions", "Open subscriptions."),
		subscriptionItems: counter("subscription_items_total", "Records and messages sent to subscribers."),
		connections:       gauge("connections", "Open client connections."),
		refusedConnections: counter("connections_refused_total",
			"Connections closed at the connection limit, or because their client had left during an overload."),
		cutConnections: counter("connections_cut_total",
			"Connections closed after a timeout waiting for their first bytes."),
	}
	if r != nil {
		r.MustRegister(calls, callSeconds, batchSeconds, m.events, m.exceptions, m.batches, m.responses, m.streams,
			m.cutStreams, m.subscriptions, m.subscriptionItems, m.connections, m.refusedConnections, m.cutConnections)
	}
	return m
}

// callMetrics are the series of one unary method.
type callMetrics struct {
	calls   [lastCode + 1]prometheus.Counter
	seconds prometheus.Observer
}

func (m *metrics) forMethod(name string) callMetrics {
	c := callMetrics{seconds: m.callSeconds.WithLabelValues(name)}
	for code := range lastCode + 1 {
		c.calls[code] = m.calls.WithLabelValues(name, code.String())
	}
	return c
}

func (m *callMetrics) observe(code codes.Code, took time.Duration) {
	if code > lastCode {
		code = codes.Unknown
	}
	m.calls[code].Inc()
	m.seconds.Observe(took.Seconds())
}

func (m *metrics) streamsNow() int64 { return m.openStreams.Load() }

func (m *metrics) streamOpened() { m.openStreams.Add(1); m.streams.Inc() }
func (m *metrics) streamClosed() { m.openStreams.Add(-1); m.streams.Dec() }
