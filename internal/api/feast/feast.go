// Package feast serves the features of apps as Feast's feature server does.
package feast

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/gateway/answer"
	"github.com/granary-dev/granary/internal/api"
	"github.com/granary-dev/granary/internal/apps"
	"github.com/granary-dev/granary/internal/auth"
	"github.com/granary-dev/granary/internal/base/excerpt"
	"github.com/granary-dev/granary/internal/base/spelling"
	"github.com/granary-dev/granary/internal/kinds/app/plan"
	"github.com/granary-dev/granary/internal/kinds/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/feast/v1"
)

// Error reasons, in addition to those of package apps. They are part of the public API.
const (
	UnknownView   = "UNKNOWN_FEATURE_VIEW"
	AmbiguousName = "AMBIGUOUS_NAME"
)

// Service serves FeastService.
type Service struct {
	Apps  *apps.Service
	Guard *api.Guard
}

// Methods implements [api.Service]. The handler checks the app of each view.
func (s *Service) Methods() []api.Method {
	return []api.Method{
		api.Unary(pb.FeastService_GetOnlineFeatures_FullMethodName, "GetOnlineFeatures", s.getOnlineFeatures).
			Needs(api.Access{Action: auth.Read, PerEvent: true}).LatencySensitive().AlsoAt(route),
	}
}

// view is the part of a request that one entity answers.
type view struct {
	name              string
	features, results []string
}

func (s *Service) getOnlineFeatures(ctx context.Context, req *pb.GetOnlineFeaturesRequest,
) (*pb.GetOnlineFeaturesResponse, error) {
	if err := checkSize(req); err != nil {
		return nil, err
	}
	views, err := viewsOf(req)
	if err != nil {
		return nil, err
	}
	res := &pb.GetOnlineFeaturesResponse{Time: timestamppb.New(s.Apps.Now())}
	for _, v := range views {
		rows, err := s.read(ctx, v, req.Entities)
		if err != nil {
			return nil, err
		}
		for i, name := range v.results {
			column := &pb.Column{Name: name, Values: make([]*appv1.Value, len(rows))}
			for j, row := range rows {
				column.Values[j] = row.Values[i]
				if slices.Contains(row.Cut, uint32(i)) {
					column.Cut = append(column.Cut, uint32(j))
				}
			}
			res.Features = append(res.Features, column)
		}
	}
	return res, nil
}

func errTooLarge() error {
	return answer.Invalid(apps.InvalidKey, "entities", "at most %d rows and %d values are allowed, counting the join "+
		"keys; send several requests", apps.MaxKeys, apps.MaxValues)
}

func checkSize(req *pb.GetOnlineFeaturesRequest) error {
	if len(req.Features) == 0 {
		return answer.Invalid(answer.MalformedRequest, "features", "is empty; list them as VIEW:FEATURE")
	} else if len(req.Entities) == 0 || len(req.Entities[0].Values) == 0 {
		return answer.Invalid(apps.InvalidKey, "entities", "is empty; give a list of values for each join key")
	}
	rows := len(req.Entities[0].Values)
	if slices.ContainsFunc(req.Entities, func(c *pb.Column) bool { return len(c.Values) != rows }) {
		return answer.Invalid(apps.InvalidKey, "entities", "the lists of all join keys must have the same length")
	} else if rows > apps.MaxKeys || rows*(len(req.Entities)+len(req.Features)) > apps.MaxValues {
		return errTooLarge()
	}
	return nil
}

func viewsOf(req *pb.GetOnlineFeaturesRequest) (views []*view, _ error) {
	byName, results := map[string]*view{}, map[string]bool{}
	for _, reference := range req.Features {
		name, feature, ok := strings.Cut(reference, ":")
		if !ok {
			return nil, answer.Invalid(answer.MalformedRequest, "features", "want VIEW:FEATURE, got %q", excerpt.Of(reference))
		}
		result := feature
		if req.FullFeatureNames {
			result = name + "__" + feature
		}
		if results[result] {
			return nil, answer.Invalid(AmbiguousName, "features", "two would be named %q; list each once, and set "+
				"full_feature_names if they are of different views", excerpt.Of(result))
		}
		v := byName[name]
		if v == nil {
			v = &view{name: name}
			byName[name], views = v, append(views, v)
		}
		v.features, v.results, results[result] = append(v.features, feature), append(v.results, result), true
	}
	return views, nil
}

