package tracing

import (
	"context"
	"strings"

	"go.opentelemetry.io/otel/attribute"
	otelcodes "go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

// Intercept is a unary interceptor that gives each API call a server span.
func (t *Tracer) Intercept(ctx context.Context, req any, info *grpc.UnaryServerInfo, h grpc.UnaryHandler) (any, error) {
	if !strings.HasPrefix(info.FullMethod, "/granary.") { // health checks
		return h(ctx, req)
	}
	ctx, span := t.spans.Start(withCaller(ctx), info.FullMethod[1:], trace.WithSpanKind(trace.SpanKindServer))
	defer span.End()
	res, err := h(ctx, req)
	code := status.Code(err)
	span.SetAttributes(attribute.Int("rpc.grpc.status_code", int(code)))
	switch code {
	case codes.Unknown, codes.DeadlineExceeded, codes.Unimplemented, codes.Internal, codes.Unavailable, codes.DataLoss:
		span.SetStatus(otelcodes.Error, code.String()) // not the message, which may quote a payload
	}
	return res, err
}

// withCaller makes the span in the request's metadata the parent, unless ctx already has a span.
func withCaller(ctx context.Context) context.Context {
	if trace.SpanContextFromContext(ctx).IsValid() {
		return ctx
	}
	parents := metadata.ValueFromIncomingContext(ctx, traceparent)
	if len(parents) != 1 {
		return ctx
	}
	state := strings.Join(metadata.ValueFromIncomingContext(ctx, "tracestate"), ",")
	return propagation.TraceContext{}.Extract(ctx, propagation.MapCarrier{traceparent: parents[0], "tracestate": state})
}
