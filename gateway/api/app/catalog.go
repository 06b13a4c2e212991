package app

import (
	"context"

	"github.com/granary-dev/granary/apps/serve/rank"
	"github.com/granary-dev/granary/gateway/api"
	"github.com/granary-dev/granary/internal/auth"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// Catalogs serves CatalogService.
type Catalogs struct{ Catalogs rank.Catalogs }

// Methods implements [api.Service].
func (s *Catalogs) Methods() []api.Method {
	return []api.Method{
		api.Unary(appv1.CatalogService_ListItems_FullMethodName, "ListItems", s.listItems).Needs(readApp),
		api.Unary(appv1.CatalogService_RemoveItems_FullMethodName, "RemoveItems", s.removeItems).
			Needs(api.Access{Action: auth.Publish, Target: appTarget}).HoldsShutdown(),
		api.Unary(appv1.CatalogService_ReportFeed_FullMethodName, "ReportFeed", s.reportFeed).
			Needs(api.Access{Action: auth.Publish, Target: appTarget}).HoldsShutdown(),
		api.Unary(appv1.CatalogService_CheckItems_FullMethodName, "CheckItems", s.checkItems).Needs(Publish),
	}
}

func (s *Catalogs) listItems(ctx context.Context, req *appv1.ListItemsRequest) (*appv1.ListItemsResponse, error) {
	return s.Catalogs.ListItems(ctx, req)
}

func (s *Catalogs) removeItems(ctx context.Context, req *appv1.RemoveItemsRequest) (*appv1.RemoveItemsResponse, error) {
	return s.Catalogs.RemoveItems(ctx, req)
}

func (s *Catalogs) reportFeed(ctx context.Context, req *appv1.ReportFeedRequest) (*appv1.ReportFeedResponse, error) {
	return s.Catalogs.ReportFeed(ctx, req)
}

func (s *Catalogs) checkItems(ctx context.Context, req *appv1.CheckItemsRequest) (*appv1.CheckItemsResponse, error) {
	return s.Catalogs.CheckItems(ctx, req)
}
