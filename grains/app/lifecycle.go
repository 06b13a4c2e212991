package app

import (
	"cmp"
	"slices"
	"sync"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains/app/actor"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/system/review"
	"github.com/granary-dev/granary/internal/entry"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// OwnedKinds returns the kinds whose grains have the keys APP or APP/..., and are deleted with their app.
var OwnedKinds = sync.OnceValue(func() (names []string) {
	for _, k := range Kinds() {
		if k.Name != RegistryKind && k.Name != IndexKind {
			names = append(names, k.Name)
		}
	}
	return append(names, review.KindName)
})

// BookkeepingKinds are those whose old history is not needed. It is large or copies keys, so it expires soon.
var BookkeepingKinds = []string{CombinerKind, BackfillKind, TallyKind, LearnerKind, ModelKind, FaultsKind, OrderKind,
	SourcesKind, TimerKind, TimerQueueKind, actor.OutletKind, actor.OutboxKind}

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

// Revised returns the journal time of the app's record from which a record has taken a new layout, or 0.
func Revised(r *entry.Record) (int64, error) {
	if r.Type != entry.Input || r.Kind != EntityKind && r.Kind != CombinerKind {
		return 0, nil
	}
	switch r.Event {
	case EventType, RecheckType:
		routing := &pb.Routing{}
		err := routing.UnmarshalVTUnsafe(r.Value())
		return routing.Revised, err
	case UpdateType, CombinedType, deliveryType:
		layout := &pb.NewLayout{}
		err := layout.UnmarshalVTUnsafe(r.Value())
		return layout.Revised, err
	}
	return 0, nil
}

var deliveryType = string(proto.MessageName(&pb.Delivery{}))
