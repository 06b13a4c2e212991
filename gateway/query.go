package gateway

import (
	"context"
	"errors"
	"fmt"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/gateway/answer"
	"github.com/granary-dev/granary/gateway/intake"
	"github.com/granary-dev/granary/grains"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// Bounds of queries.
const (
	// maxQueries run at once on a node. One that never ends holds its place until the process ends.
	maxQueries = 256
	// maxQueryTime is how long a caller without a deadline of its own waits for a query.
	maxQueryTime = time.Minute
	// maxReplyBytes is how long an answer may be.
	maxReplyBytes = 3 << 20
)

// queryRequest is a granary.v1.QueryRequest.
type queryRequest struct {
	request[granaryv1.QueryRequest]
}

func (r *queryRequest) decode(data []byte) {
	const jsonField = 5
	deep := false
	err := fields(data, func(number protowire.Number, typ protowire.Type, value []byte, _ uint64) error {
		deep = deep || number == jsonField && typ == protowire.BytesType && intake.DeepJSON(value)
		return nil
	})
	switch {
	case deep:
		r.refusal = intake.TooDeep("query")
	case err != nil:
		r.refusal = malformed(err)
	default:
		r.request.decode(data)
	}
}

// query is GrainService.Query: the handler runs here, on a copy of the state, so it can neither change nor delay the
// shard.
func (g *Gateway) query(ctx context.Context, in *queryRequest) (*granaryv1.QueryResponse, error) {
	req := in.msg
	if err := checkTenant(req); err != nil {
		return nil, err
	}
	kind, key, _, err := g.named(req.GetGrain())
	if err != nil {
		return nil, err
	}
	if _, known := granaryv1.StateFormat_name[int32(req.GetFormat())]; !known {
		return nil, answer.Invalid(answer.InvalidFormat, "format", "unknown state format %d", req.GetFormat())
	}
	q, question, r := g.intake.Question(kind, req)
	if r != nil {
		return nil, r
	}
	select {
	case g.queries <- struct{}{}:
	default:
		return nil, &answer.Refusal{Code: codes.ResourceExhausted, Reason: answer.QueriesOverloaded, RetryAfter: 50 * time.Millisecond,
			Message: fmt.Sprintf("the node is at its limit of %d concurrent queries; retry with backoff", maxQueries)}
	}
	ctx, cancel := context.WithTimeout(ctx, maxQueryTime)
	defer cancel()
	own := &stateRead{Get: actors.Get{Kind: kind, Key: key}, shared: q.ReadOnly()}
	now, err := g.readOwn(ctx, own, req)
	if err != nil {
		<-g.queries
		return nil, err
	}
	view := grains.View{Grain: grains.Ref{Kind: kind.Name, Key: key}, Seq: own.Seq, Now: now}
	done := make(chan queried, 1)
	go func() {
		defer func() { <-g.queries }()
		done <- ask(view.WithSource(g.source(ctx, req, own)), q, own, question)
	}()
	select {
	case out := <-done:
		return g.queryResponse(req, q, &own.Get, out)
	case <-ctx.Done():
		return nil, answer.Routing(ctx.Err()) // its goroutine ends when the handler does
	}
}

// readOwn reads the grain that a query names, and returns the query's time.
func (g *Gateway) readOwn(ctx context.Context, r *stateRead, req *granaryv1.QueryRequest) (now time.Time, err error) {
	switch at := req.GetAt().(type) {
	case *granaryv1.QueryRequest_AtSeq:
		if r.AtSeq = at.AtSeq; at.AtSeq == 0 { // the empty state; for the shard 0 means now
			return g.opts.Now().UTC(), nil
		}
	case *granaryv1.QueryRequest_AtTime:
		if r.AtTime, err = journalTime(at.AtTime); err != nil {
			return now, err
		}
	}
	r.start(g, req.GetStale())
	if err := r.wait(ctx); err != nil {
		return now, err
	}
	switch {
	case r.AtSeq != 0:
		now = time.UnixMicro(r.Time)
	case r.AtTime != 0:
		now = req.GetAtTime().AsTime()
	default:
		now = g.opts.Now()
	}
	return now.UTC(), nil
}

// queried is what came of a query.
type queried struct {
	msg   proto.Message
	reply []byte
	err   error
}

// ask runs a query's handler.
func ask(view *grains.View, q *grains.QueryType, own *stateRead, question proto.Message) queried {
	state, _, err := own.state()
	if err != nil {
		return queried{err: err}
	}
	msg, err := q.Ask(view, state, question)
	if err != nil {
		return queried{err: err}
	}
	reply, err := q.Reply.Append(nil, msg)
	if err == nil && len(reply) > maxReplyBytes {
		err = fmt.Errorf("the reply has %d bytes; at most %d are allowed", len(reply), maxReplyBytes)
	}
	return queried{msg, reply, err}
}

func (g *Gateway) queryResponse(req *granaryv1.QueryRequest, q *grains.QueryType, get *actors.Get, out queried) (*granaryv1.QueryResponse, error) {
	if reason, rejected := grains.Rejection(out.err); rejected {
		return nil, (&answer.Refusal{Code: codes.FailedPrecondition, Reason: answer.Rejected,
			Message: "the grain rejected the query: " + reason}).With("type", q.Name)
	}
	if refusal := (*answer.Refusal)(nil); errors.As(out.err, &refusal) {
		return nil, refusal // from reading another grain
	}
	if out.err != nil {
		if panicked := (*grains.Panicked)(nil); errors.As(out.err, &panicked) {
			g.log.Error("query handler panicked", "kind", get.Kind.Name, "key", get.Key, "query", q.Name, "panic",
				panicked.Value)
		}
		return nil, (&answer.Refusal{Code: codes.Internal, Reason: answer.QueryFailed,
			Message: fmt.Sprintf("query %s failed: %v", q.Name, out.err)}).With("type", q.Name)
	}
	resp := &granaryv1.QueryResponse{Grain: get.Kind.Name + "/" + get.Key, Seq: get.Seq, Position: answer.Position(get.Position), LogicVersion: get.Kind.Version}
	if req.GetFormat() != granaryv1.StateFormat_STATE_FORMAT_JSON {
		resp.Reply = &anypb.Any{TypeUrl: typeURL + q.Reply.Name, Value: out.reply}
	}
	if req.GetFormat() != granaryv1.StateFormat_STATE_FORMAT_PROTOBUF {
		resp.Json = toJSON(out.msg)
	}
	return resp, nil
}
