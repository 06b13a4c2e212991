package casekind

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app/eval"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// borrowingHandlers are those of the case kind from version 3 on. It keeps a copy of its event only while some work
// needs one, and fetches the event again for the next.
func borrowingHandlers(onLabel func(*grains.Turn, *pb.Case, *pb.Label) error,
	onClose func(*grains.Turn, *pb.Case, *pb.Close) error,
) grains.Handlers[*pb.Case] {
	return grains.Handlers[*pb.Case]{
		grains.OnRead(openLookups, preselect, borrowing(openAndRedefine)),
		grains.OnRead(fetchLookups, readFetchedOrChecked, borrowing(fetchedOrChecked)),
		grains.On(finishing(onLabel)), grains.On(finishing(fetchOrCheckDue)), grains.On(finishing(keepCopyForGood)),
		grains.On(finishing(retractCaseOrWait)), grains.On(finishing(retractLabelOrClaim)),
		grains.On(onClose), grains.On(finishing(restoreAndFetch)), grains.On(adoptReview), grains.On(keepValues),
	}
}

func finishing[E proto.Message](handle func(*grains.Turn, *pb.Case, E) error) func(*grains.Turn, *pb.Case, E) error {
	return func(t *grains.Turn, s *pb.Case, e E) error {
		err := handle(t, s, e)
		if err != nil {
			return err
		}
		return finishTurn(t, s)
	}
}

// borrowing is [finishing] for a handler that may fill an indexed case.
func borrowing[E, V proto.Message](handle func(*grains.Turn, *pb.Case, E, V) error,
) func(*grains.Turn, *pb.Case, E, V) error {
	return func(t *grains.Turn, s *pb.Case, e E, value V) error {
		opened, seq := s.Opened, s.Opened.GetSeq()
		err := handle(t, s, e, value)
		if err != nil {
			return err
		}
		if seq != 0 && !eval.Indexed(opened) {
			opened.CopyOf = seq
		}
		return finishTurn(t, s)
	}
}

// finishTurn does the work that has waited for the event, and then drops the copy.
func finishTurn(t *grains.Turn, s *pb.Case) error {
	err := moveLabels(t, s)
	if err != nil {
		return err
	}
	if s.Opened == nil {
		adjustRemnant(t, s)
		return nil
	}
	s.Remnant = nil // the labels of the id belong to its new event
	if eval.Indexed(s.Opened) {
		return nil
	}
	if len(s.Retractions) > 0 && s.FetchReminder == 0 {
		err := applyRetraction(t, s)
		if err != nil || s.Opened == nil {
			return err
		}
	}
	followFailure(t, s)
	labels := labelsOf(t, s)
	labels.Finish()
	// A label restarts the idle time of its case, which may then outlive the owner's record.
	needsCopy := s.FetchReminder != 0 || s.Flag != nil
	if o := s.Opened; o.CopyOf != 0 && !needsCopy && !labels.HasMarked() {
		o.Seq, o.CopyOf, o.Stopped = o.CopyOf, 0, labels.Stopped()
		o.Event, o.Time, o.Judgment = nil, 0, nil
	}
	return nil
}

// labelAndFetch also fetches for a value that leaves the latest one as it is, because it may revise marks or amounts.
func labelAndFetch(t *grains.Turn, s *pb.Case, e *pb.Label) error {
	err := label(t, s, e)
	if err != nil {
		return err
	}
	if v := labelsOf(t, s).Verdict(e.Id, e.Item); v.Open && len(v.Received) > 0 && eval.Indexed(s.Opened) {
		requestEvent(t, s)
	}
	return nil
}

// keepCopyForGood is [keepCopy] for a case that may have borrowed a copy, which it could not fetch again.
func keepCopyForGood(t *grains.Turn, s *pb.Case, e *pb.Fetched) error {
	if isEvent(s.Opened, e.Open.GetOwner(), e.Open.GetArrived()) {
		s.Opened.CopyOf = 0
	}
	return keepCopy(t, s, e)
}

func restoreAndFetch(t *grains.Turn, s, e *pb.Case) error {
	err := restoreCase(t, s, e)
	if err == nil && e.FetchReminder != 0 {
		s.Retractions = e.Retractions
		requestEvent(t, s)
	}
	return err
}

// hasUsedEvent reports whether a label has caused sends that only the event can take back.
func hasUsedEvent(v *pb.Verdict) bool {
	return v.Sampled || v.Applied != nil && (!v.CountedFalse || len(v.Received) > 0)
}

func retractionWaits(s *pb.Case) bool {
	return len(s.Retractions) > 0 || eval.Indexed(s.Opened) && slices.ContainsFunc(s.Verdicts, hasUsedEvent)
}

func retractCaseOrWait(t *grains.Turn, s *pb.Case, e *pb.RetractCase) error {
	sender, _ := t.Sender()
	if own := s.Flag.GetReview(); own != e.Review && isEvent(s.Opened, sender.Key, e.Arrived) { // that of a lost event
		removeReview(t, own)
	}
	if !retractionWaits(s) || !isEvent(s.Opened, sender.Key, e.Arrived) {
		return retractCase(t, s, e)
	}
	removeReview(t, e.Review)
	s.Retractions = append(s.Retractions, &pb.WaitingRetraction{Owner: sender.Key, Arrived: e.Arrived})
	requestEvent(t, s)
	return nil
}

func retractLabelOrWait(t *grains.Turn, s *pb.Case, e *pb.RetractLabel) error {
	if !retractionWaits(s) {
		return retractLabel(t, s, e)
	}
	s.Retractions = append(s.Retractions, &pb.WaitingRetraction{Label: e.Label})
	requestEvent(t, s)
	return nil
}

// applyRetraction leaves the others to further turns, because each can have many effects.
func applyRetraction(t *grains.Turn, s *pb.Case) (err error) {
	first := s.Retractions[0]
	s.Retractions = s.Retractions[1:]
	if first.Label != nil {
		err = retractLabel(t, s, &pb.RetractLabel{Label: first.Label})
	} else {
		err = retractOpened(t, s, first.Owner, first.Arrived)
	}
	if len(s.Retractions) > 0 {
		requestEvent(t, s)
	}
	if err != nil {
		return err
	}
	return moveLabels(t, s) // the id of a retracted event may be an alias
}
