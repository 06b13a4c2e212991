package casekind

import (
	"errors"
	"slices"
	"time"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/eval"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/internal/retry"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Most cases never get a label, so they are only an index: from an id to the owner's record. A label makes the case
// fetch that record, which may be in the archive.
const (
	// fetchTimeout is short, because later sends wait for a Fetch. A slower read is cached for the next attempt.
	fetchTimeout = 20 * time.Millisecond
	fetchedFor   = 10 * time.Minute

	firstFetch, lastFetch = 100 * time.Millisecond, time.Minute
)

// Resolve returns an indexed event as its record has it. It returns nil for no record, or that of another event: the
// owner was deleted, and has used the seq again.
func Resolve(indexed *pb.Open, r *grains.Record) (*pb.Open, error) {
	if r == nil || r.Event != app.EventType || r.Time.UnixMicro() != indexed.Arrived {
		return nil, nil
	}
	event, routing := &pb.Event{}, &pb.Routing{}
	err := errors.Join(event.UnmarshalVT(r.Payload), routing.UnmarshalVT(r.Value))
	return &pb.Open{Event: event, Time: routing.Time, Arrived: indexed.Arrived, Owner: indexed.Owner,
		Judgment: routing.Judgment}, err
}

// ResolveStored is [Resolve] for a record of the journal.
func ResolveStored(indexed *pb.Open, r *entry.Record) (*pb.Open, error) {
	return Resolve(indexed, &grains.Record{Event: r.Event, Payload: r.Payload, Value: r.Value(),
		Time: time.UnixMicro(r.Time)})
}

// requestEvent causes a later turn in which the case has its event.
func requestEvent(t *grains.Turn, s *pb.Case) {
	if s.FetchReminder == 0 && eval.Indexed(s.Opened) {
		sendFetch(t, s, 0)
	} else if s.FetchReminder == 0 {
		s.FetchReminder = t.After(0, &pb.FetchDue{})
	}
}

// sendFetch sets the next reminder at once, so a case has one for as long as it waits.
func sendFetch(t *grains.Turn, s *pb.Case, attempts uint32) {
	age := max(0, t.Now().UnixMicro()-s.Opened.Arrived)
	t.Send(t.Grain().String(), &pb.Fetch{Owner: s.Opened.Owner, Seq: s.Opened.Seq, Age: age})
	s.FetchReminder = t.After(retry.Nth(int(attempts)+1, firstFetch, lastFetch), &pb.FetchDue{Attempts: attempts + 1})
}

func fetchDue(t *grains.Turn, s *pb.Case, e *pb.FetchDue) error {
	if s.FetchReminder != 0 && eval.Indexed(s.Opened) {
		sendFetch(t, s, e.Attempts)
	} else if s.FetchReminder != 0 {
		applyWaiting(t, s)
	}
	return nil
}

func fetchLookups(_ string, e *pb.Fetch) []grains.Lookup {
	maxAge := min(fetchedFor, time.Duration(e.Age)*time.Microsecond)
	return []grains.Lookup{{Grain: app.EntityRef(e.Owner), Seq: e.Seq, Timeout: fetchTimeout, MaxAge: maxAge,
		IgnoreEventTime: true}}
}

func readFetched(r *grains.Reader, s *pb.Case, e *pb.Fetch) (*pb.Fetched, error) {
	found := r.Record(app.EntityRef(e.Owner), e.Seq)
	if found.Degraded || s.FetchReminder == 0 || s.Opened.Owner != e.Owner || s.Opened.Seq != e.Seq {
		return &pb.Fetched{}, nil
	}
	if found.Record != nil && found.Record.Time.UnixMicro() < s.Opened.Arrived {
		return &pb.Fetched{}, nil // after a clock jump, the cache may still have the record of a deleted owner
	}
	open, err := Resolve(s.Opened, found.Record)
	return &pb.Fetched{Open: open, Gone: open == nil}, err
}

func fetched(t *grains.Turn, s *pb.Case, _ *pb.Fetch, result *pb.Fetched) error {
	switch {
	case t.Seq() == 1: // the case was deleted while its Fetch was on the way
		t.Delete()
	case result.Open != nil:
		fill(t, s, result.Open)
	case result.Gone: // the labels start over, as those of an unknown event
		for _, v := range s.Verdicts {
			retracts := func(r *pb.WaitingRetraction) bool { return r.Label != nil && eval.SameLabel(r.Label, v.Latest) }
			if v.Latest != nil && !slices.ContainsFunc(s.Retractions, retracts) {
				t.Send(t.Grain().String(), v.Latest)
			}
		}
		passOnAliases(t, s)
		t.Delete()
	}
	return nil
}

// keepCopy takes the event of an indexed case from a retention pass.
func keepCopy(t *grains.Turn, s *pb.Case, e *pb.Fetched) error {
	switch {
	case t.Seq() == 1: // the case was deleted while the copy was on the way
		t.Delete()
	case eval.Indexed(s.Opened) && s.Opened.Owner == e.Open.GetOwner() && s.Opened.Arrived == e.Open.GetArrived():
		fill(t, s, e.Open)
	}
	return nil
}

// IndexedCase returns the key of the case that relies on the position of an owner's record, and that record's event.
// The key is empty if there is no such case.
func IndexedCase(r *entry.Record) (key string, _ *pb.Open, _ error) {
	if r.Type != entry.Input || r.Event != app.EventType {
		return "", nil, nil
	}
	routing := &pb.Routing{}
	err := routing.UnmarshalVTUnsafe(r.Value())
	if err != nil || !routing.Indexed && !routing.Located {
		return "", nil, err
	}
	open, err := ResolveStored(&pb.Open{Owner: string(r.Key), Arrived: r.Time}, r)
	return plan.CaseKey(app.RegistryRef(open.Owner).Key, open.Event.Type, routing.Id), open, err
}

// fill gives an indexed case its event, and applies the labels that have waited for it.
func fill(t *grains.Turn, s *pb.Case, e *pb.Open) {
	s.Opened.Event, s.Opened.Time, s.Opened.Judgment = e.Event, e.Time, e.Judgment
	s.Opened.Seq = 0
	applyWaiting(t, s)
}

func cancelFetch(t *grains.Turn, s *pb.Case) {
	if s.FetchReminder != 0 {
		t.Cancel(s.FetchReminder)
		s.FetchReminder = 0
	}
}

func applyWaiting(t *grains.Turn, s *pb.Case) {
	cancelFetch(t, s)
	done := labelsOf(t, s).ApplyWaiting()
	if !done {
		s.FetchReminder = t.After(0, &pb.FetchDue{})
	}
}
