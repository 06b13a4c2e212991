package registrykind

import (
	"cmp"
	"slices"

	"github.com/granary-dev/granary/grains/app/plan"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Expiring returns the entities that have a time to live. While a version is pending, the longer one applies.
func Expiring(s *pb.App) (entities []*appv1.EntitySpec) {
	active, pending := s.Active.GetSpec().GetEntities(), s.Pending.GetSpec().GetEntities()
	for _, e := range slices.Concat(active, pending) {
		name := plan.GrainName(e)
		a, p := cmp.Or(plan.FindByGrainName(active, name), e), cmp.Or(plan.FindByGrainName(pending, name), e)
		if a.TtlMicros != 0 && p.TtlMicros != 0 && e.TtlMicros == max(a.TtlMicros, p.TtlMicros) &&
			plan.FindByGrainName(entities, name) == nil {
			entities = append(entities, e)
		}
	}
	return entities
}

func shortestTTL(s *pb.App) (ttl int64) {
	for _, e := range Expiring(s) {
		ttl = min(cmp.Or(ttl, e.TtlMicros), e.TtlMicros)
	}
	for _, a := range ExpiringActors(s) {
		ttl = min(cmp.Or(ttl, a.TtlMicros), a.TtlMicros)
	}
	return ttl
}
