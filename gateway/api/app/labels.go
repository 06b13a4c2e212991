package app

import (
	"context"

	"github.com/granary-dev/granary/apps/write/ingest"
	"github.com/granary-dev/granary/gateway/api"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// Labels serves LabelService.
type Labels struct{ Ingest *ingest.Service }

// Methods implements [api.Service].
func (s *Labels) Methods() []api.Method {
	return []api.Method{api.Unary(appv1.LabelService_MatchLabels_FullMethodName, "MatchLabels", s.matchLabels).Needs(Send)}
}

func (s *Labels) matchLabels(ctx context.Context, req *appv1.MatchLabelsRequest) (*appv1.MatchLabelsResponse, error) {
	return s.Ingest.MatchLabels(ctx, req)
}
