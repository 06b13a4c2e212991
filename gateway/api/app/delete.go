package app

import (
	"context"
	"net/http"

	"github.com/granary-dev/granary/apps/serve/appjson"
	"github.com/granary-dev/granary/cluster/routing/answer"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

func (s *Service) deleteEntity(ctx context.Context, req *appv1.DeleteEntityRequest,
) (*appv1.DeleteEntityResponse, error) {
	return s.Apps.Erase.DeleteEntity(ctx, req)
}

func (s *Service) listErasures(ctx context.Context, req *appv1.ListErasuresRequest,
) (*appv1.ListErasuresResponse, error) {
	return s.Apps.Erase.ListErasures(ctx, req)
}

func (s *Service) previewDeletion(ctx context.Context, req *appv1.PreviewDeletionRequest,
) (*appv1.PreviewDeletionResponse, error) {
	previewed := &appv1.DeleteEntityRequest{App: req.App, Entity: req.Entity, Key: req.Key, WithOwners: req.WithOwners}
	res, err := s.Apps.Erase.Preview(ctx, previewed)
	return &appv1.PreviewDeletionResponse{Deletion: res}, err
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
	add("erased", res.Erased, len(res.Erased) > 0)
	add("redacted", res.Redacted, len(res.Redacted) > 0)
	add("owners", res.Owners, len(res.Owners) > 0)
	add("dependents", res.Dependents, len(res.Dependents) > 0)
	add("deletedActors", res.DeletedActors, len(res.DeletedActors) > 0)
	add("incomplete", res.Incomplete, len(res.Incomplete) > 0)
	add("mentions", res.Mentions, res.Mentions > 0)
	add("spared", res.Spared, len(res.Spared) > 0)
	add("lists", res.Lists, len(res.Lists) > 0)
	return http.StatusOK, out.Close()
}
