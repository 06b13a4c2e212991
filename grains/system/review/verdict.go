package review

import (
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/grains"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// LabelStream has the verdicts and labels of all apps.
const LabelStream = "app.labels"

// give decides between reviewers who mark a case at once: the first changes its revision, which rejects the others.
func give(t *grains.Turn, s *pb.Review, e *pb.GiveVerdict) error {
	if s.Opened == nil { // the case has expired
		t.Delete()
		return nil
	}
	m, before, payment := e.Verdict.Mark, s.Marked, s.Opened.Payment
	m.Labelled = e.Verdict.Event != nil || payment != nil && !m.Dismissed
	switch {
	case Repeats(m, s) && m.Labelled == s.Mark.Labelled:
		return nil
	case e.Seen != nil && *e.Seen != s.Marked && !Repeats(m, s), isOvertaken(m, s.Mark):
		return errOvertaken()
	}
	remember(s, m)
	if payment == nil {
		if err := resolve(t, s, e.Verdict); err != nil {
			return err
		}
	} else if m.Labelled {
		t.Send("account/"+payment.Account, paymentLabel(s.Opened, m))
	}
	s.Mark, s.Contradiction = m, nil
	revise(t, s, before)
	return nil
}

// giveUnchecked replays the verdicts of gateways that did not know yet that version 3 was active.
func giveUnchecked(t *grains.Turn, s *pb.Review, e *pb.ResolveReview) error {
	return give(t, s, &pb.GiveVerdict{Verdict: e})
}

// Repeats reports whether a verdict is the one that has closed a case, as after a lost response.
func Repeats(m *pb.MarkReview, s *pb.Review) bool { return !IsOpen(s) && isRetry(m, s.Mark) }

func isOvertaken(m, last *pb.MarkReview) bool {
	return last != nil && m.Time <= last.Time || overturns(m, last)
}

func errOvertaken() error {
	return grains.Reject("the case was marked or labelled at the same time; mark it again")
}

// resolve does everything in one turn, so no failure can close a case without publishing its verdict. It rejects a
// verdict that is not the latest, which keeps the case, the stream and the label in one order.
func resolve(t *grains.Turn, s *pb.Review, e *pb.ResolveReview) error {
	if s.Opened == nil { // the case has expired
		t.Delete()
		return nil
	}
	m, last := e.Mark, s.Mark
	if isOvertaken(m, last) {
		return errOvertaken()
	}
	s.Mark = m
	if e.Event != nil {
		t.Send(e.Owner, e.Event)
	}
	if isRetry(m, last) {
		return nil
	}
	s.Marked = t.Now().UnixMicro()
	app, _, _ := strings.Cut(t.Key(), "/")
	opened := s.Opened.Event
	message := &appv1.Labelled{App: app, Event: opened.Event.Type, Id: opened.Judgment.Decision.Id, Label: e.Label,
		Time: timestamppb.New(time.UnixMicro(m.Time)), Reviewer: m.Reviewer, Note: m.Note, Case: t.Key(),
		Dismissed: m.Dismissed}
	if !m.Dismissed {
		message.Value = &m.Fraud
	}
	t.Publish(LabelStream, message)
	return nil
}

func isRetry(m, last *pb.MarkReview) bool {
	return last != nil && m.Fraud == last.Fraud && m.Dismissed == last.Dismissed && m.Reviewer == last.Reviewer &&
		m.Note == last.Note
}
