// Package job defines the kind "job", which tracks the parts of a batch job and notifies its owner once. It shows
// idempotent handlers, a deadline and a send. Register the kind "inbox" with it.
package job

import (
	"cmp"
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/samples/internal/check"
	inboxv1 "github.com/granary-dev/granary/proto/granary/inbox/v1"
	jobv1 "github.com/granary-dev/granary/proto/granary/job/v1"
)

const (
	finishedStream = "job.finished"

	maxParts          = 1_000_000
	maxTimeoutSeconds = 365 * 24 * 60 * 60
	maxKeyBytes       = 124 // "job/KEY" is a sender in the inbox
	errorRunes        = 500
)

// Kind is keyed by job id.
var Kind = grains.Kind[*jobv1.Job]{
	Name:    "job",
	Version: 1,
	Doc:     "a batch job: notifies its owner of completion, failure or a missed deadline",
	Handlers: grains.Handlers[*jobv1.Job]{
		grains.On(start), grains.On(report), grains.On(expire).AdminOnly(), grains.Query(getProgress),
	},
	Streams:        []string{finishedStream},
	ValidatesFirst: true,
}

func start(t *grains.Turn, s *jobv1.Job, e *jobv1.Start) error {
	switch {
	case len(t.Key()) > maxKeyBytes:
		return grains.Rejectf("a job's key must have at most %d bytes", maxKeyBytes)
	case grains.CheckKey(e.Owner) != nil:
		return grains.Rejectf("owner must have 1 to %d bytes and no control characters", grains.MaxKeyBytes)
	case e.Parts < 1 || e.Parts > maxParts:
		return grains.Rejectf("parts must be 1 to %d, not %d", maxParts, e.Parts)
	case e.TimeoutSeconds < 1 || e.TimeoutSeconds > maxTimeoutSeconds:
		return grains.Rejectf("timeout_seconds must be 1 to %d, not %d", maxTimeoutSeconds, e.TimeoutSeconds)
	}
	// The copy leaves out unknown fields, which have no size limit.
	settings := &jobv1.Start{Owner: e.Owner, Parts: e.Parts, TimeoutSeconds: e.TimeoutSeconds}
	if proto.Equal(s.Start, settings) {
		return nil
	} else if s.Start != nil {
		return grains.Reject("the job has already started with other settings: use a new key")
	}
	s.Start, s.Status = settings, jobv1.Status_STATUS_RUNNING
	discardUnknownParts(s)

	// The reminder runs from now, or an imported job would expire before its reports are read.
	timeout := time.Duration(e.TimeoutSeconds) * time.Second
	s.DeadlineMicros, s.ExpiresMicros = t.EventTime().Add(timeout).UnixMicro(), t.Now().Add(timeout).UnixMicro()
	s.Reminder = t.After(timeout, &jobv1.Expire{})
	finishIfDone(t, s)
	return nil
}

// discardUnknownParts undoes the reports that arrived before Start and name a part that does not exist.
func discardUnknownParts(s *jobv1.Job) {
	for part := s.Start.Parts + 1; int(part/8) < len(s.Seen); part++ {
		if seen(s, part) {
			s.Reported--
		}
	}
	if s.Failure.GetPart() > s.Start.Parts {
		s.Failure = nil
	}
}

func report(t *grains.Turn, s *jobv1.Job, e *jobv1.Report) error {
	if parts := cmp.Or(s.Start.GetParts(), maxParts); e.Part < 1 || e.Part > parts {
		return grains.Rejectf("part must be 1 to %d, not %d", parts, e.Part)
	}
	if err := check.NotFuture(t, "event time", t.EventTime()); err != nil {
		return err
	}
	if s.Status > jobv1.Status_STATUS_RUNNING || seen(s, e.Part) {
		return nil
	}
	s.Seen = append(s.Seen, make([]byte, max(int(e.Part/8)+1-len(s.Seen), 0))...)
	s.Seen[e.Part/8] |= 1 << (e.Part % 8)
	s.Reported++
	s.LastReportMicros = max(s.LastReportMicros, t.EventTime().UnixMicro())
	if e.Error != "" && (s.Failure == nil || e.Part < s.Failure.Part) {
		s.Failure = &jobv1.Report{Part: e.Part, Error: fmt.Sprintf("%.*s", errorRunes, e.Error)}
	}
	finishIfDone(t, s)
	return nil
}

func seen(s *jobv1.Job, part uint32) bool {
	return int(part/8) < len(s.Seen) && s.Seen[part/8]&(1<<(part%8)) != 0
}

func expire(t *grains.Turn, s *jobv1.Job, _ *jobv1.Expire) error {
	finishIfDone(t, s)
	return nil
}

// finishIfDone is the only way out of the running status, so the owner is notified once.
func finishIfDone(t *grains.Turn, s *jobv1.Job) {
	var text string
	switch {
	case s.Status != jobv1.Status_STATUS_RUNNING:
		return
	case s.LastReportMicros > s.DeadlineMicros || t.Now().UnixMicro() >= s.ExpiresMicros:
		s.Status, text = jobv1.Status_STATUS_EXPIRED, "missed its deadline"
	case s.Failure != nil:
		s.Status, text = jobv1.Status_STATUS_FAILED, fmt.Sprintf("part %d failed: %s", s.Failure.Part, s.Failure.Error)
	case s.Reported == s.Start.Parts:
		s.Status, text = jobv1.Status_STATUS_COMPLETED, "completed"
	default:
		return
	}
	t.Cancel(s.Reminder)
	s.Seen, s.Reminder = nil, 0
	t.Publish(finishedStream, progress(s))
	t.Send("inbox/"+s.Start.Owner, &inboxv1.Message{Sender: t.Grain().String(), Text: text})
}

func getProgress(_ *grains.View, s *jobv1.Job, _ *jobv1.GetProgress) (*jobv1.Progress, error) {
	return progress(s), nil
}

func progress(s *jobv1.Job) *jobv1.Progress {
	return &jobv1.Progress{
		Status: s.Status, Owner: s.Start.GetOwner(), Parts: s.Start.GetParts(),
		Reported: s.Reported, Failure: s.Failure,
	}
}
