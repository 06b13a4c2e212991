package rank

import (
	"context"
	"fmt"

	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/apps/serve/itemcheck"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/grains/system/importlog"
	"github.com/granary-dev/granary/internal/problem"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	importlogv1 "github.com/granary-dev/granary/proto/granary/importlog/v1"
)

// CheckItems is CatalogService.CheckItems.
func (s Catalogs) CheckItems(ctx context.Context, req *appv1.CheckItemsRequest) (*appv1.CheckItemsResponse, error) {
	if len(req.Events) > itemcheck.MaxEvents {
		return nil, answer.Invalid(registry.InvalidEvent, "events", "has %d events; at most %d are allowed",
			len(req.Events), itemcheck.MaxEvents)
	}
	for i, text := range req.Events {
		if fault := plan.CheckObject(text); fault != nil {
			return nil, registry.ErrInvalidEvent(fmt.Sprintf("events[%d]", i), fault)
		}
	}
	a, err := s.Apps.LoadFresh(ctx, req.App)
	if err != nil {
		return nil, err
	}
	if a.Event(req.Event) == nil {
		return nil, registry.Unknown(answer.UnknownEvent, "event", req.Event, spec.Names(a.Newest().Events))
	}
	return s.checker(a).Check(ctx, req)
}

// CheckRecent reports the fields whose latest events on this node name many items that are not in the catalogue.
func (s Catalogs) CheckRecent(ctx context.Context, board *problem.Board) {
	ctx, cancel := context.WithTimeout(ctx, itemcheck.Period)
	defer cancel()
	s.Ingest.Items.Check(ctx, board, func(name string) (itemcheck.Checker, error) {
		a, err := s.Apps.Load(ctx, name)
		switch {
		case err == nil:
			return s.checker(a), nil
		case answer.Of(err).Reason == answer.UnknownApp:
			return itemcheck.Checker{}, nil
		}
		return itemcheck.Checker{}, err
	})
}

func (s Catalogs) checker(a *registry.App) itemcheck.Checker {
	isUndone := func(ctx context.Context, id string) bool {
		key := importlog.SummaryPrefix("app/"+a.Active.Spec.App, a.State.Created) + id
		state := &importlogv1.Batch{}
		err := s.Apps.Grains.Get(ctx, importlog.Kind.Name+"/"+key, state)
		return err == nil && state.Summary.GetPhase() == importlogv1.Phase_PHASE_UNDONE
	}
	return itemcheck.Checker{Version: a.Active, GetFeatures: s.GetFeatures, ListItems: s.ListItems, IsUndone: isUndone}
}
