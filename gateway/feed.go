package gateway

import (
	"cmp"
	"context"
	"time"

	"github.com/granary-dev/granary/gateway/answer"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/broker"
	"github.com/granary-dev/granary/internal/broker/queue"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

const (
	feedInterval = time.Second
	feedWait     = time.Minute
	// feedConsumer is the same on every node, so that a new leader can release its predecessor's leases.
	feedConsumer = "granary"
)

// startBroker serves messaging, and delivers subscriptions to kinds until the gateway stops.
func (g *Gateway) startBroker(all *grains.Catalog) {
	g.broker = broker.New(all, g.router, broker.SystemClock{})
	if _, ok := all.Kind(queue.RegistryKind); ok {
		g.running.Go(g.superviseFeeds)
	}
}

// leadsSubscription picks one node for the background work of a name. Two may overlap during a leader change.
func (g *Gateway) leadsSubscription(name string) bool {
	if g.opts.Cluster == nil {
		return true
	}
	shard, leaders := g.router.Table().Shard("", queue.SubscriptionKind, name), g.opts.Cluster.Leaders()
	return shard <= uint64(len(leaders)) && leaders[shard-1].Node == g.opts.Cluster.View().Self
}

func (g *Gateway) superviseFeeds() {
	ctx, cancel := g.untilStopping(context.Background())
	defer cancel()
	running := map[string]context.CancelFunc{}
	for ctx.Err() == nil {
		broker.SystemClock{}.Wait(ctx, nil, feedInterval)
		pushed, err := g.broker.Pushed(ctx)
		if err != nil {
			continue
		}
		stale := running
		running = map[string]context.CancelFunc{}
		for _, s := range pushed {
			if s.GetKind() == nil || !g.leadsSubscription(s.Name) {
				continue
			}
			if running[s.Name] = stale[s.Name]; running[s.Name] == nil {
				feedCtx, stop := context.WithCancel(ctx)
				running[s.Name] = stop
				g.running.Go(func() { g.feed(feedCtx, s.Name) })
			}
			delete(stale, s.Name)
		}
		for _, stop := range stale {
			stop()
		}
	}
}

func (g *Gateway) feed(ctx context.Context, name string) {
	for ctx.Err() == nil {
		_, err := g.broker.Release(ctx, &pb.ReleaseRequest{Subscription: name, Consumer: feedConsumer})
		for err == nil && ctx.Err() == nil {
			err = g.broker.Feed(ctx, name, feedConsumer, feedWait)
		}
		if ctx.Err() != nil {
			return
		}
		pause := cmp.Or(answer.Of(err).RetryAfter, feedInterval)
		if r := answer.Of(err); r.RetryAfter == 0 && r.Reason != queue.UnknownSubscription {
			g.log.Warn("cannot deliver a subscription to its kind", "subscription", name, "error", err)
			pause = 10 * feedInterval
		}
		broker.SystemClock{}.Wait(ctx, nil, pause)
	}
}
