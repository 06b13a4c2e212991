package app

import (
	"context"
	"net/http"

	"github.com/granary-dev/granary/apps/serve/appjson"
	"github.com/granary-dev/granary/gateway/api"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

var explainRoute = api.NewRoute("GET /apps/{app}/events/{event}/{id}", parseExplain, renderExplain)

func (s *Service) explainDecision(ctx context.Context, req *appv1.ExplainDecisionRequest,
) (*appv1.ExplainDecisionResponse, error) {
	return s.Apps.Reads.Explain(ctx, req)
}

func parseExplain(r *http.Request, _ []byte, req *appv1.ExplainDecisionRequest) error {
	req.App, req.Event, req.Id = r.PathValue("app"), r.PathValue("event"), r.PathValue("id")
	_, err := parseQuery(r.URL.RawQuery)
	return err
}

func renderExplain(req *appv1.ExplainDecisionRequest, res *appv1.ExplainDecisionResponse) (int, []byte) {
	return http.StatusOK, appjson.Explanation(req.Id, res).Close()
}
