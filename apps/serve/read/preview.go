package read

import (
	"context"

	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/eval"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/ranking"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Preview is AppService.PreviewEvent.
func (s *Service) Preview(ctx context.Context, req *appv1.PreviewEventRequest) (*appv1.PreviewEventResponse, error) {
	var res *appv1.PreviewEventResponse
	err := s.withApp(ctx, req.App, func(a *registry.App) (revision uint64, err error) {
		event := a.Active.Event(req.Event)
		if event == nil && a.Event(req.Event) != nil {
			return 0, a.ErrPending(answer.UnknownEvent, "event", req.Event)
		} else if event == nil {
			return 0, registry.Unknown(answer.UnknownEvent, "event", req.Event, spec.Names(a.Active.Events))
		}
		fields, fault := event.Check(req.Json, s.Apps.Now())
		if fault == nil {
			fault = event.CheckLive(fields)
		}
		if fault != nil {
			return 0, registry.ErrInvalidEvent("json", fault)
		}
		res = &appv1.PreviewEventResponse{Version: a.Active.Number, Row: &appv1.FeatureRow{}}
		row, lists, revision, err := s.Row(ctx, a, event, fields)
		if err != nil {
			return 0, err
		}
		for i, c := range event.Columns {
			if !event.IsRead(i) {
				res.Features = append(res.Features, c.Name)
				plan.Append(res.Row, row.Values[i], row.Precisions[i])
			}
		}
		if event.Decider != nil {
			in := plan.Input{ID: event.ID(fields), Owner: event.OwnerKey(fields, 0), Row: row.Values,
				Precisions: row.Precisions, Lists: lists}
			res.Decision, err = s.previewDecision(ctx, event.Decider, in)
		}
		// Without the items that its list needs, a request still has features.
		if len(req.Why) > 0 || req.Variant != "" || event.Ranker != nil && !ranking.LacksItems(event.Ranker, req.Json) {
			res.Ranking, res.Missing, err = s.Rankings.Preview(ctx, a, req)
		}
		return revision, err
	})
	return res, err
}

// Row returns all columns of an event that arrives now, the lists that they have used, and the newest revision that
// one of its entities knows.
func (s *Service) Row(ctx context.Context, a *registry.App, event *plan.Event, fields plan.Row,
) (row eval.Row, _ *plan.Lists, revision uint64, _ error) {
	keys := event.AppendGrainKeys(nil, fields)
	store, revision, err := s.readTargets(ctx, a, event, fields, keys)
	if err != nil {
		return row, nil, 0, err
	}
	lists, err := s.Lists.Read(ctx, a.Active.Spec)
	if err != nil {
		return row, nil, 0, err
	}
	row.Reset(event, event.DefaultTime(fields, s.Apps.Now().UnixMicro()))
	row.Assemble(event, keys, store, lists)
	return row, lists, revision, nil
}

// readTargets reads the features of an event's entities, and returns the newest revision that one of them knows.
func (s *Service) readTargets(ctx context.Context, a *registry.App, event *plan.Event, fields plan.Row, keys []string,
) (_ previewStore, newest uint64, _ error) {
	now := s.Apps.Now().UnixMicro()
	at := event.Time(fields, now)
	waits := make([]func(context.Context) (*pb.ReadResponse, error), len(event.Targets))
	for i, t := range event.Targets {
		if key := keys[i]; key != "" {
			read := &pb.ReadRequest{Keys: []string{key}, Queries: t.QueriesFor(false), At: at, Now: at == now,
				Arrived: now}
			waits[i] = s.startRead(a.Layout(t.GrainName()), read)
		}
	}
	store := previewStore{}
	for i, wait := range waits {
		if wait == nil {
			continue
		}
		res, err := wait(ctx)
		if err != nil {
			return nil, 0, err
		}
		store[keys[i]] = res.Rows[0]
		newest = max(newest, res.Revision)
	}
	return store, newest, nil
}

// previewStore is an [eval.Store] with the features of each grain key.
type previewStore map[string]*appv1.FeatureRow

func (s previewStore) Read(_ *plan.Target, key string, features eval.Row) {
	for i, value := range s[key].Values {
		features.Values[i] = plan.FromProto(value)
	}
	for _, i := range s[key].Approximate {
		features.Precisions[i] = aggregate.Approximate
	}
	for _, i := range s[key].Incomplete {
		features.Precisions[i] = aggregate.Incomplete
	}
	for _, i := range s[key].Cut {
		features.Precisions[i] = aggregate.Cut
	}
}

// previewDecision completes an input with the current models, and decides on it.
func (s *Service) previewDecision(ctx context.Context, d *plan.Decider, in plan.Input) (_ *appv1.Decision, err error) {
	in.Models, err = s.Apps.Models(ctx, d)
	if err != nil {
		return nil, err
	}
	return d.Decide(in), nil
}
