package main

import (
	"context"
	"fmt"

	"github.com/granary-dev/granary/internal/kinds/app/plan"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// smallGranary serves smallApp.
type smallGranary struct {
	*appCluster
	// emptyHeap is the live heap before the first payment.
	emptyHeap float64
}

func startSmallGranary(ctx context.Context, s *granaryServer) (server, error) {
	err := s.applyFirst(ctx, smallApp)
	if err != nil {
		return nil, err
	}
	heap, err := s.liveHeap(ctx)
	return &smallGranary{newAppCluster(s, smallSpec.App), heap}, err
}

func (s *smallGranary) decide(ctx context.Context, payments []payment) (decisions []decision, _ error) {
	request := &appv1.SendEventsRequest{App: s.app, Event: "payment", WaitAll: true}
	for _, p := range payments {
		request.Events = append(request.Events, p.json())
	}
	response, err := s.service.SendEvents(ctx, request)
	if err != nil {
		return nil, err
	}
	for _, answer := range response.Decisions {
		d := decision{outcome: answer.Outcome, rule: answer.Rule}
		for _, value := range answer.Row.GetValues() {
			d.values = append(d.values, plan.FromProto(value))
		}
		decisions = append(decisions, d)
	}
	return decisions, nil
}

func (s *smallGranary) read(ctx context.Context, keys []uint32) ([]total, error) {
	return s.totals(ctx, keys, firstWeek, "tries_7d", "spent_7d")
}

func (s *smallGranary) features(ctx context.Context, entity *appv1.EntitySpec, key string, at int64) ([]any, error) {
	return granaryFeatures{app: s.app, service: s.service}.read(ctx, entity, key, at)
}

func (s *smallGranary) stats(ctx context.Context) (*appv1.DecisionStats, error) {
	stats, err := s.service.GetAppStats(ctx, &appv1.GetAppStatsRequest{App: s.app})
	if err != nil {
		return nil, err
	}
	if len(stats.Decisions) != 1 || len(stats.Unavailable) > 0 {
		return nil, fmt.Errorf("counts of %d versions, want 1; unavailable: %q", len(stats.Decisions), stats.Unavailable)
	}
	return stats.Decisions[0], nil
}

func (s *smallGranary) decided(ctx context.Context) (int64, error) {
	stats, err := s.stats(ctx)
	return stats.GetTotal().GetCount(), err
}

// addFigures adds what only Granary has. A card's heap includes that of its device.
func (s *smallGranary) addFigures(ctx context.Context, r result) error {
	stats, err := s.stats(ctx)
	if err != nil {
		return err
	}
	r[degraded], r[refused] = float64(stats.Degraded.GetCount()), float64(s.refusals.Load())
	heap, err := s.liveHeap(ctx)
	if err != nil {
		return err
	}
	m, err := s.metrics(ctx)
	if err != nil {
		return err
	}
	resident := min(float64(s.v.keys), m.sum(grainsMetric)/2) // evicted cards must not make the others look small
	r[cardHeap] = (heap - s.emptyHeap) / max(resident, 1)
	return nil
}
