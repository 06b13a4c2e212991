package grain

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/intake"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/gateway/api"
	"github.com/granary-dev/granary/gateway/api/render"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/auth"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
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

// Queries runs the query handlers of grains.
type Queries struct {
	Intake *intake.Intake
	Shards shardcall.Caller
	Guard  *api.Guard
	Now    func() time.Time
	Log    *slog.Logger

	queries chan struct{} // has a value for each query that runs
	states  stateCache
}

// Methods implements [api.Service].
func (s *Queries) Methods() []api.Method {
	return []api.Method{
		api.CustomUnary[v1.QueryRequest](v1.GrainService_Query_FullMethodName, "Query", s.query).
			Needs(api.ReadGrain).LatencySensitive(),
	}
}

// Start makes the state cache.
func (s *Queries) Start() { s.queries, s.states = make(chan struct{}, maxQueries), newStateCache() }

// queryRequest is a granary.v1.QueryRequest.
type queryRequest struct {
	api.Request[v1.QueryRequest]
}

func (r *queryRequest) Decode(data []byte) {
	const jsonField = 5
	deep := false
	err := api.Fields(data, func(number protowire.Number, typ protowire.Type, value []byte, _ uint64) error {
		deep = deep || number == jsonField && typ == protowire.BytesType && intake.DeepJSON(value)
		return nil
	})
	switch {
	case deep:
		r.Refusal = intake.TooDeep("query")
	case err != nil:
		r.Refusal = api.Malformed(err)
	default:
		r.Request.Decode(data)
	}
}

// query is GrainService.Query: the handler runs here, on a copy of the state, so it can neither change nor delay the
// shard.
func (s *Queries) query(ctx context.Context, in *queryRequest) (*v1.QueryResponse, error) {
	req := in.Msg
	if err := api.CheckTenant(req); err != nil {
		return nil, err
	}
	kind, key, refusal := s.Intake.Grain("grain", req.GetGrain())
	if refusal != nil {
		return nil, refusal
	}
	if refusal := render.CheckFormat(req.GetFormat()); refusal != nil {
		return nil, refusal
	}
	q, question, r := s.Intake.Question(kind, req)
	if r != nil {
		return nil, r
	}
	select {
	case s.queries <- struct{}{}:
	default:
		return nil, &answer.Refusal{Code: codes.ResourceExhausted, Reason: answer.QueriesOverloaded,
			RetryAfter: 50 * time.Millisecond,
			Message:    fmt.Sprintf("the node is at its limit of %d concurrent queries; retry with backoff", maxQueries)}
	}
	ctx, cancel := context.WithTimeout(ctx, maxQueryTime)
	defer cancel()
	own := &stateRead{Get: actors.Get{Kind: kind, Key: key}, shared: q.ReadOnly()}
	now, err := s.readOwn(ctx, own, req)
	if err != nil {
		<-s.queries
		return nil, err
	}
	view := grains.View{Grain: grains.Ref{Kind: kind.Name, Key: key}, Seq: own.Seq, Now: now}
	done := make(chan queried, 1)
	go func() {
		defer func() { <-s.queries }()
		done <- ask(view.WithSource(s.source(ctx, req, own)), q, own, question)
	}()
	select {
	case out := <-done:
		return s.queryResponse(req, q, &own.Get, out)
	case <-ctx.Done():
		return nil, answer.Routing(ctx.Err()) // its goroutine ends when the handler does
	}
}

