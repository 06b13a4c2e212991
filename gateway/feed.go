package gateway

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/granary-dev/granary/gateway/answer"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/base/problem"
	"github.com/granary-dev/granary/internal/broker"
	"github.com/granary-dev/granary/internal/kinds/queue"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

const (
	feedInterval   = time.Second
	maxFeedBackoff = 15 * time.Second
	feedWait       = time.Minute
	lagInterval    = 10 * time.Second
	// feedConsumer is the same on every node, so that a new leader can release its predecessor's leases.
	feedConsumer = "granary"
)

// startBroker serves messaging, and runs push subscriptions, sources and views until the gateway stops.
func (g *Gateway) startBroker(all *grains.Catalog) {
	g.broker = broker.New(all, g.router, broker.SystemClock{})
	g.broker.Admit, g.broker.Now = g.admitSource, g.opts.Now
	g.scanner.ExpiredBefore = g.broker.ExpiredBefore
	if source, ok := g.opts.Cluster.(interface{ Problems() *problem.Board }); ok {
		g.broker.Problems = source.Problems()
	}
	g.startViews()
	lag := &broker.LagMonitor{Broker: g.broker, Selects: g.leadsSubscription}
	failures := newFeedFailures()
	if g.opts.Metrics != nil {
		g.opts.Metrics.MustRegister(lag, failures)
	}
	if g.opts.Connectors != nil && g.opts.Metrics != nil {
		g.opts.Metrics.MustRegister(g.opts.Connectors)
	}
	if _, ok := all.Kind(queue.RegistryKind); ok {
		// The two lists come from different shards, and one may be unavailable.
		g.running.Go(func() { g.superviseFeeds(g.feeds, failures) })
		g.running.Go(func() { g.superviseFeeds(g.viewFeeds, failures) })
		g.running.Go(func() { g.sampleLag(lag) })
	}
}

func (g *Gateway) sampleLag(m *broker.LagMonitor) {
	ctx, cancel := g.untilStopping(context.Background())
	defer cancel()
	for pause := feedInterval; ctx.Err() == nil; pause = lagInterval {
		broker.SystemClock{}.Wait(ctx, nil, pause)
		m.Sample(ctx)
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

// feed is a push subscription, source or view.
type feed struct {
	typ     feedType
	subject string
	// run, the feeder, returns when its context ends or an error occurs.
	run func(ctx context.Context, b *broker.Broker, name string) error
	// recovered, if set, reports whether a running feeder is past its last failure.
	recovered func(context.Context) bool
}

// feeds returns the cluster's push subscriptions and sources by name.
func (g *Gateway) feeds(ctx context.Context) (map[string]feed, error) {
	all := map[string]feed{}
	pushed, err := g.broker.Pushed(ctx)
	for _, s := range pushed {
		all[s.Name] = feed{pushFeed, s.Name, g.push, nil}
	}
	if c := g.opts.Connectors; c != nil {
		for _, name := range c.Sources() {
			all[name] = feed{sourceFeed, name, c.RunSource, nil}
		}
	}
	return all, err
}

// viewFeeds returns the cluster's views. It relies on [Gateway.feeds] to keep the broker's topics current.
func (g *Gateway) viewFeeds(ctx context.Context) (map[string]feed, error) {
	if !g.broker.MayHaveViews() {
		return nil, nil
	}
	all := map[string]feed{}
	views, err := g.broker.Views(ctx)
	for _, d := range views {
		run := func(ctx context.Context, _ *broker.Broker, _ string) error { return g.runView(ctx, d) }
		recovered := func(ctx context.Context) bool { // a statement may run for minutes before it fails again
			state, err := g.broker.ViewState(ctx, d)
			return err == nil && state.Error == ""
		}
		all[fmt.Sprintf("view %s (%d)", d.Name, d.Id)] = feed{viewFeed, d.Name, run, recovered}
	}
	return all, err
}

func (g *Gateway) superviseFeeds(
	list func(context.Context) (map[string]feed, error), failures *prometheus.CounterVec,
) {
	ctx, cancel := g.untilStopping(context.Background())
	defer cancel()
	running := map[string]context.CancelFunc{}
	for ctx.Err() == nil {
		broker.SystemClock{}.Wait(ctx, nil, feedInterval)
		feeds, err := list(ctx)
		if err != nil {
			continue
		}
		stale := running
		running = map[string]context.CancelFunc{}
		for name, f := range feeds {
			if !g.leadsSubscription(name) {
				continue
			}
			if running[name] = stale[name]; running[name] == nil {
				feedCtx, stop := context.WithCancel(ctx)
				running[name] = stop
				g.running.Go(func() { g.keepFeeding(feedCtx, name, f, failures) })
			}
			delete(stale, name)
		}
		for _, stop := range stale {
			stop()
		}
	}
}

// keepFeeding restarts a feeder after errors, more slowly while they persist.
func (g *Gateway) keepFeeding(ctx context.Context, name string, f feed, failures *prometheus.CounterVec) {
	health := &feedHealth{feed: f, board: g.broker.Problems, failures: failures.WithLabelValues(string(f.typ), f.subject)}
	defer failures.DeleteLabelValues(string(f.typ), f.subject)
	defer health.clear()
	for backoff := feedInterval; ctx.Err() == nil; {
		start := time.Now()
		err := health.attempt(ctx, g.broker, name)
		if ctx.Err() != nil {
			return
		}
		if time.Since(start) > maxFeedBackoff {
			backoff = feedInterval
		}
		pause := cmp.Or(answer.Of(err).RetryAfter, feedInterval)
		if !transient(err) {
			pause, backoff = backoff, min(2*backoff, maxFeedBackoff)
			g.log.Warn("a push subscription, source or view failed", "name", name, "error", err, "retry_in", pause)
		}
		broker.SystemClock{}.Wait(ctx, nil, pause)
	}
}

func (g *Gateway) push(ctx context.Context, b *broker.Broker, name string) error {
	switch s, err := b.Settings(ctx, name); {
	case err != nil:
		return err
	case s.GetPush() == nil:
		return errors.New("the subscription was recreated without a destination")
	case s.GetKind() == nil && g.opts.Connectors == nil:
		return noConnectors()
	case s.GetKind() == nil:
		return g.opts.Connectors.RunSink(ctx, b, s)
	}
	_, err := b.Release(ctx, &pb.ReleaseRequest{Subscription: name, Consumer: feedConsumer})
	for err == nil && ctx.Err() == nil {
		err = b.Feed(ctx, name, feedConsumer, feedWait)
	}
	return err
}
