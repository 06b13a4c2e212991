// Package feed runs the long-lived workers of a node: push subscriptions, Kafka sources, views and the work of
// apps. Each is a protoactor-go actor that is restarted after a failure.
//
// Invariant: a worker runs on the node that leads the shard of its name. Two may overlap during a leader change.
package feed

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/internal/actorsystem"
	"github.com/granary-dev/granary/internal/retry"
	"github.com/granary-dev/granary/messaging/broker"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
	viewv1 "github.com/granary-dev/granary/proto/granary/view/v1"
)

const (
	pullWait    = time.Minute
	lagInterval = 10 * time.Second
	// consumer is the same on every node, so that a new leader can release its predecessor's leases.
	consumer = "granary"
)

// Connectors are the workers that talk to external systems.
type Connectors interface {
	Sources() []string
	RunSink(context.Context, *broker.Broker, *pb.Subscription) error
	RunSource(ctx context.Context, b *broker.Broker, name string) error
}

// NoConnectors refuses a subscription that needs [Connectors].
func NoConnectors() error {
	return answer.Invalid(answer.InvalidSubscription, "push", "this binary has no connectors; build it with granary.Main")
}

// Config holds the dependencies of a [Service].
type Config struct {
	Broker *broker.Broker
	// Connectors may be nil.
	Connectors Connectors
	RunView    func(context.Context, *viewv1.Definition) error
	// Lists are further workers.
	Lists []List
	// Leads reports whether this node does the background work of a name.
	Leads  func(name string) bool
	Logger *slog.Logger
}

// Service starts and stops the workers as subscriptions, views and leaders change.
type Service struct {
	Config
	system   func() *actor.ActorSystem // most nodes never need one
	failures *prometheus.CounterVec
	lag      *broker.LagMonitor
}

// New returns a service that does not run yet.
func New(c Config) *Service {
	return &Service{c, sync.OnceValue(actorsystem.New), newFailures(),
		&broker.LagMonitor{Broker: c.Broker, Selects: c.Leads}}
}

// Metrics returns the collectors of worker failures and subscription lag.
func (s *Service) Metrics() []prometheus.Collector { return []prometheus.Collector{s.lag, s.failures} }

// Run returns when ctx has ended and all workers have stopped.
func (s *Service) Run(ctx context.Context) {
	var loops sync.WaitGroup
	// The lists come from different shards, and one may be unavailable.
	loops.Go(func() { s.reconcile(ctx, s.feeds) })
	loops.Go(func() { s.reconcile(ctx, s.views) })
	for _, list := range s.Lists {
		loops.Go(func() { s.reconcile(ctx, list.feeds) })
	}
	loops.Go(func() {
		for retry.Sleep(ctx, time.Second) {
			s.Broker.SampleFeeds(ctx)
		}
	})
	for pause := time.Second; retry.Sleep(ctx, pause); pause = lagInterval {
		s.lag.Sample(ctx)
	}
	loops.Wait()
}

// feed is the work of one worker.
type feed struct {
	typ     *Type
	subject string
	// run returns when its context ends or an error occurs.
	run func(context.Context) error
	// recovered, if set, reports whether a running worker is past its last failure.
	recovered func(context.Context) bool
}

// feeds returns the cluster's push subscriptions and sources by name.
func (s *Service) feeds(ctx context.Context) (map[string]feed, error) {
	all := map[string]feed{}
	pushed, err := s.Broker.Pushed(ctx)
	for _, p := range pushed {
		if name := broker.WorkerName(p); name != p.Name {
			all[name] = s.feedApp(broker.AppOf(p))
			continue
		}
		all[p.Name] = feed{pushFeed, p.Name, func(ctx context.Context) error { return s.push(ctx, p.Name) }, nil}
	}
	if c := s.Connectors; c != nil {
		for _, name := range c.Sources() {
			all[name] = feed{sourceFeed, name, func(ctx context.Context) error { return c.RunSource(ctx, s.Broker, name) }, nil}
		}
	}
	return all, err
}

// views returns the cluster's views. It relies on [Service.feeds] to keep the broker's topics current.
func (s *Service) views(ctx context.Context) (map[string]feed, error) {
	if !s.Broker.MayHaveViews() {
		return nil, nil
	}
	all := map[string]feed{}
	views, err := s.Broker.Views(ctx)
	for _, d := range views {
		run := func(ctx context.Context) error { return s.RunView(ctx, d) }
		recovered := func(ctx context.Context) bool { // a statement may run for minutes before it fails again
			state, err := s.Broker.ViewState(ctx, d)
			return err == nil && state.Error == ""
		}
		all[fmt.Sprintf("view %s (%d)", d.Name, d.Id)] = feed{viewFeed, d.Name, run, recovered}
	}
	return all, err
}

func (s *Service) push(ctx context.Context, name string) error {
	switch settings, err := s.Broker.Settings(ctx, name); {
	case err != nil:
		return err
	case settings.GetPush() == nil:
		return errors.New("the subscription was recreated without a destination")
	case settings.GetKind() == nil && s.Connectors == nil:
		return NoConnectors()
	case settings.GetKind() == nil:
		return s.Connectors.RunSink(ctx, s.Broker, settings)
	}
	_, err := s.Broker.Release(ctx, &pb.ReleaseRequest{Subscription: name, Consumer: consumer})
	for err == nil && ctx.Err() == nil {
		err = s.Broker.Feed(ctx, name, consumer, pullWait)
	}
	return err
}
