package gateway

import (
	"context"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/apps"
	"github.com/granary-dev/granary/apps/write/outbox"
	"github.com/granary-dev/granary/cluster/history/published"
	"github.com/granary-dev/granary/cluster/history/scan"
	"github.com/granary-dev/granary/cluster/replication/lookup"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/intake"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/gateway/api"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/pace"
	"github.com/granary-dev/granary/internal/problem"
	"github.com/granary-dev/granary/messaging/broker"
)

// retryStarting is the retry delay that a starting node suggests.
const retryStarting = 100 * time.Millisecond

// NewStarting returns a gateway that can serve probes before its node has started. Catalog, Router and Cluster come
// from [Gateway.Attach] instead of the options. Until then API calls fail with UNAVAILABLE and the reason that
// Options.Ready gives; for the time hold they first wait for Attach, so that a quick restart fails no call.
func NewStarting(opts Options, hold time.Duration) *Gateway {
	opts.Cluster = struct{ Cluster }{} // registers ClusterService; awaitNode keeps calls away until Attach
	g := newGateway(opts)
	g.holdUntil = time.Now().Add(hold)
	return g
}

// SetLastCopy lets the gateway use its node's copy of an app whose shard is unavailable. Call it before
// [Gateway.Attach].
func (g *Gateway) SetLastCopy(last apps.LastCopy) { g.lastCopy = last }

// Attach opens the API of a gateway from [NewStarting], also on existing connections. It must be called at most once.
func (g *Gateway) Attach(all *grains.Catalog, router routing.Router, cluster Cluster) {
	b := &g.wiring.backend
	*b = backend{all: all, catalog: publicCatalog(all), shards: shardcall.Caller{Router: router}, cluster: cluster,
		broker: broker.New(all, router, shardcall.SystemClock{}), apps: apps.New(all, router, shardcall.SystemClock{})}
	b.broker.Apps = b.apps.Ingest
	b.broker.AwaitSends = b.apps.Barrier.AwaitAll
	b.broker.AppSources = b.apps.Sources
	b.broker.Timers = b.apps.Timers.Counted
	b.apps.Ingest.Feeds = b.broker.CachedFeeds
	b.apps.Registry.Now = g.opts.Now
	b.apps.Registry.StartClock = b.broker.StartClock
	b.apps.Registry.LastCopy = g.lastCopy
	b.apps.Registry.CheckEndpoints = b.apps.Outbox.CheckEndpoints
	if source, ok := g.opts.Connectors.(outbox.Connectors); ok {
		b.apps.Outbox.Client = source.Endpoints()
	}
	b.intake = intake.New(b.catalog, router.Table)
	b.scanner = &scan.Cluster{Catalog: all, Router: router, Now: g.opts.Now,
		ExpiredBefore: func(ctx context.Context, s published.Selector) int64 {
			return b.broker.ExpiredBefore(ctx, broker.Source{Selector: s})
		}}
	pub := g.publisher
	pub.guard, pub.router, pub.intake, pub.broker, pub.apps = g.guard, router, b.intake, b.broker, b.apps
	b.ask, b.broker.Admit, b.broker.Now = pub.askHidden(all), pub.admitSource, g.opts.Now
	b.apps.Ingest.Paced = func(app string) routing.Router { return pacedRouter{router, pub, broker.FeederName(app)} }
	if source, ok := cluster.(flowSource); ok {
		pub.flow = source.Flow()
		g.port.flow.Store(pub.flow)
	}
	if source, ok := cluster.(interface{ Budget() pace.Budget }); ok {
		b.budget, pub.background = source.Budget(), source.Budget()
	}
	if source, ok := cluster.(interface{ Lookups() *lookup.Reader }); ok {
		b.apps.Registry.Kept = source.Lookups()
	}
	b.tasks, _ = cluster.(shardcall.Tasks)
	if b.tasks != nil {
		b.apps.Registry.ConfirmCopiesWith(b.tasks)
		b.broker.ShareProgress(b.tasks)
	}
	if source, ok := cluster.(interface{ Problems() *problem.Board }); ok {
		b.broker.Problems = source.Problems()
	}
	if g.opts.Metrics != nil {
		g.opts.Metrics.MustRegister(b.apps.Registry, b.apps.Sources)
	}
	if g.guard != nil {
		g.guard.Catalog = b.catalog
	}
	for _, start := range g.wiring.starts {
		start()
	}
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
	case <-g.life.Stopping:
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

// publicCatalog omits the hidden kinds, so that no handler can expose them, with or without TLS.
func publicCatalog(all *grains.Catalog) *grains.Catalog { return all.Without(api.HiddenKind) }