// readOwn reads the grain that a query names, and returns the query's time.
func (s *Queries) readOwn(ctx context.Context, r *stateRead, req *v1.QueryRequest) (now time.Time, err error) {
	switch at := req.GetAt().(type) {
	case *v1.QueryRequest_AtSeq:
		if r.AtSeq = at.AtSeq; at.AtSeq == 0 { // the empty state; for the shard 0 means now
			return s.Now().UTC(), nil
		}
	case *v1.QueryRequest_AtTime:
		if r.AtTime, err = journalTime(at.AtTime); err != nil {
			return now, err
		}
	}
	r.start(s, req.GetStale())
	if err := r.pending.Wait(ctx); err != nil {
		return now, err
	}
	switch {
	case r.AtSeq != 0:
		now = time.UnixMicro(r.Time)
	case r.AtTime != 0:
		now = req.GetAtTime().AsTime()
	default:
		now = s.Now()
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

func (s *Queries) queryResponse(
	req *v1.QueryRequest, q *grains.QueryType, get *actors.Get, out queried,
) (*v1.QueryResponse, error) {
	if reason, rejected := grains.Rejection(out.err); rejected {
		return nil, (&answer.Refusal{Code: codes.FailedPrecondition, Reason: answer.Rejected,
			Message: "the grain rejected the query: " + reason}).With("type", q.Name)
	}
	if refusal := (*answer.Refusal)(nil); errors.As(out.err, &refusal) {
		return nil, refusal // from reading another grain
	}
	if out.err != nil {
		if panicked := (*grains.Panicked)(nil); errors.As(out.err, &panicked) {
			s.Log.Error("query handler panicked", "kind", get.Kind.Name, "key", get.Key, "query", q.Name, "panic",
				panicked.Value, "stack", panicked.Stack)
		}
		return nil, (&answer.Refusal{Code: codes.Internal, Reason: answer.QueryFailed,
			Message: fmt.Sprintf("query %s failed: %v", q.Name, out.err)}).With("type", q.Name)
	}
	resp := &v1.QueryResponse{Grain: get.Kind.Name + "/" + get.Key, Seq: get.Seq,
		Position: answer.Position(get.Position), LogicVersion: get.Kind.Version}
	if req.GetFormat() != v1.StateFormat_STATE_FORMAT_JSON {
		resp.Reply = &anypb.Any{TypeUrl: typeURL + q.Reply.Name, Value: out.reply}
	}
	if req.GetFormat() != v1.StateFormat_STATE_FORMAT_PROTOBUF {
		resp.Json = render.JSON(out.msg)
	}
	return resp, nil
}

// source serves [grains.Read] for a query whose own grain was read as own. It uses ordinary reads, which nodes of
// every release answer.
func (s *Queries) source(ctx context.Context, req *v1.QueryRequest, own *stateRead) grains.Source {
	at := own.AtTime
	if _, bySeq := req.GetAt().(*v1.QueryRequest_AtSeq); bySeq {
		at = max(own.Time, 1) // 0 would mean the present
	}
	return func(ref grains.Ref) grains.PendingRead {
		kind, refusal := s.Intake.Kind("kind", ref.Kind)
		if refusal != nil {
			err := fmt.Errorf("it reads kind %q, which this binary lacks", answer.Text(ref.Kind, 64))
			return func() (proto.Message, int, error) { return nil, 0, err }
		}
		if t := (api.Target{Kind: ref.Kind, Prefix: ref.Key}); !s.Guard.Visible(ctx, t) {
			// Only the first failed read is awaited, so the query is audited once.
			return func() (proto.Message, int, error) { return nil, 0, s.Guard.Authorize(ctx, auth.Read, t) }
		}
		r := &stateRead{Get: actors.Get{Kind: kind, Key: ref.Key, AtTime: at}, shared: own.shared}
		r.start(s, req.GetStale())
		return func() (proto.Message, int, error) {
			if err := r.pending.Wait(ctx); err != nil {
				return nil, 0, whileReading(ref, err)
			}
			return r.state()
		}
	}
}

// whileReading names the grain in a refusal and keeps its code, by which clients decide to retry.
func whileReading(ref grains.Ref, err error) error {
	var refusal *answer.Refusal
	if !errors.As(err, &refusal) {
		return err
	}
	named := *refusal
	named.Message = fmt.Sprintf("reading %s: %s", ref, refusal.Message)
	return &named
}
