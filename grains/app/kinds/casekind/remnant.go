package casekind

import (
	"slices"
	"time"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/eval"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// An erased owner's payment still counts in the limits of other entities, so a later void must still free those. Its
// case therefore starts again with a remnant: the samples that those entities have anyway.

// RemnantAge is how long after its arrival an erased event can be adjusted.
const RemnantAge = grains.LongIDWindow

// closeWithRemnant is [closeCase] for version 4. Erasing one of a remnant's entities also removes it from the remnant.
func closeWithRemnant(t *grains.Turn, s *pb.Case, e *pb.Close) error {
	if s.Remnant == nil {
		if e.Remnant != nil && isClosedBy(s, e) && s.Opened.Arrived == e.Remnant.Arrived {
			takeTotals(labelsOf(t, s), e.Remnant)
			passOnRemnant(t, s, e.Remnant)
		}
		return closeCase(t, s, e)
	}
	removeReview(t, e.Review)
	isErased := func(d *pb.Delivery) bool { return app.KeyHash(d.Key) == e.Owner }
	changed := false
	for _, l := range s.Remnant.Labels {
		changed = changed || slices.ContainsFunc(l.Deliveries, isErased)
		l.Deliveries = slices.DeleteFunc(l.Deliveries, isErased)
	}
	if changed {
		passOnRemnant(t, s, s.Remnant)
		t.Delete()
	}
	return nil
}

// takeTotals gives the samples of amounts the total that a later failure must take out.
func takeTotals(labels eval.Case, r *pb.Remnant) {
	for _, l := range r.Labels {
		if l.AmountOf == 0 {
			continue
		}
		var total int64
		for _, change := range labels.Verdict(l.AmountOf, 0).Adjusted.GetChanges() {
			total += change.Amount
		}
		if total == 0 {
			l.Deliveries = nil
		}
		for _, d := range l.Deliveries {
			var b aggregate.Builder
			aggregate.Samples(d.Update, func(series uint32, sample aggregate.Sample) {
				b.Add(series, aggregate.Sample{Time: sample.Time, Value: total})
			})
			d.Update = b.Update
		}
	}
}

// passOnRemnant sends a remnant with the values of its labels to the next life of a case that is being deleted.
func passOnRemnant(t *grains.Turn, s *pb.Case, r *pb.Remnant) {
	r.Labels = slices.DeleteFunc(r.Labels, func(l *pb.RemnantLabel) bool { return len(l.Deliveries) == 0 })
	for _, l := range r.Labels {
		v := labelsOf(t, s).Verdict(l.Id, 0)
		for _, value := range eval.Received(v) {
			l.Received = append(l.Received, &pb.Label{Value: value.Value, Time: value.Time, Untimed: value.Untimed,
				Arrived: value.Arrived, Imported: value.Imported})
		}
		for _, change := range v.Adjusted.GetChanges() {
			l.Sent = append(l.Sent, &pb.Adjustment{Time: change.Time, Untimed: change.Untimed, Truth: change.Truth})
		}
	}
	if len(r.Labels) > 0 {
		t.Send(t.Grain().String(), r)
	}
}

// keepRemnant starts or ends a remnant, unless a new event has taken the id.
func keepRemnant(t *grains.Turn, s *pb.Case, e *pb.Remnant) error {
	if s.Opened != nil {
		return nil
	}
	left := time.UnixMicro(e.Arrived).Add(RemnantAge).Sub(t.Now())
	if left <= 0 {
		t.Delete()
		return nil
	}
	s.Remnant = e
	t.After(left, &pb.Remnant{})
	for _, l := range e.Labels {
		for _, d := range l.Deliveries { // the erasure of this entity finds the case by this record
			t.Send(app.EntityGrain(d.Key), &pb.Update{OnlyExisting: true, Backfill: true})
		}
	}
	return nil
}

// adjustRemnant is [eval.Case.Finish] for a case without its event.
func adjustRemnant(t *grains.Turn, s *pb.Case) {
	for _, l := range s.Remnant.GetLabels() {
		received := l.Received
		for _, v := range s.Verdicts {
			if v.Label == l.Id {
				received = slices.Concat(received, eval.Received(v))
			}
		}
		wanted := eval.Adjustments(received)
		changes := eval.Difference(l.Sent, wanted)
		l.Sent = wanted
		for _, d := range l.Deliveries {
			b := aggregate.Builder{Update: &pb.Update{OnlyExisting: true}}
			aggregate.Samples(d.Update, func(series uint32, sample aggregate.Sample) { b.Adjust(series, sample, changes) })
			if len(b.Update.Samples) > 0 {
				t.Send(app.EntityGrain(d.Key), b.Update)
			}
		}
	}
}
