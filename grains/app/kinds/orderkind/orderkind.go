// Package orderkind has the kind that records which part of an app's history was loaded out of order.
package orderkind

import (
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Kind tracks the order of one app's history. A decision on a past event stands for what preceded that event in time.
// It is outdated once an earlier event arrives, so training sets and trainers compute its features again. One range of
// time covers all such decisions.
var Kind = grains.Kind[*pb.HistoryOrder]{
	Name: app.OrderKind, Version: 1, Doc: "The part of an app's history that was loaded out of order.",
	Handlers: grains.Handlers[*pb.HistoryOrder]{grains.On(notePastEvents)},
}

// MissedEvents reports whether a decision on a past event with a time may be outdated. The order may be nil.
func MissedEvents(s *pb.HistoryOrder, at int64) bool {
	return s.GetRevision() > 0 && s.From <= at && at <= s.Through
}

// WatermarkFor returns the latest time of a decision that may have missed some events.
func WatermarkFor(s *pb.HistoryOrder, e *pb.PastEvents) int64 {
	if continuesImport(s, e) {
		return s.BeforeImport
	}
	return s.Watermark
}

func continuesImport(s *pb.HistoryOrder, e *pb.PastEvents) bool {
	return e.ImportHash != 0 && e.ImportHash == s.ImportHash
}

func notePastEvents(t *grains.Turn, s *pb.HistoryOrder, e *pb.PastEvents) error {
	now, first, earlier := t.Now().UnixMicro(), e.First, WatermarkFor(s, e)
	concurrent := e.Decided && now-e.Duration < s.Noted && !continuesImport(s, e)
	if concurrent { // either request may have missed the other
		first = min(first, s.NotedFirst)
	}
	if e.Decided {
		s.Watermark, s.Noted, s.NotedFirst = max(s.Watermark, e.Last), now, e.First
		s.ImportHash, s.BeforeImport = e.ImportHash, earlier
	}
	if !concurrent && !e.Unordered && first >= earlier {
		return nil
	}
	if s.Revision == 0 {
		s.From = first
	}
	s.From, s.Through = min(s.From, first), s.Watermark
	s.Revision, s.Revised = s.Revision+1, now
	return nil
}
