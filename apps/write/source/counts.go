package source

import (
	"context"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/granary-dev/granary/grains/app/kinds/sourcekind"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/internal/auth"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// The outcomes of an item, or of a delivery that could not be verified or unpacked.
const (
	accepted   = "accepted"
	duplicate  = "duplicate"
	ignored    = "ignored"
	filtered   = "filtered"
	conflict   = "conflict"
	refused    = "refused"
	unverified = "unverified"
)

const reportEvery = 5 * time.Second

var (
	outcomes  = []string{accepted, duplicate, ignored, filtered, conflict, refused, unverified}
	itemsDesc = prometheus.NewDesc("granary_app_source_items_total",
		"Items that this node received for a source of an app, by outcome.", []string{"app", "source", "outcome"}, nil)
)

type sourceID struct{ app, name, grain string }

// counts has this node's counts of the sources that exist. Its zero value is ready.
type counts struct {
	mu      sync.Mutex
	sources map[sourceID]*sourceCounts
}

type sourceCounts struct {
	byOutcome  map[string]int64
	unreported []*appv1.SourceCount
}

func (c *counts) add(s *Source, kind, outcome string) {
	kind = auth.RedactKeys(kind)
	kind = strings.ToValidUTF8(strings.Clone(kind[:min(len(kind), spec.MaxTypeBytes)]), "?")
	c.mu.Lock()
	defer c.mu.Unlock()
	id := sourceID{s.App, s.Name, s.grain}
	if c.sources == nil {
		c.sources = map[sourceID]*sourceCounts{}
	}
	if c.sources[id] == nil {
		c.sources[id] = &sourceCounts{byOutcome: map[string]int64{}}
	}
	c.sources[id].byOutcome[outcome]++
	sourcekind.AddSourceCount(&c.sources[id].unreported, &appv1.SourceCount{Type: kind, Outcome: outcome, Count: 1})
}

// take returns the unreported counts of an app, or of all for "". It includes the sources without any.
func (c *counts) take(name string) map[sourceID][]*appv1.SourceCount {
	c.mu.Lock()
	defer c.mu.Unlock()
	taken := map[sourceID][]*appv1.SourceCount{}
	for id, s := range c.sources {
		if name == "" || name == id.app {
			taken[id], s.unreported = s.unreported, nil
		}
	}
	return taken
}

func (c *counts) forget(id sourceID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.sources, id)
}

// Describe implements [prometheus.Collector].
func (s *Service) Describe(out chan<- *prometheus.Desc) { out <- itemsDesc }

// Collect implements [prometheus.Collector].
func (s *Service) Collect(out chan<- prometheus.Metric) {
	totals := map[[3]string]int64{} // a deleted app and its successor share their labels for a moment
	s.counts.mu.Lock()
	for id, c := range s.counts.sources {
		for _, outcome := range outcomes {
			totals[[3]string{id.app, id.name, outcome}] += c.byOutcome[outcome]
		}
	}
	s.counts.mu.Unlock()
	for labels, n := range totals {
		out <- prometheus.MustNewConstMetric(itemsDesc, prometheus.CounterValue, float64(n), labels[:]...)
	}
}

// Run reports this node's counts until ctx ends.
func (s *Service) Run(ctx context.Context) {
	for {
		s.Grains.Clock.Wait(ctx, nil, reportEvery)
		if ctx.Err() != nil {
			return
		}
		s.report(ctx, "")
	}
}

// report adds this node's counts of an app, or of all for "", to those of the cluster. It drops them if their shard is
// unavailable. It also forgets the counts and secrets of deleted sources.
func (s *Service) report(ctx context.Context, name string) {
	for id, counts := range s.counts.take(name) {
		current, err := s.Find(ctx, id.app, id.name)
		switch {
		case err != nil:
		case current == nil || current.grain != id.grain: // a report would bring back the grain of a deleted app
			s.counts.forget(id)
			s.secrets.Delete(id.grain)
		case len(counts) > 0:
			ctx, cancel := context.WithTimeout(ctx, readTimeout)
			_ = s.Grains.Ask(ctx, id.grain, &pb.SourceReport{Source: id.name, Counts: counts}, nil)
			cancel()
		}
	}
}

// Stats returns the cluster's counts for the sources of an app.
func (s *Service) Stats(ctx context.Context, name string) (stats []*appv1.SourceStats, _ error) {
	a, err := s.Apps.Load(ctx, name)
	if err != nil || len(a.Newest().Spec.Sources) == 0 {
		return nil, err
	}
	s.report(ctx, name)
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	state := &pb.Sources{}
	if err := s.Grains.Get(ctx, grainOf(a), state); err != nil {
		return nil, err
	}
	for _, declared := range a.Newest().Spec.Sources {
		stored := spec.Find(state.Sources, declared.Name)
		stats = append(stats, &appv1.SourceStats{Name: declared.Name, Verify: declared.Verify,
			Secrets: uint32(len(keysOf(declared, stored))), Counts: stored.GetCounts()})
	}
	return stats, nil
}
