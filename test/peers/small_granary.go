package main

import (
	"context"
	"fmt"

	"github.com/granary-dev/granary/grains/app/plan"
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
	return &smallGranary{appCluster: newAppCluster(s, smallSpec.App), emptyHeap: heap}, err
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

// counts returns the decisions of all versions, and how many of them were degraded.
func (s *smallGranary) counts(ctx context.Context) (all, degraded int64, _ error) {
	stats, err := s.service.GetAppStats(ctx, &appv1.GetAppStatsRequest{App: s.app})
	if err != nil {
		return 0, 0, err
	}
	if len(stats.Unavailable) > 0 {
		return 0, 0, fmt.Errorf("unavailable counts: %q", stats.Unavailable)
	}
	for _, version := range stats.Decisions {
		all += version.Total.GetCount()
		degraded += version.Degraded.GetCount()
	}
	return all, degraded, nil
}

func (s *smallGranary) decided(ctx context.Context) (int64, error) {
	all, _, err := s.counts(ctx)
	return all, err
}

// degradedOf waits until the app has counted this many decisions, and returns how many were degraded.
func (s *smallGranary) degradedOf(ctx context.Context, decisions int64) (degraded int64, err error) {
	err = s.host.await(ctx, func(ctx context.Context) (err error) {
		var all int64
		all, degraded, err = s.counts(ctx)
		if err == nil && all < decisions {
			err = fmt.Errorf("%d of %d decisions are counted", all, decisions)
		}
		return err
	})
	return degraded, err
}

// resetCounts leaves the history, which is sent at full speed, out of the degraded decisions and the refusals.
func (s *smallGranary) resetCounts(ctx context.Context, decisions int64) (err error) {
	s.refusals.Store(0)
	s.degradedBefore, err = s.degradedOf(ctx, decisions)
	return err
}

// addFigures adds what only Granary has. A card's heap includes that of its device.
func (s *smallGranary) addFigures(ctx context.Context, r result, decisions int64) error {
	count, err := s.degradedOf(ctx, decisions)
	if err != nil {
		return err
	}
	r[degraded], r[refused] = float64(count-s.degradedBefore), float64(s.refusals.Load())
	heap, err := s.liveHeap(ctx)
	if err != nil {
		return err
	}
	r[cardHeap] = (heap - s.emptyHeap) / float64(s.v.keys)
	return nil
}
