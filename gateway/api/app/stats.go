package app

import (
	"context"
	"net/http"
	"strconv"

	"github.com/granary-dev/granary/apps/analyze/stats"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/gateway/api"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

var statsRoute = api.NewRoute("GET /apps/{app}/stats", parseStats, renderStats)

func parseStats(r *http.Request, _ []byte, req *appv1.GetAppStatsRequest) error {
	query, err := parseQuery(r.URL.RawQuery, "by", "days")
	req.App, req.By = r.PathValue("app"), query.Get("by")
	if err != nil || !query.Has("days") {
		return err
	}
	days, err := strconv.ParseUint(query.Get("days"), 10, 32)
	if err != nil {
		return answer.Invalid(answer.MalformedRequest, "days", "must be a number of days, such as 30")
	}
	req.Days = uint32(days)
	return nil
}

func renderStats(_ *appv1.GetAppStatsRequest, res *appv1.GetAppStatsResponse) (int, []byte) {
	return http.StatusOK, stats.JSON(res)
}

func (s *Service) getAppStats(ctx context.Context, req *appv1.GetAppStatsRequest) (*appv1.GetAppStatsResponse, error) {
	res, err := s.Apps.Monitor.Stats(ctx, req)
	if err != nil {
		return nil, err
	}
	res.Sources, err = s.Apps.Sources.Stats(ctx, req.App)
	if err != nil {
		res.Unavailable = append(res.Unavailable, "the counts of the sources")
	}
	res.Feeds, err = s.Apps.Catalogs.Feeds(ctx, req.App)
	if err != nil {
		res.Unavailable = append(res.Unavailable, "the feeds")
	}
	briefly, cancel := context.WithTimeout(ctx, progressTimeout)
	defer cancel()
	res.Subscriptions, err = s.FeedStats(briefly, req.App)
	if err != nil {
		res.Unavailable = append(res.Unavailable, "the subscriptions")
	}
	return res, nil
}

func (s *Service) acceptTraining(ctx context.Context, req *appv1.AcceptTrainingRequest,
) (*appv1.AcceptTrainingResponse, error) {
	return s.Apps.Monitor.AcceptTraining(ctx, req)
}
