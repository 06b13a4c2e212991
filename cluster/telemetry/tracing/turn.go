package tracing

import (
	"context"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"

	"github.com/granary-dev/granary/internal/entry"
)

// StartTurn implements actors.Tracer. Payloads and failure reasons stay out of spans, since they hold users' data.
func (t *Tracer) StartTurn(shard uint64, at entry.Position, rec *entry.Record) func(entry.Type) {
	ctx, ok := decode(rec.Trace)
	if !ok {
		return func(entry.Type) {}
	}
	dispatch := trace.SpanContextFromContext(ctx)
	if !rec.Cause.IsZero() {
		ctx = trace.ContextWithSpanContext(ctx, dispatch.WithSpanID(turnID(dispatch.SpanID(), rec.Cause)))
	}
	ctx = context.WithValue(ctx, spanIDKey{}, turnID(dispatch.SpanID(), at))
	_, span := t.spans.Start(ctx, "turn "+rec.Kind, trace.WithSpanKind(trace.SpanKindConsumer), trace.WithAttributes(
		shardAttribute(shard),
		attribute.String("granary.grain", rec.Kind+"/"+string(rec.Key)),
		attribute.String("granary.event", rec.Event),
		attribute.Int64("granary.seq", int64(rec.Seq)),
	))
	return func(result entry.Type) {
		outcome := "applied"
		switch result {
		case entry.Void:
			outcome = "rejected"
		case entry.DeadLetter:
			outcome = "dead_letter"
			span.SetStatus(codes.Error, "dead letter")
		}
		span.SetAttributes(attribute.String("granary.outcome", outcome))
		span.End()
	}
}
