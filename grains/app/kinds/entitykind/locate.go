package entitykind

import (
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/eval"
	"github.com/granary-dev/granary/grains/app/kinds/trainerkind"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// An owner gives a case the position of its record. It adds a copy only for a review or a trainer.

// maxIndexedBytes of values still fit in the value of a Fetch, together with the largest event.
const maxIndexedBytes = 64 << 10

// canPreselect reports whether a decision has room to look up the samplers of its labels.
func canPreselect(e *plan.Event) bool {
	return 1+len(e.Decider.Models)+len(e.Labels)+len(e.Targets) <= grains.MaxLookups
}

// isWhole reports whether a Fetch of this record gives a case all that it needs.
func (r *router) isWhole() bool {
	size := len(r.routing.Judgment.GetValues()) + r.event.Event.Ranked.SizeVT()
	return r.first && progressOf(r.routing) == settled && size <= maxIndexedBytes
}

// index preselects a decision, and leaves out its copy unless a review or a trainer needs one.
func (r *router) index(id string) {
	event, routing := r.stored.Event, r.routing
	if !r.first || progressOf(routing) != settled || r.plan.Pending != nil || !canPreselect(event) {
		return
	}
	routing.Preselected = len(routing.Expected) > 0
	routing.Indexed = routing.Flag == nil && r.isWhole()
	for _, l := range routing.Expected {
		if l.Fact {
			continue
		}
		evidence := eval.Evidence{Key: plan.CaseKey(app.RegistryRef(r.Key()).Key, event.Name, id), Time: r.stored.Time,
			Decision: routing.Judgment.Decision}
		l.Weight = evidence.Preselect(trainerkind.SamplerOf(r.Reader, l.Label), l.Probability)
		routing.Indexed = routing.Indexed && l.Weight == 0
	}
	if routing.Indexed && routing.Preselected {
		r.holdRowLabels()
	}
}

// holdRowLabels is only for a row that no trainer has sampled, because a trainer must get each label at its time.
func (r *router) holdRowLabels() {
	for _, given := range r.event.Event.RowLabels {
		label := spec.Find(r.stored.Event.Labels, given.Name)
		if label != nil {
			r.routing.RowLabels = append(r.routing.RowLabels, &pb.RowLabel{Id: label.Id, Name: given.Name, Time: given.Time})
		}
	}
}

// locate covers the cases that [router.index] and [router.routeRanking] have left with a copy.
func (r *router) locate() {
	routing := r.routing
	switch {
	case routing.Indexed, !opensCase(routing), !r.isWhole():
	case isJudged(routing):
		routing.Located = true
	default:
		routing.Indexed, routing.Preselected = true, true
	}
}

func isJudged(routing *pb.Routing) bool { return routing.Judgment != nil || routing.Ranked }

func opensCase(routing *pb.Routing) bool { return isJudged(routing) || len(routing.Expected) > 0 }

func openOf(t *grains.Turn, e *pb.Recheck, routing *pb.Routing) *pb.Open {
	o := &pb.Open{Arrived: e.Arrived, Labels: routing.Expected, Preselected: routing.Preselected}
	if routing.Indexed {
		o.Seq, o.Unjudged, o.RowLabels = t.Seq(), !isJudged(routing), routing.RowLabels
		return o
	}
	o.Event, o.Time, o.Owner = e.Event, routing.Time, t.Key()
	o.Judgment, o.Flag = routing.Judgment, routing.Flag
	if routing.Located {
		o.CopyOf = t.Seq()
	}
	return o
}
