package gateway

import (
	"maps"
	"net/http"
	"slices"

	"google.golang.org/grpc"

	"github.com/granary-dev/granary/gateway/api"
	"github.com/granary-dev/granary/messaging/broker"
)

// Register adds a service before Serve.
func (g *Gateway) Register(s api.Service) { g.register(s.Methods()) }

// Registered lists the methods of the gRPC server and the patterns of the HTTP mux.
func (g *Gateway) Registered() (rpcs, patterns []string) {
	return slices.Sorted(maps.Keys(g.declaredAccess())), slices.Sorted(maps.Keys(g.routes.access))
}

// Broker returns what connectors write to.
func (g *Gateway) Broker() *broker.Broker { return g.publisher.broker }

// Servers lets a test add handlers that bypass the table of methods.
func (g *Gateway) Servers() (*grpc.Server, *http.ServeMux) { return g.grpc, &g.routes.mux }

// NewWithoutAuth serves TLS without access control, for tests of the transport.
func NewWithoutAuth(opts Options) *Gateway {
	g := newGateway(opts)
	g.guard = nil
	g.Attach(opts.Catalog, opts.Router, opts.Cluster)
	return g
}
