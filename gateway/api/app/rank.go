package app

import (
	"net/http"

	"github.com/granary-dev/granary/apps/serve/appjson"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/gateway/api"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// RankRoute is Rank as plain JSON.
var RankRoute = api.NewRoute("POST /apps/{app}/rank/{event}", parseRank, renderRank)

func parseRank(r *http.Request, body []byte, req *appv1.RankRequest) error {
	req.App, req.Event, req.Json = r.PathValue("app"), r.PathValue("event"), string(trimBody(body))
	req.RequestId = r.Header.Get("Idempotency-Key")
	query, err := parseQuery(r.URL.RawQuery, "fresh")
	req.Fresh = query.Get("fresh") == "true"
	if query.Has("fresh") && !req.Fresh && query.Get("fresh") != "false" {
		return answer.Invalid(answer.MalformedRequest, "fresh", `must be "true", or be left out`)
	}
	return err
}

func renderRank(_ *appv1.RankRequest, res *appv1.RankResponse) (int, []byte) {
	return http.StatusOK, appjson.Ranked(res).Close()
}
