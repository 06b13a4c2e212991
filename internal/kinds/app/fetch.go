package app

import (
	"errors"
	"time"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/base/retry"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Most cases never get a label, so they are only an index: from an id to the owner's record. The first label makes the
// case fetch that record, which may be in the archive.
const (
	// fetchTimeout is short, because later sends wait for a Fetch. A slower read is cached for the next attempt.
	fetchTimeout = 20 * time.Millisecond
	fetchedFor   = 10 * time.Minute

	firstFetch, lastFetch = 100 * time.Millisecond, time.Minute
)

// Indexed reports whether an Open, which may be nil, has only the position of its event.
func Indexed(e *pb.Open) bool { return e.GetSeq() != 0 }

// Resolve returns an indexed event as its record has it. It returns nil for no record, or that of another event: the
// owner was deleted, and has used the seq again.
func Resolve(indexed *pb.Open, r *grains.Record) (*pb.Open, error) {
	if r == nil || r.Event != EventType || r.Time.UnixMicro() != indexed.Arrived {
		return nil, nil
	}
	event, routing := &pb.Event{}, &pb.Routing{}
	err := errors.Join(event.UnmarshalVT(r.Payload), routing.UnmarshalVT(r.Value))
	return &pb.Open{Event: event, Time: routing.Time, Arrived: indexed.Arrived, Owner: indexed.Owner,
		Judgment: routing.Judgment}, err
}

func startFetch(t *grains.Turn, s *pb.Case) {
	if s.FetchReminder == 0 {
		sendFetch(t, s, 0)
	}
}

// sendFetch sets the next reminder at once, so a case has one for as long as it waits.
func sendFetch(t *grains.Turn, s *pb.Case, attempts uint32) {
	t.Send(t.Grain().String(), &pb.Fetch{Owner: s.Opened.Owner, Seq: s.Opened.Seq})
	s.FetchReminder = t.After(retry.Nth(int(attempts)+1, firstFetch, lastFetch), &pb.FetchDue{Attempts: attempts + 1})
}

func fetchDue(t *grains.Turn, s *pb.Case, e *pb.FetchDue) error {
	if s.FetchReminder != 0 {
		sendFetch(t, s, e.Attempts)
	}
	return nil
}

func fetchLookups(_ string, e *pb.Fetch) []grains.Lookup {
	return []grains.Lookup{{Grain: entityRef(e.Owner), Seq: e.Seq, Timeout: fetchTimeout, MaxAge: fetchedFor,
		IgnoreEventTime: true}}
}

func readFetched(r *grains.Reader, s *pb.Case, e *pb.Fetch) (*pb.Fetched, error) {
	found := r.Record(entityRef(e.Owner), e.Seq)
	if found.Degraded || s.FetchReminder == 0 || s.Opened.Owner != e.Owner || s.Opened.Seq != e.Seq {
		return &pb.Fetched{}, nil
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
			if v.Latest != nil {
				t.Send(t.Grain().String(), v.Latest)
			}
		}
		t.Delete()
	}
	return nil
}

// fill gives an indexed case its event, and applies the labels that have waited for it.
func fill(t *grains.Turn, s *pb.Case, e *pb.Open) {
	s.Opened.Event, s.Opened.Time, s.Opened.Judgment = e.Event, e.Time, e.Judgment
	s.Opened.Seq = 0
	if s.FetchReminder != 0 {
		t.Cancel(s.FetchReminder)
		s.FetchReminder = 0
	}
	applyLabels(t, s)
}

func applyLabels(t *grains.Turn, s *pb.Case) {
	for _, v := range s.Verdicts {
		applyLabel(t, s, v)
	}
}
