package erase

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps/stored/entities"
	"github.com/granary-dev/granary/apps/stored/eventlog"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/kinds/casekind"
	"github.com/granary-dev/granary/grains/app/kinds/entitykind"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/internal/entry"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// An owner's events have counted in other entities and their decisions, so the corrections of those events outlive it:
// its earlier retractions, and the later voids of its recent payments.

// addRetraction notes a record if it is a retraction.
func (c *closer) addRetraction(r *actors.HistoryRecord) error {
	if r.Type != entry.Input || r.Event != app.RetractEventType {
		return nil
	}
	e := &pb.RetractEvent{}
	err := e.UnmarshalVT(r.Payload)
	c.retractions = append(c.retractions, entitykind.ScopeOf(e, r.Time))
	return err
}

func (c *closer) commitRetractions(ctx context.Context) error {
	if len(c.retractions) == 0 {
		return nil
	}
	e := &pb.ErasedRetractions{Scopes: c.retractions}
	c.retractions = nil
	_, err := c.grains.CommitToAll(ctx, e, app.FirstRetractionGrain(c.app.Active.Spec.App))
	return err
}

// remnants returns what the cases of the owner's recent events must keep, by the seqs of those events.
func (f *forgetter) remnants(ctx context.Context) (map[uint64]*pb.Remnant, error) {
	byLabel := f.app.SeriesByUnless()
	if len(byLabel) == 0 {
		return nil, nil
	}
	oldest := f.grains.Clock.Now().Add(-casekind.RemnantAge).UnixMicro()
	counts := func(e *eventlog.Event) bool { return e.Arrived > oldest && !entitykind.Retracted(f.state, e.Seq) }
	join := eventlog.Join{NeedsSupplied: func(e *eventlog.Event) bool {
		return counts(e) && len(f.app.Lacking(e.Type, e.Values)) > 0
	}}
	remnants, deletions := map[uint64]*pb.Remnant{}, entities.DeletionTimes{}
	for e, err := range join.Owned(ctx, f.grains, f.owner, 0) {
		if err != nil {
			return nil, err
		}
		if !counts(e) {
			continue
		}
		stored := e.Read(f.app.App)
		others := slices.DeleteFunc(stored.Counted(), func(d *pb.Delivery) bool { return f.isErased(d.Key) })
		others, err = deletions.Undeleted(ctx, f.grains, e.Arrived, others)
		if err != nil {
			return nil, err
		}
		if labels := remnantLabels(others, byLabel); labels != nil {
			remnants[e.Seq] = &pb.Remnant{Arrived: e.Arrived, Labels: labels}
		}
	}
	return remnants, nil
}

// remnantLabels returns the samples that each label adjusts, given the ids of its series.
func remnantLabels(deliveries []*pb.Delivery, byLabel map[plan.Exclusion][]uint32) (labels []*pb.RemnantLabel) {
	compare := func(a, b plan.Exclusion) int {
		return cmp.Or(cmp.Compare(a.Unless, b.Unless), cmp.Compare(a.AmountOf, b.AmountOf))
	}
	for _, id := range slices.SortedFunc(maps.Keys(byLabel), compare) {
		l := &pb.RemnantLabel{Id: id.Unless, AmountOf: id.AmountOf}
		for _, d := range deliveries {
			if samples := plan.ValuesIn(d.Update, byLabel[id]); samples != nil {
				l.Deliveries = append(l.Deliveries, &pb.Delivery{Key: d.Key, Update: &pb.Update{Samples: samples}})
			}
		}
		if l.Deliveries != nil {
			labels = append(labels, l)
		}
	}
	return labels
}
