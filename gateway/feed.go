package gateway

import (
	"context"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/base/problem"
	"github.com/granary-dev/granary/internal/broker"
	"github.com/granary-dev/granary/internal/broker/feed"
	"github.com/granary-dev/granary/internal/cluster/shardcall"
	"github.com/granary-dev/granary/internal/kinds/queue"
)

// startBroker serves messaging, and runs push subscriptions, sources and views until the gateway stops.
func (g *Gateway) startBroker(all *grains.Catalog) {
	g.broker = broker.New(all, g.router, shardcall.SystemClock{})
	g.broker.Admit, g.broker.Now = g.admitSource, g.opts.Now
	g.scanner.ExpiredBefore = g.broker.ExpiredBefore
	if source, ok := g.opts.Cluster.(interface{ Problems() *problem.Board }); ok {
		g.broker.Problems = source.Problems()
	}
	g.startViews()
	workers := feed.New(feed.Config{Broker: g.broker, Connectors: g.opts.Connectors, RunView: g.views.Run,
		Leads: g.leadsSubscription, Logger: g.log})
	if g.opts.Metrics != nil {
		g.opts.Metrics.MustRegister(workers.Metrics()...)
	}
	if g.opts.Connectors != nil && g.opts.Metrics != nil {
		g.opts.Metrics.MustRegister(g.opts.Connectors)
	}
	if _, ok := all.Kind(queue.RegistryKind); ok {
		g.running.Go(func() {
			ctx, cancel := g.untilStopping(context.Background())
			defer cancel()
			workers.Run(ctx)
		})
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
