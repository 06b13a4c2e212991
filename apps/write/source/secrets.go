package source

import (
	"context"
	"fmt"
	"slices"

	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/kinds/sourcekind"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

func grainOf(a *registry.App) string { return app.SourcesGrain(a.Newest().Spec.App, a.State) }

// SetSecrets is SourceService.SetSourceSecrets. It returns once the nodes' copies have expired.
func (s *Service) SetSecrets(ctx context.Context, req *appv1.SetSourceSecretsRequest,
) (*appv1.SetSourceSecretsResponse, error) {
	a, err := s.Apps.LoadFresh(ctx, req.App)
	if err != nil {
		return nil, err
	}
	source, err := sourceOf(a, req.Source)
	if err != nil {
		return nil, err
	}
	if err := checkSecrets(source, req); err != nil {
		return nil, err
	}
	event := &pb.SetSecrets{Source: req.Source, Secrets: slices.Compact(slices.Clone(req.Secrets)),
		KeepPrevious: req.KeepPrevious, Declared: spec.Names(a.Newest().Spec.Sources)}
	res := &appv1.SetSourceSecretsResponse{}
	if err := s.Grains.Ask(ctx, source.grain, event, res); err != nil {
		return nil, err
	}
	s.Grains.Clock.Wait(ctx, nil, refreshAfter)
	return res, nil
}

func checkSecrets(source *Source, req *appv1.SetSourceSecretsRequest) error {
	switch n := len(req.Secrets); {
	case n > 0 && source.Verify == "":
		return answer.Invalid(InvalidSecret, "source", "%s has no verify, so its sender needs an API key; create one with "+
			"granary auth key create NAME --role publish:app/%s", source.Name, source.App)
	case n > sourcekind.MaxSecrets:
		return answer.Invalid(InvalidSecret, "secrets", "got %d; give one, or two during a rotation", n)
	case req.KeepPrevious && n != 1:
		return answer.Invalid(InvalidSecret, "secrets", "got %d; to keep the previous secret, give one", n)
	}
	for i, secret := range req.Secrets {
		if _, err := source.scheme.Key(secret); err != nil {
			return answer.Invalid(InvalidSecret, fmt.Sprintf("secrets[%d]", i), "%v", err)
		}
	}
	return nil
}
