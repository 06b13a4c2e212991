package app

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/kinds/app/actor"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// ActorKinds returns the part of [Kinds] that runs scripts, with a function for their output.
func ActorKinds(output func(actor, text string)) []*grains.Definition {
	return actor.Kinds(actor.Config{Registry: RegistryKind, MaxAge: MaxAge, Fence: Fence, Print: output})
}

// SameActors reports whether two specs declare the same actors with the same scripts.
func SameActors(a, b *appv1.Spec) bool {
	return slices.EqualFunc(a.GetActors(), b.GetActors(), func(a, b *appv1.ActorSpec) bool { return proto.Equal(a, b) })
}

// FixesScripts reports whether a file differs from the pending version only in scripts that need not wait for it.
// They must wait if that version has changed the actors too, because they may rely on its other changes.
func FixesScripts(s *pb.App, source string, next *appv1.Spec) bool {
	return s.Pending != nil && s.Pending.Source == source && SameActors(s.Active.Spec, s.Pending.Spec) &&
		!SameActors(s.Active.Spec, next)
}

// ExpiringActors returns the actors that have a time to live. While a version is pending, the longer one applies.
func ExpiringActors(s *pb.App) (actors []*appv1.ActorSpec) {
	for _, a := range s.Active.GetSpec().GetActors() {
		longer := a
		for _, pending := range s.Pending.GetSpec().GetActors() {
			if pending.Name == a.Name && a.TtlMicros != 0 && (pending.TtlMicros == 0 || pending.TtlMicros > a.TtlMicros) {
				longer = pending
			}
		}
		if longer.TtlMicros != 0 {
			actors = append(actors, longer)
		}
	}
	return actors
}
