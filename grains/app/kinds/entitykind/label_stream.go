package entitykind

import (
	"github.com/granary-dev/granary/grains/app/plan"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// publishes reports whether a label that the event gives belongs in the stream. Its case drops a repeat.
func (r *router) publishes(l *pb.Label) bool {
	e := r.event.Event
	if e.History || e.Verdict || l.Imported || l.Item != 0 || plan.IsClaim(l) {
		return false
	}
	// While a label is redefined, the event gives it in both versions.
	active := r.plan.Active.Label(l.Name)
	return active == nil || active.Id == l.Id
}
