package entitykind

import (
	"slices"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/script"
	actorv1 "github.com/granary-dev/granary/proto/granary/actor/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// An owner calls an event's actors from the first turn that knows the event, even if its copy of the app may be old.
// Leaving that to a Recheck would let later events overtake it. Sends arrive once, and a duplicate has no turn.

func requireApp(lookups []grains.Lookup) []grains.Lookup {
	required := slices.Clone(lookups)
	required[0].Required = true
	return required
}

// missesListeners reports whether the turn's copy of the app may predate the actors that the gateway knows of.
func (r *router) missesListeners() bool {
	event := r.stored.Event
	return r.first && r.event.Event.ForActors && r.app.Degraded && (event == nil || event.Listeners == nil)
}

// routeNotice follows the decision.
func (r *router) routeNotice() {
	e, event := r.event, r.stored.Event
	if event == nil || !e.Undecided || e.Notified || e.Event.History {
		return
	}
	actors := event.Actors(r.stored.Row)
	if actors == nil {
		return
	}
	age := r.Now().UnixMicro() - r.app.State.Changed
	r.routing.Notice = &pb.Notice{Actors: actors, NewVersion: age < app.Fence.Microseconds(),
		Args: event.ListenerArguments(r.stored.Row, r.routing.Judgment.GetDecision())}
}

func notify(t *grains.Turn, e *pb.Event, n *pb.Notice) {
	for _, name := range n.GetActors() {
		t.Send(app.ActorGrain(app.RegistryRef(t.Key()).Key+"/"+name), &actorv1.Call{Method: script.ListenerPrefix + e.Type,
			Args: n.Args, Chain: &actorv1.Chain{Id: e.Chain, NewVersion: n.NewVersion}})
	}
}
