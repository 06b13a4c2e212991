package gateway

import (
	"context"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/gateway/answer"
	"github.com/granary-dev/granary/gateway/intake"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/cluster/shardcall"
	"github.com/granary-dev/granary/internal/query/scan"
	"github.com/granary-dev/granary/internal/storage/retention"
)

// retryStarting is the retry delay that a starting node suggests.
const retryStarting = 100 * time.Millisecond

// NewStarting returns a gateway that can serve probes before its node has started. Catalog, Router and Cluster come
// from [Gateway.Attach] instead of the options. Until then API calls fail with UNAVAILABLE and the reason that
// Options.Ready gives; for the time hold they first wait for Attach, so that a quick restart fails no call.
func NewStarting(opts Options, hold time.Duration) *Gateway {
	opts.Cluster = struct{ Cluster }{} // registers ClusterService; awaitNode keeps calls away until Attach replaces it
	g := newGateway(opts)
	g.holdUntil = time.Now().Add(hold)
	return g
}

// Attach opens the API of a gateway from [NewStarting], also on existing connections. It must be called at most once.
func (g *Gateway) Attach(all *grains.Catalog, router routing.Router, cluster Cluster) {
	catalog := publicCatalog(all)
	g.opts.Catalog, g.opts.Router, g.opts.Cluster = catalog, router, cluster
	g.router, g.intake = router, intake.New(catalog, router.Table)
	g.shards = shardcall.Caller{Router: router}
	g.kinds, g.outputs = describeKinds(catalog), listStreams(catalog)
	g.scanner = &scan.Cluster{Catalog: all, Router: router, Now: g.opts.Now}
	g.policies = g.hiddenGrain(all, retention.Kind.Name, retention.RegistryKey)
	if g.guard != nil {
		g.watchRegistry(all)
	}
	if source, ok := cluster.(flowSource); ok {
		g.flow = source.Flow()
	}
	g.startSQL()
	g.startBroker(all)
	close(g.attached)
}

func (g *Gateway) isAttached() bool {
	select {
	case <-g.attached:
		return true
	default:
		return false
	}
}

func (g *Gateway) awaitNode(ctx context.Context) error {
	if g.isAttached() {
		return nil
	}
	hold := time.Until(g.holdUntil)
	if deadline, ok := ctx.Deadline(); ok {
		hold = min(hold, time.Until(deadline)/2) // leave time to receive NODE_STARTING and try another node
	}
	select {
	case <-g.attached:
		return nil
	case <-g.stopping:
		return answer.Stopping()
	case <-ctx.Done():
		return answer.Routing(ctx.Err())
	case <-time.After(hold):
		return g.starting()
	}
}

func (g *Gateway) starting() *answer.Refusal {
	message := "the node is starting"
	if err := g.opts.Ready(); err != nil {
		message += ": " + err.Error()
	}
	return &answer.Refusal{
		Code: codes.Unavailable, Reason: answer.NodeStarting, Message: message, RetryAfter: retryStarting,
	}
}
