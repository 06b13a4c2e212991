// Package tracing exports OpenTelemetry spans for API calls, their dispatch to shards, and turns.
//
// The context of a sampled event travels as a W3C traceparent in the trace field of events, records and sends. Every
// release stores and forwards that field, and no handler, digest or duplicate check reads it.
package tracing

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"os"
	"strings"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/sdk/resource"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"
	"golang.org/x/net/http/httpguts"
)

// flushTimeout bounds how long an unreachable collector delays a shutdown.
const flushTimeout = 2 * time.Second

const traceparent = "traceparent"

// Options configure a Tracer.
type Options struct {
	// Endpoint is the URL of an OTLP/HTTP collector. The default path is /v1/traces.
	Endpoint string
	// SampleRatio is the fraction of requests without a traceparent that start a trace.
	SampleRatio float64
	// Cluster, Node and Version identify the process in its spans.
	Cluster, Node, Version string
	// Logger receives export failures. Required.
	Logger *slog.Logger
}

// Tracer creates the spans of one node. It drops spans rather than wait for the collector.
type Tracer struct {
	provider *sdk.TracerProvider
	spans    trace.Tracer
	log      *slog.Logger
}

// New starts a Tracer without contacting the collector.
func New(ctx context.Context, o Options) (*Tracer, error) {
	endpoint, err := url.Parse(o.Endpoint)
	if err != nil || endpoint.Hostname() == "" { // the exporter would fall back to localhost
		return nil, errors.New("the tracing endpoint is not a URL")
	}
	if err := checkHeaders(); err != nil {
		return nil, err
	}
	if endpoint.Path == "" || endpoint.Path == "/" {
		endpoint.Path = "/v1/traces"
	}
	identity := []attribute.KeyValue{
		attribute.String("service.name", "granary"),
		attribute.String("service.version", o.Version),
		attribute.String("granary.cluster", o.Cluster),
	}
	if o.Node != "" {
		identity = append(identity, attribute.String("service.instance.id", o.Node))
	}
	process, err := resource.New(ctx, resource.WithAttributes(identity...), resource.WithHost(), resource.WithFromEnv())
	if err != nil { // process has the attributes that could be read
		o.Logger.Warn("some tracing resource attributes are left out; OTEL_RESOURCE_ATTRIBUTES must be "+
			"KEY=VALUE pairs separated by commas", "error", err)
	}
	exporter, err := otlptracehttp.New(ctx, otlptracehttp.WithEndpointURL(endpoint.String()))
	if err != nil {
		return nil, fmt.Errorf("tracing exporter: %w", err)
	}
	provider := sdk.NewTracerProvider(
		sdk.WithResource(process),
		sdk.WithIDGenerator(idGenerator{}),
		sdk.WithSampler(sdk.ParentBased(sdk.TraceIDRatioBased(o.SampleRatio))),
		sdk.WithBatcher(&loggingExporter{SpanExporter: exporter, log: o.Logger}),
	)
	return &Tracer{provider: provider, spans: provider.Tracer("github.com/granary-dev/granary"), log: o.Logger}, nil
}

// checkHeaders refuses malformed headers, which the exporter would skip and log with the credentials in them.
func checkHeaders() error {
	for _, variable := range []string{"OTEL_EXPORTER_OTLP_HEADERS", "OTEL_EXPORTER_OTLP_TRACES_HEADERS"} {
		for i, header := range strings.Split(strings.TrimSpace(os.Getenv(variable)), ",") {
			name, value, found := strings.Cut(header, "=")
			_, err := url.PathUnescape(value)
			if header != "" && (!found || err != nil || !httpguts.ValidHeaderFieldName(strings.TrimSpace(name))) {
				return fmt.Errorf("%s, header %d: want NAME=VALUE with a percent-encoded value", variable, i+1)
			}
		}
	}
	return nil
}

// Close exports the remaining spans.
func (t *Tracer) Close() {
	ctx, cancel := context.WithTimeout(context.Background(), flushTimeout)
	defer cancel()
	if err := t.provider.Shutdown(ctx); err != nil {
		t.log.Warn("cannot export the remaining spans", "error", err)
	}
}

// loggingExporter logs each outage once. The SDK would print every failure, bypassing the node's log format.
type loggingExporter struct {
	sdk.SpanExporter
	log     *slog.Logger
	failing bool // the SDK serializes exports
}

func (e *loggingExporter) ExportSpans(ctx context.Context, spans []sdk.ReadOnlySpan) error {
	err := e.SpanExporter.ExportSpans(ctx, spans)
	switch {
	case err != nil && !e.failing:
		e.log.Warn("cannot export spans; dropping them until the collector recovers", "error", err)
	case err == nil && e.failing:
		e.log.Info("span export resumed")
	}
	e.failing = err != nil
	return nil
}

// decode returns a context whose parent span is the traceparent, and whether that is valid.
func decode(header []byte) (context.Context, bool) {
	ctx := propagation.TraceContext{}.Extract(context.Background(), propagation.MapCarrier{traceparent: string(header)})
	return ctx, trace.SpanContextFromContext(ctx).IsValid()
}

// encode returns the traceparent of the span in ctx.
func encode(ctx context.Context) []byte {
	carrier := propagation.MapCarrier{}
	propagation.TraceContext{}.Inject(ctx, carrier)
	return []byte(carrier[traceparent])
}
