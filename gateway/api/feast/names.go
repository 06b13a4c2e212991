package feast

import (
	"context"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/gateway/api"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/internal/excerpt"
	"github.com/granary-dev/granary/internal/spelling"
	pb "github.com/granary-dev/granary/proto/granary/feast/v1"
)

// naming says how a request names features, which Feast itself would look up in its registry.
type naming struct {
	noun, field, reason, forms string
	// wholeApps makes the name of an app stand for its entities.
	wholeApps bool
}

var (
	viewNames    = naming{"feature view", "features", UnknownView, "APP_ENTITY", false}
	serviceNames = naming{"feature service", "feature_service", UnknownService, "APP or APP_ENTITY", true}
)

// shortName spells a name as SQL spells that of a table.
func shortName(name string) string { return strings.ToLower(strings.ReplaceAll(name, "-", "_")) }

// resolve finds an app, and an entity or * for all. It ignores the apps that the caller may not read, so it does not
// reveal them.
func (s *Service) resolve(ctx context.Context, n naming, name string) (app, entity string, _ error) {
	if app, entity, qualified := strings.Cut(name, "."); qualified {
		return app, entity, nil
	}
	index, err := s.Apps.LoadIndex(ctx)
	if err != nil {
		return "", "", err
	}
	var known, matches []string
	consider := func(short, qualified string) {
		known = append(known, short)
		if short == shortName(name) && !slices.Contains(matches, qualified) {
			matches = append(matches, qualified)
		}
	}
	for _, listing := range index {
		prefix := shortName(listing.Name) + "_"
		if !s.Guard.Visible(ctx, api.Target{App: listing.Name}) {
			continue
		}
		if n.wholeApps {
			consider(shortName(listing.Name), listing.Name+".*")
		}
		if !strings.HasPrefix(shortName(name), prefix) {
			continue
		}
		a, err := s.Apps.Load(ctx, listing.Name)
		if err != nil && answer.Of(err).Reason == answer.UnknownApp { // it is being deleted
			continue
		} else if err != nil {
			return "", "", err
		}
		for _, entity := range slices.Concat(spec.Names(a.Active.Entities), spec.Names(a.Newest().Entities)) {
			consider(prefix+shortName(entity), listing.Name+"."+entity)
		}
	}
	if len(matches) > 1 {
		return "", "", answer.Invalid(AmbiguousName, n.field, "the %s %q could be %s; use one of these names",
			n.noun, excerpt.Of(name), strings.Join(matches, " or "))
	} else if len(matches) == 1 {
		return s.resolve(ctx, n, matches[0])
	}
	slices.Sort(known)
	message := spelling.Unknown(n.noun, name, slices.Compact(known))
	if known == nil || n.wholeApps {
		message += "; name it " + n.forms + ", after an app that you may read"
	}
	return "", "", answer.InvalidCode(codes.NotFound, n.reason, n.field, "%s", message)
}

// viewsOfService returns all features of one entity, or of an app's entities whose join keys are among the columns.
func (s *Service) viewsOfService(ctx context.Context, service string, columns []*pb.Column) (views []*view, _ error) {
	app, name, err := s.resolve(ctx, serviceNames, service)
	if err != nil {
		return nil, err
	}
	a, err := s.load(ctx, app)
	if err != nil {
		return nil, err
	}
	viewOf := func(name string, e *plan.Entity) *view {
		return &view{name: name, entity: app + "." + e.Name, features: spec.Names(e.Features)}
	}
	if name != "*" {
		entity, err := a.EntityNamed(name)
		if err != nil {
			return nil, err
		}
		return []*view{viewOf(service, entity)}, nil
	}
	var wanted []string
	for _, name := range spec.Names(a.Active.Entities) {
		entity := a.Active.Entity(name)
		wanted = append(wanted, strings.Join(spec.Names(entity.Key), " and "))
		if joinKeys(entity, columns) != nil {
			views = append(views, viewOf(shortName(app+"_"+name), entity))
		}
	}
	if views == nil {
		return nil, answer.Invalid(registry.InvalidKey, "entities", "has the join key of no entity of %s; wanted: %s",
			app, strings.Join(wanted, ", or "))
	}
	return views, nil
}
