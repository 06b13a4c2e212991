package app

import (
	"context"
	"fmt"

	"github.com/granary-dev/granary/apps/write/source"
	"github.com/granary-dev/granary/gateway/api"
	"github.com/granary-dev/granary/internal/excerpt"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// Secrets serves SetSourceSecrets. The gateway serves SendToSource with the other ways to publish.
type Secrets struct{ Sources *source.Service }

// Methods implements [api.Service].
func (s *Secrets) Methods() []api.Method {
	return []api.Method{
		api.Unary(appv1.SourceService_SetSourceSecrets_FullMethodName, "SetSourceSecrets", s.setSecrets).
			Needs(adminApp).HoldsShutdown().AuditedAs(withoutSecrets),
	}
}

func (s *Secrets) setSecrets(ctx context.Context, req *appv1.SetSourceSecretsRequest,
) (*appv1.SetSourceSecretsResponse, error) {
	return s.Sources.SetSecrets(ctx, req)
}

func withoutSecrets(req, _ any) string {
	in := req.(*appv1.SetSourceSecretsRequest)
	return fmt.Sprintf("app:%q source:%q secrets:%d keep_previous:%t", excerpt.Of(in.App), excerpt.Of(in.Source),
		len(in.Secrets), in.KeepPrevious)
}
