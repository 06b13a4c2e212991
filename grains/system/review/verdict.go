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

// verdictVersion is the version of the kind that added notes and ResolveReview.
const verdictVersion = 2

// resolve does everything in one turn, so no failure can close a case without publishing its verdict. It rejects a
// verdict that is not the latest, which keeps the case, the stream and the label in one order.
func resolve(t *grains.Turn, s *pb.Review, e *pb.ResolveReview) error {
	if s.Opened == nil { // the case has expired
		t.Delete()
		return nil
	}
	m, last := e.Mark, s.Mark
	if last != nil && m.Time <= last.Time || overturns(m, last) {
		return grains.Reject("the case was marked or labelled at the same time; mark it again")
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
