package casekind

import (
	"cmp"
	"time"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/internal/retry"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// After a recovery, a case may have an event that its owner has lost. If the client sends that event again, it looks
// like another one with the same id. So a case checks its event when it gets a second one, which then takes its place.

// maxChecks ends the attempts after about an hour. A rebuild starts them again.
const maxChecks = 64

// openAndCheck is [openOrKeep] with that check.
func openAndCheck(t *grains.Turn, s *pb.Case, e *pb.Open, p *pb.Preselection) error {
	flag := e.Flag
	err := openOrKeep(t, s, e, p)
	switch {
	case s.Successor == e:
		s.SuccessorFlag = flag
	case e.Backfill && isEvent(s.Successor, e.Owner, e.Arrived):
		renewLabels(s.Successor.Labels, e.Labels)
	default:
		return err
	}
	if s.Repeats == 1 {
		sendCheck(t, s, 1)
	}
	return err
}

func renewLabels(labels, newer []*pb.Expected) {
	for _, l := range labels {
		for _, next := range newer {
			if next.Label == l.Label && next.Since > l.Since {
				l.Since, l.Rebuilt, l.Fact, l.Adjusts = next.Since, next.Rebuilt, next.Fact, next.Adjusts
				l.AmountsUnless = next.AmountsUnless
			}
		}
	}
}

// recordSeq returns 0 if the case does not know the record of its event, or if that has expired.
func recordSeq(s *pb.Case) uint64 { return cmp.Or(s.Opened.GetSeq(), s.Opened.GetCopyOf()) }

func sendCheck(t *grains.Turn, s *pb.Case, attempt uint32) {
	if s.Successor != nil && recordSeq(s) != 0 && attempt <= maxChecks {
		age := max(0, t.Now().Sub(time.UnixMicro(s.Opened.Arrived)).Microseconds())
		t.Send(t.Grain().String(), &pb.Fetch{Owner: s.Opened.Owner, Seq: recordSeq(s), Age: age, Check: attempt})
	}
}

func fetchOrCheckDue(t *grains.Turn, s *pb.Case, e *pb.FetchDue) error {
	if !e.Check {
		return fetchDue(t, s, e)
	}
	sendCheck(t, s, e.Attempts+1)
	return nil
}

func isChecked(s *pb.Case, e *pb.Fetch) bool {
	return s.Successor != nil && s.Opened.Owner == e.Owner && recordSeq(s) == e.Seq
}

func readFetchedOrChecked(r *grains.Reader, s *pb.Case, e *pb.Fetch) (*pb.Fetched, error) {
	if e.Check == 0 {
		return readFetched(r, s, e)
	}
	found := r.Record(app.EntityRef(e.Owner), e.Seq)
	if found.Degraded || !isChecked(s, e) {
		return &pb.Fetched{}, nil
	}
	open, err := Resolve(s.Opened, found.Record)
	if open == nil {
		return &pb.Fetched{Gone: true}, err
	}
	return &pb.Fetched{Open: &pb.Open{}}, err
}

func fetchedOrChecked(t *grains.Turn, s *pb.Case, e *pb.Fetch, result *pb.Fetched) error {
	switch {
	case result.Gone && s.Successor != nil:
		return replaceLostEvent(t, s)
	case e.Check == 0 || t.Seq() == 1:
		return fetched(t, s, e, result)
	case result.Open == nil && isChecked(s, e):
		t.After(retry.Nth(int(e.Check), firstFetch, lastFetch), &pb.FetchDue{Attempts: e.Check, Check: true})
	}
	return nil
}

// replaceLostEvent takes back no marks: only a rebuild can remove the lost event from the entities. Of two reviews it
// keeps the first, which may have a verdict.
func replaceLostEvent(t *grains.Turn, s *pb.Case) error {
	for _, v := range s.Verdicts {
		v.Sampled, v.Applied, v.Marks, v.Waiting = false, nil, nil, nil
		v.Adjusted, v.NetAmounts, v.Voiding = nil, nil, nil
	}
	first := s.Flag
	removeReview(t, s.SuccessorFlag.GetReview())
	if first == nil {
		s.Successor.Flag = s.SuccessorFlag
	}
	err := retractOpened(t, s, s.Opened.Owner, s.Opened.Arrived)
	s.Flag = cmp.Or(first, s.Flag)
	return err
}

// adoptReview takes a review whose event the owner has lost, and which the case does not know.
func adoptReview(t *grains.Turn, s *pb.Case, e *pb.OpenReview) error {
	flag := e.Event.GetFlag()
	switch {
	case flag == nil:
		return grains.Reject("the event has no review")
	case s.Opened == nil:
		s.Opened, s.Flag = e.Event, flag
		s.Opened.Labels, s.Opened.Flag = nil, nil
	case s.Retracted != 0, s.Flag != nil && s.Flag.Review != flag.Review:
		removeReview(t, flag.Review)
	default:
		s.Flag = flag
	}
	return nil
}
