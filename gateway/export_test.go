package gateway

import (
	"context"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/gateway/answer"
	"github.com/granary-dev/granary/internal/broker"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
)

const AppliedPath = "/test.ShardService/Applied"

// applied is all the code of a new RPC, which returns the applied index of a grain's shard.
var applied = shardRead(AppliedPath, "Applied",
	func(_ *Gateway, ctx context.Context, req *v1.GetRequest, call shardCall[v1.GetRequest, v1.GetResponse]) (*v1.GetResponse, error) {
		return call.onGrain(ctx, req.GetGrain())
	},
	func(s *actors.Shard, req *v1.GetRequest) (*v1.GetResponse, error) {
		if req.GetAtSeq() > s.Applied() {
			r := answer.InvalidCode(codes.OutOfRange, "NOT_APPLIED", "at_seq", "is too high")
			r.RetryAfter = time.Second
			return nil, r.With("wanted", strconv.FormatUint(req.GetAtSeq(), 10))
		}
		return &v1.GetResponse{Grain: req.GetGrain(), Seq: s.Applied()}, nil
	})

// DeclareApplied adds the row to the table for one test, which must not be parallel.
func DeclareApplied(t *testing.T) {
	before := methods
	methods = append(slices.Clone(methods), applied)
	t.Cleanup(func() { methods = before })
}

// Registered lists the methods of the gRPC server and the patterns of the HTTP mux.
func (g *Gateway) Registered() (rpcs, patterns []string) {
	return slices.Sorted(maps.Keys(g.declaredAccess())), slices.Sorted(maps.Keys(g.routes.access))
}

// Broker returns what connectors write to.
func (g *Gateway) Broker() *broker.Broker { return g.broker }

// Servers lets a test add handlers that bypass the table of methods.
func (g *Gateway) Servers() (*grpc.Server, *http.ServeMux) { return g.grpc, &g.routes.mux }

// NewWithoutAuth serves TLS without access control, for tests of the transport.
func NewWithoutAuth(opts Options) *Gateway {
	g := newGateway(opts)
	g.guard = nil
	g.Attach(opts.Catalog, opts.Router, opts.Cluster)
	return g
}
