package app

import (
	"context"
	"net/http"

	"github.com/granary-dev/granary/apps/serve/appjson"
	"github.com/granary-dev/granary/cluster/routing/answer"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

type deletion func(context.Context, *appv1.DeleteEntityRequest) (*appv1.DeleteEntityResponse, error)

func (s *Service) deleteEntity(ctx context.Context, req *appv1.DeleteEntityRequest,
) (*appv1.DeleteEntityResponse, error) {
	return s.withFeeds(ctx, req, s.Apps.Erase.DeleteEntity)
}

func (s *Service) previewDeletion(ctx context.Context, req *appv1.PreviewDeletionRequest,
) (*appv1.PreviewDeletionResponse, error) {
	previewed := &appv1.DeleteEntityRequest{App: req.App, Entity: req.Entity, Key: req.Key, WithOwners: req.WithOwners}
	res, err := s.withFeeds(ctx, previewed, s.Apps.Erase.Preview)
	return &appv1.PreviewDeletionResponse{Deletion: res}, err
}

// withFeeds adds the app's subscriptions to the result of a deletion, because their topics have the events too.
func (s *Service) withFeeds(ctx context.Context, req *appv1.DeleteEntityRequest, run deletion,
) (*appv1.DeleteEntityResponse, error) {
	res, err := run(ctx, req)
	if err != nil {
		return nil, err
	}
	feeds, err := s.FeedStats(ctx, req.App)
	for _, f := range feeds {
		res.Feeds = append(res.Feeds, f.Name)
	}
	return res, err
}

func parseDelete(r *http.Request, _ []byte, req *appv1.DeleteEntityRequest) error {
	req.App, req.Entity, req.Key = r.PathValue("app"), r.PathValue("entity"), r.PathValue("key")
	query, err := parseQuery(r.URL.RawQuery, "with_owners")
	req.WithOwners = query.Get("with_owners") == "true"
	if query.Has("with_owners") && !req.WithOwners {
		return answer.Invalid(answer.MalformedRequest, "with_owners", `must be "true", or be left out`)
	}
	return err
}

func renderDelete(_ *appv1.DeleteEntityRequest, res *appv1.DeleteEntityResponse) (int, []byte) {
	out := appjson.Object{}.With("existed", res.Existed)
	add := func(name string, value any, isSet bool) {
		if isSet {
			out = out.With(name, value)
		}
	}
	add("remaining", res.Remaining, len(res.Remaining) > 0)
	add("remainingKeys", res.RemainingKeys, len(res.RemainingKeys) > 0)
	add("actors", res.Actors, len(res.Actors) > 0)
	add("moreActors", true, res.MoreActors)
	add("incomplete", res.Incomplete, len(res.Incomplete) > 0)
	add("truncated", true, res.Truncated)
	add("mentions", res.Mentions, res.Mentions > 0)
	add("owners", res.Owners, len(res.Owners) > 0)
	add("dependents", res.Dependents, len(res.Dependents) > 0)
	add("spared", res.Spared, len(res.Spared) > 0)
	add("copiedBy", res.CopiedBy, len(res.CopiedBy) > 0)
	add("countedBy", res.CountedBy, len(res.CountedBy) > 0)
	add("timers", res.Timers, len(res.Timers) > 0)
	add("lists", res.Lists, len(res.Lists) > 0)
	add("feeds", res.Feeds, len(res.Feeds) > 0)
	return http.StatusOK, out.Close()
}
