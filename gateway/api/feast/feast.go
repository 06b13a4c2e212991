// Package feast serves the features of apps as Feast's feature server does.
package feast

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/apps/serve/read"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/gateway/api"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/internal/auth"
	"github.com/granary-dev/granary/internal/excerpt"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/feast/v1"
)

// Error reasons, in addition to those of package apps. They are part of the public API.
const (
	UnknownView    = "UNKNOWN_FEATURE_VIEW"
	UnknownService = "UNKNOWN_FEATURE_SERVICE"
	AmbiguousName  = "AMBIGUOUS_NAME"
)

// Service serves FeastService.
type Service struct {
	Apps  *registry.Registry
	Reads *read.Service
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
	// entity is the name, or APP.ENTITY once that is known.
	entity string
}

func (s *Service) getOnlineFeatures(ctx context.Context, req *pb.GetOnlineFeaturesRequest,
) (*pb.GetOnlineFeaturesResponse, error) {
	views, err := s.viewsOf(ctx, req)
	if err != nil {
		return nil, err
	} else if err := checkSize(req.Entities, views); err != nil {
		return nil, err
	} else if err := nameResults(views, req.FullFeatureNames); err != nil {
		return nil, err
	}
	res := &pb.GetOnlineFeaturesResponse{Time: timestamppb.New(s.Apps.Now())}
	for _, v := range views {
		rows, times, err := s.read(ctx, v, req.Entities)
		if err != nil {
			return nil, err
		}
		for i, name := range v.results {
			column := &pb.Column{Name: name, Values: make([]*appv1.Value, len(rows)), EventTimes: times}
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
	return answer.Invalid(registry.InvalidKey, "entities", "at most %d rows and %d values are allowed, counting the join "+
		"keys; send several requests", registry.MaxKeys, read.MaxValues)
}

func checkSize(keys []*pb.Column, views []*view) error {
	if len(keys) == 0 || len(keys[0].Values) == 0 {
		return answer.Invalid(registry.InvalidKey, "entities", "is empty; give a list of values for each join key")
	}
	rows, columns := len(keys[0].Values), len(keys)
	for _, v := range views {
		columns += len(v.features)
	}
	if slices.ContainsFunc(keys, func(c *pb.Column) bool { return len(c.Values) != rows }) {
		return answer.Invalid(registry.InvalidKey, "entities", "the lists of all join keys must have the same length")
	} else if rows > registry.MaxKeys || rows*columns > read.MaxValues {
		return errTooLarge()
	}
	return nil
}

func (s *Service) viewsOf(ctx context.Context, req *pb.GetOnlineFeaturesRequest) (views []*view, _ error) {
	switch {
	case req.FeatureService != "": // as in Feast, it wins over a list
		return s.viewsOfService(ctx, req.FeatureService, req.Entities)
	case len(req.Features) == 0:
		return nil, answer.Invalid(answer.MalformedRequest, "features",
			"is empty; list them as VIEW:FEATURE, or name a feature_service")
	case len(req.Features) > read.MaxValues:
		return nil, errTooLarge()
	}
	byName := map[string]*view{}
	for _, reference := range req.Features {
		name, feature, ok := strings.Cut(reference, ":")
		if !ok {
			return nil, answer.Invalid(answer.MalformedRequest, "features", "want VIEW:FEATURE, got %q", excerpt.Of(reference))
		}
		v := byName[name]
		if v == nil {
			v = &view{name: name, entity: name}
			byName[name], views = v, append(views, v)
		}
		v.features = append(v.features, feature)
	}
	return views, nil
}

func nameResults(views []*view, full bool) error {
	taken := map[string]bool{}
	for _, v := range views {
		for _, result := range v.features {
			if full {
				result = v.name + "__" + result
			}
			if taken[result] {
				return answer.Invalid(AmbiguousName, "features", "two would be named %q; list each once, and set "+
					"full_feature_names if they are of different views", excerpt.Of(result))
			}
			v.results, taken[result] = append(v.results, result), true
		}
	}
	return nil
}

func (s *Service) load(ctx context.Context, app string) (*registry.App, error) {
	if err := s.Guard.Authorize(ctx, auth.Read, api.Target{App: app}); err != nil {
		return nil, err
	}
	return s.Apps.Load(ctx, app)
}

// read returns a view's rows, and the latest event time of each.
func (s *Service) read(ctx context.Context, v *view, columns []*pb.Column,
) (_ []*appv1.FeatureRow, times []*timestamppb.Timestamp, _ error) {
	app, name, err := s.resolve(ctx, viewNames, v.entity)
	if err != nil {
		return nil, nil, err
	}
	a, err := s.load(ctx, app)
	if err != nil {
		return nil, nil, err
	}
	entity, err := a.EntityNamed(name)
	if err != nil {
		return nil, nil, err
	}
	keys, err := keysOf(entity, columns)
	if err != nil {
		return nil, nil, err
	}
	req := &appv1.GetFeaturesRequest{App: app, Entity: name, Keys: keys, Features: v.features}
	res, newest, err := s.Reads.DatedFeatures(ctx, req)
	for _, at := range newest {
		times = append(times, timestamppb.New(time.UnixMicro(at)))
	}
	return res.GetRows(), times, err
}

// joinKeys returns the names of the columns with an entity's key, or nil.
func joinKeys(entity *plan.Entity, columns []*pb.Column) []string {
	isAbsent := func(name string) bool { return spec.Index(columns, name) < 0 }
	// Before 0.64, Feast's remote online store sends only one join key.
	for _, names := range [][]string{spec.Names(entity.Key), {entity.Name + "_key"}} {
		if !slices.ContainsFunc(names, isAbsent) {
			return names
		}
	}
	return nil
}

// keysOf returns an entity's key for each row.
func keysOf(entity *plan.Entity, columns []*pb.Column) ([]string, error) {
	names := joinKeys(entity, columns)
	if names == nil {
		fields := spec.Names(entity.Key)
		return nil, answer.Invalid(registry.InvalidKey, "entities",
			"%s needs the join key %s, or %[1]s_key with keys as %[3]s",
			entity.Name, strings.Join(fields, " and "), strings.ToUpper(strings.Join(fields, "/")))
	}
	keys := make([]string, len(columns[0].Values))
	for n, name := range names {
		for i, value := range spec.Find(columns, name).Values {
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
	return answer.Invalid(registry.InvalidKey, fmt.Sprintf("entities.%s[%d]", excerpt.Of(column), row),
		"want a string, a 64-bit integer or a bool")
}
