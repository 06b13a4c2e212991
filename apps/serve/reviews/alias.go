package reviews

import (
	"context"
	"strings"
	"unicode/utf8"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/apps/stored/entities"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	reviewv1 "github.com/granary-dev/granary/proto/granary/review/v1"
)

// WithoutAlias returns a filter that searches for an event's own id, if its key is an alias in one of some sources.
func (s Service) WithoutAlias(ctx context.Context, sources []string, filter *reviewv1.ListCasesRequest,
) (*reviewv1.ListCasesRequest, error) {
	if filter.Key == "" || filter.Entity != "" || !utf8.ValidString(filter.Key) || !plan.ValidID(filter.Key) {
		return filter, nil
	}
	for _, source := range sources {
		if source == Accounts {
			continue
		}
		id, err := s.resolveAlias(ctx, strings.TrimPrefix(source, AppPrefix), filter.Key)
		if err != nil && answer.Of(err).Reason != answer.UnknownApp {
			return nil, err
		}
		if id != "" {
			filter = proto.CloneOf(filter)
			filter.Key = id
			break
		}
	}
	return filter, nil
}

// resolveAlias returns "" if the app has no such alias.
func (s Service) resolveAlias(ctx context.Context, name, alias string) (string, error) {
	a, err := s.Apps.Load(ctx, name)
	if err != nil {
		return "", err
	}
	for _, event := range spec.AliasedEvents(a.Active.Spec) {
		keys, err := entities.FollowAliases(ctx, s.Apps.Grains, a.Active, plan.CaseKey(name, event, alias))
		if err != nil {
			return "", err
		}
		if id := plan.CaseID(keys[0]); id != alias {
			return id, nil
		}
	}
	return "", nil
}
