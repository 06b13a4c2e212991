package tracing

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
)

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
