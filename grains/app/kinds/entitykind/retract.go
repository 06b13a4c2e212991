package entitykind

import (
	"slices"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/kinds/registrykind"
	"github.com/granary-dev/granary/grains/app/plan"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Reasons with which an owner rejects a RetractEvent.
const (
	// Outdated means that it must be computed again.
	Outdated = "the app may have changed since the retraction was computed"
	// AlreadyRetracted means that nothing is left to do.
	AlreadyRetracted = "the event is already retracted or deleted"
)

// maxRetractedRanges keeps an owner far from the size at which its turns would fail.
const maxRetractedRanges = 1 << 20

// LabelHash stands for one label's features in a key. A retraction has it among its keys for each key of the labelled
// event, and for that event's case to show that the list is complete.
func LabelHash(key, label string) uint64 { return app.KeyHash(key + "\x00" + label) }

// ScopeOf returns the decisions that a retraction at a journal time makes outdated.
func ScopeOf(e *pb.RetractEvent, retracted int64) *pb.RetractionScope {
	lacksKeys := func(l *pb.Labelling) bool { return !slices.Contains(e.Keys, LabelHash(l.Key, l.Label.GetName())) }
	return &pb.RetractionScope{Type: e.Type, Time: e.Time, Arrived: e.Arrived, Retracted: retracted, Keys: e.Keys,
		Labels: slices.ContainsFunc(e.Labels, lacksKeys)}
}

// Retracted reports whether an owner has retracted the Event or Recheck with a seq, or the label with a [RowLabelSeq].
func Retracted(s *pb.Entity, seq uint64) bool {
	return hasSeq(s.RetractedSeqs, seq) || hasSeq(s.RetractedSeqs, RecordSeq(seq))
}

// KeepsID reports whether the Event with a seq is retracted, and an undo of its import has yet to free its id.
func KeepsID(s *pb.Entity, seq uint64) bool { return hasSeq(s.KeptIdSeqs, seq) }

func hasSeq(ranges []uint64, seq uint64) bool {
	bounds, _ := slices.BinarySearch(ranges, seq+1)
	return bounds%2 == 1
}

// toggleSeq adds or removes a seq. A bound that two ranges would share is dropped, which joins them.
func toggleSeq(ranges []uint64, seq uint64) []uint64 {
	for _, bound := range [...]uint64{seq, seq + 1} {
		if i, found := slices.BinarySearch(ranges, bound); found {
			ranges = slices.Delete(ranges, i, i+1)
		} else {
			ranges = slices.Insert(ranges, i, bound)
		}
	}
	return ranges
}

// SetOrigins lets cases tell the labels of an event from equal ones that arrived with them.
func SetOrigins(labels []*pb.Labelling, e *pb.Event) {
	for _, l := range labels {
		l.Label.Origin = plan.OriginOf(e.Json)
	}
}

// checkVersion ensures that no retraction misses the series of a version once its [app.Fence] has passed.
func checkVersion(r *grains.Reader, _ *pb.Entity, e *pb.RetractEvent) (*pb.VersionCheck, error) {
	appCopy := grains.Other[*pb.App](r, app.RegistryRef(r.Key()))
	outdated := appCopy.Degraded || r.Waited() > app.MaxWaited ||
		registrykind.Newest(appCopy.State).GetApplied() > e.Applied
	return &pb.VersionCheck{Outdated: outdated}, nil
}

// retractEvent notes the event and sends in one turn, because a repeated removal would take an equal sample of another
// event.
func retractEvent(t *grains.Turn, s *pb.Entity, e *pb.RetractEvent, check *pb.VersionCheck) error {
	switch {
	case s.Born == 0: // the event was deleted with its owner
		t.Delete()
		return nil
	case s.Born > e.Arrived || Retracted(s, e.Seq):
		return grains.Reject(AlreadyRetracted)
	case len(s.RetractedSeqs)+len(s.KeptIdSeqs) >= 2*maxRetractedRanges:
		return grains.Reject("the event's owner has too many retracted events; delete that key instead")
	case check.Outdated:
		return grains.Reject(Outdated)
	}
	s.RetractedSeqs = toggleSeq(s.RetractedSeqs, e.Seq)
	for _, seq := range e.Rechecks {
		if !Retracted(s, seq) {
			s.RetractedSeqs = toggleSeq(s.RetractedSeqs, seq)
		}
	}
	correctable.add(t, s, nil, e.Own, nil)
	for _, d := range e.Deliveries {
		t.Send(app.EntityGrain(d.Key), d.Update)
	}
	for _, key := range e.Cases {
		t.Send(app.CaseGrain(key), &pb.RetractCase{Arrived: e.Arrived, Review: e.Review})
	}
	for _, l := range e.Labels {
		t.Send(app.CaseGrain(l.Key), &pb.RetractLabel{Label: l.Label})
	}
	signalTimers(t, e.Timers)
	if e.Decision != nil {
		t.Send(app.TallyGrainOf(t.Grain()), retractedCount(s, e))
	}
	if e.KeepsId {
		s.KeptIdSeqs = toggleSeq(s.KeptIdSeqs, e.Seq)
	}
	forgetID(t, e.Source, e.FreedId, e.Arrived)
	return nil
}

// freeID acts only once, because a corrected row may have the id afterwards.
func freeID(t *grains.Turn, s *pb.Entity, e *pb.FreeID) error {
	switch {
	case s.Born == 0: // the event must not create the entity
		t.Delete()
	case s.Born <= e.Arrived && KeepsID(s, e.Seq):
		s.KeptIdSeqs = toggleSeq(s.KeptIdSeqs, e.Seq)
		forgetID(t, e.Source, e.Id, e.Arrived)
	}
	return nil
}

// forgetID spares an expired id, which may belong to another event by now.
func forgetID(t *grains.Turn, source, id string, arrived int64) {
	if id != "" && t.Now().UnixMicro()-arrived <= grains.LongIDWindow.Microseconds() {
		t.ForgetID(source, id)
	}
}

func rebuild(t *grains.Turn, s *pb.Entity, e *pb.Rebuild) error {
	if s.Born == 0 { // the event must not create the entity
		t.Delete()
		return nil
	}
	if s.Born != e.Born || s.LastRemoval != e.LastRemoval {
		return grains.Reject("the entity has lost a sample since the replay")
	}
	ok, err := aggregate.Rebuild(s, e.Series)
	if err != nil {
		return err
	}
	if !ok {
		return grains.Reject("the entity has got a late sample since the replay")
	}
	s.LastRemoval = 0
	return nil
}