func (s *Service) read(ctx context.Context, v *view, columns []*pb.Column) ([]*appv1.FeatureRow, error) {
	app, name, err := s.resolve(ctx, v.name)
	if err != nil {
		return nil, err
	} else if err := s.Guard.Authorize(ctx, auth.Read, api.Target{App: app}); err != nil {
		return nil, err
	}
	a, err := s.Apps.Load(ctx, app)
	if err != nil {
		return nil, err
	}
	entity, err := a.EntityNamed(name)
	if err != nil {
		return nil, err
	}
	keys, err := keysOf(entity, columns)
	if err != nil {
		return nil, err
	}
	res, err := s.Apps.Features(ctx, &appv1.GetFeaturesRequest{App: app, Entity: name, Keys: keys, Features: v.features})
	return res.GetRows(), err
}

// shortName spells a name as SQL spells that of a table.
func shortName(name string) string { return strings.ToLower(strings.ReplaceAll(name, "-", "_")) }

// resolve finds the entity of a view. It ignores the apps that the caller may not read, so it does not reveal them.
func (s *Service) resolve(ctx context.Context, view string) (app, entity string, _ error) {
	if app, entity, qualified := strings.Cut(view, "."); qualified {
		return app, entity, nil
	}
	index, err := s.Apps.LoadIndex(ctx)
	if err != nil {
		return "", "", err
	}
	var known, matches []string
	for _, listing := range index {
		prefix := shortName(listing.Name) + "_"
		if !strings.HasPrefix(shortName(view), prefix) || !s.Guard.Visible(ctx, api.Target{App: listing.Name}) {
			continue
		}
		a, err := s.Apps.Load(ctx, listing.Name)
		if err != nil && answer.Of(err).Reason == apps.UnknownApp { // it is being deleted
			continue
		} else if err != nil {
			return "", "", err
		}
		for _, name := range slices.Concat(spec.Names(a.Active.Entities), spec.Names(a.Newest().Entities)) {
			short, qualified := prefix+shortName(name), listing.Name+"."+name
			if known = append(known, short); short == shortName(view) && !slices.Contains(matches, qualified) {
				matches = append(matches, qualified)
			}
		}
	}
	if len(matches) > 1 {
		return "", "", answer.Invalid(AmbiguousName, "features", "the feature view %q could be %s; use one of these names",
			excerpt.Of(view), strings.Join(matches, " or "))
	} else if len(matches) == 1 {
		return s.resolve(ctx, matches[0])
	}
	slices.Sort(known)
	message := spelling.Unknown("feature view", view, slices.Compact(known))
	if known == nil {
		message += "; name it APP_ENTITY, after an app that you may read"
	}
	return "", "", answer.InvalidCode(codes.NotFound, UnknownView, "features", "%s", message)
}

// keysOf returns an entity's key for each row.
func keysOf(entity *plan.Entity, columns []*pb.Column) ([]string, error) {
	fields, whole := spec.Names(entity.Key), entity.Name+"_key"
	names := fields
	if slices.ContainsFunc(fields, func(name string) bool { return spec.Index(columns, name) < 0 }) {
		names = []string{whole} // Feast's remote online store sends only one join key
	}
	keys := make([]string, len(columns[0].Values))
	for n, name := range names {
		column := spec.Find(columns, name)
		if column == nil {
			return nil, answer.Invalid(apps.InvalidKey, "entities", "%s needs the join key %s, or %s with keys as %s",
				entity.Name, strings.Join(fields, " and "), whole, strings.ToUpper(strings.Join(fields, "/")))
		}
		for i, value := range column.Values {
			part := plan.FromProto(value)
			switch part.(type) {
			case string, int64, bool:
			default:
				return nil, errNotAKey(name, i)
			}
			text := fmt.Sprint(part)
			if len(names) > 1 {
				text = url.PathEscape(text)
			}
			if n > 0 {
				text = keys[i] + "/" + text
			}
			keys[i] = text
		}
	}
	return keys, nil
}

func errNotAKey(column string, row int) error {
	return answer.Invalid(apps.InvalidKey, fmt.Sprintf("entities.%s[%d]", excerpt.Of(column), row),
		"want a string, a 64-bit integer or a bool")
}
