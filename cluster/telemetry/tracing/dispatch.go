package tracing

import (
	"context"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing"
)

// WrapRouter returns a router that attaches trace contexts to sampled events. Its spans last until the shard answers,
// so they cover forwarding, queueing and the commit.
func (t *Tracer) WrapRouter(next routing.Router) routing.Router { return router{next, t.spans} }

type router struct {
	routing.Router
	spans trace.Tracer
}

func (r router) Publish(ctx context.Context, shard uint64, b *actors.Batch, wait bool) error {
	spans := r.start(withCaller(ctx), shard, b.Events)
	if len(spans) == 0 {
		return r.Router.Publish(ctx, shard, b, wait)
	}
	done := b.Done
	end := func(code codes.Code, description string) {
		b.Done = done // the gateway reuses batches
		for _, span := range spans {
			span.SetStatus(code, description)
			span.End()
		}
	}
	b.Done = func(b *actors.Batch) {
		if b.Refused == actors.Folded {
			end(codes.Unset, "")
		} else {
			end(codes.Error, b.Refused.String())
		}
		done(b)
	}
	err := r.Router.Publish(ctx, shard, b, wait)
	if err != nil {
		end(codes.Error, err.Error())
	}
	return err
}

// start opens one span for each distinct sampled parent among the events. An event's own traceparent overrides the
// call's, because a relay may batch events of many traces.
func (r router) start(call context.Context, shard uint64, events []actors.Event) (spans []trace.Span) {
	contexts := map[string][]byte{} // by traceparent header; nil if not sampled
	for i := range events {
		header := ownParent(&events[i])
		encoded, seen := contexts[string(header)]
		if !seen {
			parent, own := decode(header)
			if !own {
				parent = call
			}
			if ctx, span := r.spans.Start(parent, "dispatch", trace.WithSpanKind(trace.SpanKindProducer)); span.IsRecording() {
				span.SetAttributes(shardAttribute(shard), attribute.Int("granary.batch.events", len(events)))
				if link := trace.LinkFromContext(call); own && link.SpanContext.IsSampled() {
					span.AddLink(link)
				}
				spans, encoded = append(spans, span), encode(ctx)
			}
			contexts[string(header)] = encoded
		}
		events[i].Trace = encoded
	}
	return spans
}

func ownParent(e *actors.Event) []byte {
	for _, h := range e.Headers {
		if string(h.Name) == traceparent {
			return h.Value
		}
	}
	return nil
}

func shardAttribute(shard uint64) attribute.KeyValue {
	return attribute.Int64("granary.shard", int64(shard))
}
