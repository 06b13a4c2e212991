package tracing

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"

	sdk "go.opentelemetry.io/otel/sdk/trace"
)

func TestMalformedResourceAttributesAreAWarning(t *testing.T) {
	t.Setenv("OTEL_RESOURCE_ATTRIBUTES", "team=risk,oops,")
	var log strings.Builder
	tracer, err := New(t.Context(), Options{Endpoint: "http://127.0.0.1:0", SampleRatio: 1,
		Logger: slog.New(slog.NewTextHandler(&log, nil))})
	if err != nil {
		t.Fatal(err)
	}
	defer tracer.Close()
	_, span := tracer.spans.Start(t.Context(), "never exported")
	attributes := span.(sdk.ReadOnlySpan).Resource().String()
	if !strings.Contains(log.String(), "level=WARN") || !strings.Contains(attributes, "team=risk") ||
		!strings.Contains(attributes, "service.name=granary") {
		t.Errorf("attributes %s, log %q", attributes, log.String())
	}
}

func TestMalformedHeadersAreRefusedWithoutQuotingThem(t *testing.T) {
	for headers, valid := range map[string]bool{
		"": true, "a=1, Authorization=Basic%20secret==": true,
		"Authorization: Bearer secret": false, "Authorization: Basic secret==": false, "a=1,key=secret%": false,
	} {
		t.Setenv("OTEL_EXPORTER_OTLP_HEADERS", headers)
		tracer, err := New(t.Context(), Options{Endpoint: "http://127.0.0.1:0", Logger: slog.Default()})
		if err == nil {
			tracer.Close()
		}
		if (err == nil) != valid || strings.Contains(fmt.Sprint(err), "secret") {
			t.Errorf("%q: %v", headers, err)
		}
	}
}
