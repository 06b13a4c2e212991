package tracing

import (
	"context"
	"crypto/rand"
	"encoding/binary"

	"github.com/cespare/xxhash/v2"
	"go.opentelemetry.io/otel/trace"

	"github.com/granary-dev/granary/internal/entry"
)

// turnID derives a turn's span ID from its journal position, so that the receiver of a send finds its parent from the
// record's cause. The trace field cannot carry it: verify requires that a send leaves the field unchanged.
// Nodes of different releases must agree on the result.
func turnID(dispatch trace.SpanID, at entry.Position) (id trace.SpanID) {
	b := binary.BigEndian.AppendUint64(dispatch[:], at.Lineage)
	b = binary.BigEndian.AppendUint64(b, at.Index)
	b = binary.BigEndian.AppendUint32(b, at.Ordinal)
	binary.BigEndian.PutUint64(id[:], max(xxhash.Sum64(b), 1))
	return id
}

// spanIDKey is the context key of the ID that the next span must have.
type spanIDKey struct{}

type idGenerator struct{}

func (g idGenerator) NewIDs(ctx context.Context) (id trace.TraceID, _ trace.SpanID) {
	_, _ = rand.Read(id[:]) // never fails
	return id, g.NewSpanID(ctx, id)
}

func (idGenerator) NewSpanID(ctx context.Context, _ trace.TraceID) trace.SpanID {
	id, ok := ctx.Value(spanIDKey{}).(trace.SpanID)
	if !ok {
		_, _ = rand.Read(id[:])
	}
	return id
}
