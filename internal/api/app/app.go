// Package app serves AppService.
package app

import (
	"context"

	"github.com/granary-dev/granary/internal/api"
	"github.com/granary-dev/granary/internal/apps"
	"github.com/granary-dev/granary/internal/auth"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

var (
	adminApp   = api.Access{Action: auth.Admin}
	readApp    = api.Access{Action: auth.Read}
	publishApp = api.Access{Action: auth.Publish}
)

// Service serves AppService.
type Service struct {
	Apps  *apps.Service
	Guard *api.Guard
	Life  *api.Lifecycle
}

// Methods implements [api.Service].
func (s *Service) Methods() []api.Method {
	return []api.Method{
		api.Unary(appv1.AppService_ApplyApp_FullMethodName, "ApplyApp", s.applyApp).Needs(adminApp).HoldsShutdown(),
		api.Unary(appv1.AppService_ListApps_FullMethodName, "ListApps", s.listApps).Needs(api.AnyRole),
		api.Unary(appv1.AppService_GetApp_FullMethodName, "GetApp", s.getApp).Needs(readApp),
		api.Unary(appv1.AppService_GetAppVersion_FullMethodName, "GetAppVersion", s.getAppVersion).Needs(readApp),
		api.Unary(appv1.AppService_DeleteApp_FullMethodName, "DeleteApp", s.deleteApp).Needs(adminApp).HoldsShutdown(),
		api.Unary(appv1.AppService_SendEvents_FullMethodName, "SendEvents", s.sendEvents).
			Needs(publishApp).HoldsShutdown(),
		api.Unary(appv1.AppService_GetFeatures_FullMethodName, "GetFeatures", s.getFeatures).Needs(readApp),
		api.Unary(appv1.AppService_PreviewEvent_FullMethodName, "PreviewEvent", s.previewEvent).Needs(readApp),
	}
}

func (s *Service) applyApp(ctx context.Context, req *appv1.ApplyAppRequest) (*appv1.ApplyAppResponse, error) {
	spec, err := apps.Parse(req.Source)
	if err != nil {
		return nil, err
	}
	author := ""
	if s.Guard != nil {
		author = api.CallerOf(ctx).Principal.String()
	}
	return s.Apps.Apply(ctx, req, spec, author)
}

func (s *Service) listApps(ctx context.Context, _ *appv1.ListAppsRequest) (*appv1.ListAppsResponse, error) {
	index, err := s.Apps.Index(ctx)
	if err != nil {
		return nil, err
	}
	res := &appv1.ListAppsResponse{}
	for _, listing := range index {
		a, err := s.Apps.Read(ctx, listing.Name)
		if err != nil {
			return nil, err
		} else if a.App == nil && !a.State.Deleting {
			continue
		}
		status, err := s.status(ctx, listing.Name, a)
		if err != nil {
			return nil, err
		}
		for _, v := range []*appv1.AppVersion{status.Active, status.Pending} {
			if v != nil {
				v.Source = ""
			}
		}
		status.History, res.Apps = nil, append(res.Apps, status)
	}
	return res, nil
}

func (s *Service) status(_ context.Context, name string, a *apps.App) (*appv1.App, error) {
	return s.Apps.Status(name, a), nil
}

func (s *Service) getApp(ctx context.Context, req *appv1.GetAppRequest) (*appv1.GetAppResponse, error) {
	a, err := s.Apps.Settled(ctx, req.App)
	if err == nil && a.App == nil && !a.State.Deleting {
		a, err = s.Apps.LoadFresh(ctx, req.App)
	}
	if err != nil {
		return nil, err
	}
	status, err := s.status(ctx, req.App, a)
	return &appv1.GetAppResponse{App: status}, err
}

func (s *Service) getAppVersion(ctx context.Context, req *appv1.GetAppVersionRequest,
) (*appv1.GetAppVersionResponse, error) {
	version, err := s.Apps.Version(ctx, req.App, req.Version)
	return &appv1.GetAppVersionResponse{Version: version}, err
}

func (s *Service) deleteApp(ctx context.Context, req *appv1.DeleteAppRequest) (*appv1.DeleteAppResponse, error) {
	return &appv1.DeleteAppResponse{}, s.Apps.Delete(ctx, req.App)
}

func (s *Service) sendEvents(ctx context.Context, req *appv1.SendEventsRequest) (*appv1.SendEventsResponse, error) {
	return s.Apps.Send(ctx, req)
}

func (s *Service) getFeatures(ctx context.Context, req *appv1.GetFeaturesRequest) (*appv1.GetFeaturesResponse, error) {
	return s.Apps.Features(ctx, req)
}

func (s *Service) previewEvent(ctx context.Context, req *appv1.PreviewEventRequest,
) (*appv1.PreviewEventResponse, error) {
	return s.Apps.Preview(ctx, req)
}
