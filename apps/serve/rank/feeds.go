package rank

import (
	"context"
	"time"

	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains/app"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const (
	maxFeedBytes = 16 << 10
	feedsTimeout = time.Second
)

// ReportFeed is CatalogService.ReportFeed.
func (s Catalogs) ReportFeed(ctx context.Context, req *appv1.ReportFeedRequest) (*appv1.ReportFeedResponse, error) {
	if size := req.Feed.SizeVT(); size == 0 || size > maxFeedBytes {
		return nil, answer.Invalid(registry.InvalidEvent, "feed", "has %d bytes; give 1 to %d", size, maxFeedBytes)
	}
	a, err := s.Apps.LoadFresh(ctx, req.App)
	if err == nil {
		err = s.Apps.Grains.Ask(ctx, app.SourcesGrain(req.App, a.State), &pb.FeedReport{Feed: req.Feed}, nil)
	}
	return &appv1.ReportFeedResponse{}, err
}

// Feeds returns the latest feeds of an app that ranks.
func (s Catalogs) Feeds(ctx context.Context, name string) ([]*appv1.Feed, error) {
	a, err := s.Apps.Load(ctx, name)
	if err != nil || len(a.Newest().Spec.Rank) == 0 {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, feedsTimeout)
	defer cancel()
	state := &pb.Sources{}
	err = s.Apps.Grains.Get(ctx, app.SourcesGrain(name, a.State), state)
	return state.Feeds, err
}
