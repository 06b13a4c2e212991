package retract

import (
	"context"

	"github.com/granary-dev/granary/apps/stored/entities"
	"github.com/granary-dev/granary/grains/app/kinds/entitykind"
	"github.com/granary-dev/granary/grains/app/plan"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// eventsOfCases returns the event of each case or alias that has one, by the case's key.
func (s *Service) eventsOfCases(ctx context.Context, v *plan.Version, keys []string) (map[string]*pb.Open, error) {
	byCase := map[string]*pb.Open{}
	followed, err := entities.FollowAliases(ctx, s.Grains, v, keys...)
	if err != nil {
		return nil, err
	}
	cases, err := entities.Cases(ctx, s.Grains, followed)
	for i := 0; err == nil && i < len(cases); i++ {
		var opened *pb.Open
		opened, err = entities.Resolve(ctx, s.Grains, cases[i].Opened)
		if opened != nil {
			byCase[keys[i]] = opened
		}
	}
	return byCase, err
}

// addLabelledKeys names the keys that the labels of some retractions have reached, so that the decisions on other keys
// keep their journaled values.
func (r *retractor) addLabelledKeys(ctx context.Context, messages []*pb.RetractEvent) error {
	var cases []string
	for _, m := range messages {
		for _, l := range m.Labels {
			cases = append(cases, l.Key)
		}
	}
	byCase, err := r.eventsOfCases(ctx, r.app.Active, cases)
	if err != nil {
		return err
	}
	for _, m := range messages {
		for _, l := range m.Labels {
			opened := byCase[l.Key]
			if opened == nil || plan.IsClaim(l.Label) || l.Label.Item != 0 { // a shown item has keys of its own
				continue
			}
			for _, key := range append(r.app.EveryKey(opened.Event), l.Key) {
				m.Keys = append(m.Keys, entitykind.LabelHash(key, l.Label.Name))
			}
		}
	}
	return r.completeClaims(ctx, messages)
}
