package ingest

import (
	"context"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/apps/stored/entities"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const maxMatchedIDs = 1000

// openedMethod returns the keys of the cases that have their event.
var openedMethod = shardcall.NewPeek("granary.entity.v1/Opened",
	func(p actors.Peeker, req *pb.InspectRequest) (*pb.InspectRequest, error) {
		opened := &pb.InspectRequest{}
		for _, key := range req.Keys {
			state, _, _, err := p.State(app.CaseKind, key)
			if err != nil {
				return nil, err
			}
			if c := state.(*pb.Case); c.Opened != nil && c.Retracted == 0 {
				opened.Keys = append(opened.Keys, key)
			}
		}
		return opened, nil
	})

// MatchLabels is LabelService.MatchLabels.
func (s *Service) MatchLabels(ctx context.Context, req *appv1.MatchLabelsRequest) (*appv1.MatchLabelsResponse, error) {
	if len(req.Ids) > maxMatchedIDs {
		return nil, answer.Invalid(registry.InvalidEvent, "ids", "must have at most %d elements", maxMatchedIDs)
	}
	a, err := s.Apps.LoadFresh(ctx, req.App)
	if err != nil {
		return nil, err
	}
	label := a.Active.Label(req.Label)
	if label == nil {
		return nil, registry.Unknown(registry.InvalidEvent, "label", req.Label, spec.Names(a.Active.Labels))
	}
	keys := make([]string, len(req.Ids))
	for i, id := range req.Ids {
		if !plan.ValidID(id) {
			return nil, answer.Invalid(registry.InvalidEvent, "ids", "must have at most %d bytes each, and no control "+
				"characters", plan.MaxIDBytes)
		}
		keys[i] = plan.CaseKey(req.App, label.Event, id)
	}
	err = s.Barrier.AwaitAll(ctx) // a case follows its event by a send
	if err == nil {
		keys, err = entities.FollowAliases(ctx, s.Grains, a.Active, keys...)
	}
	if err != nil {
		return nil, err
	}
	opened, err := s.openedCases(ctx, keys)
	if err != nil {
		return nil, err
	}
	res := &appv1.MatchLabelsResponse{}
	for i, key := range keys {
		if !opened[key] {
			res.Unmatched = append(res.Unmatched, uint32(i))
		}
	}
	return res, nil
}

// openedCases returns those of some cases that have their event.
func (s *Service) openedCases(ctx context.Context, keys []string) (map[string]bool, error) {
	responses, err := peekCases(ctx, s, openedMethod, keys)
	opened := map[string]bool{}
	for _, res := range responses {
		for _, key := range res.GetKeys() {
			opened[key] = true
		}
	}
	return opened, err
}
