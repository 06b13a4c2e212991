package broker

import (
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains/system/queue"
	brokerv1 "github.com/granary-dev/granary/proto/granary/broker/v1"
)

// failureBytes is charged for each run of failures, which limits a Claim to a few thousand.
const failureBytes = 1024

// takes reports whether a message belongs to the subscription. One on which the filter fails does, so that it can be
// moved to the dead-letter topic; the error is that failure.
func (r *reader) takes(d delivery) (bool, error) {
	if r.filter == nil {
		return true, nil
	}
	matches, err := evaluate[bool](r.filter, d)
	return matches || err != nil, err
}

func (r *reader) matches(d delivery) bool {
	taken, _ := r.takes(d)
	return taken
}

// filterFailure returns the reason why a leased message is a dead letter, or "" if the filter can judge it.
func (r *reader) filterFailure(d delivery) string {
	_, err := r.takes(d)
	if err == nil {
		return ""
	}
	return answer.Text("filter: "+err.Error(), maxReasonBytes)
}

// passes reports whether a scan takes a wanted message. A failure of the filter is counted by the scan that moves the
// main cursor, also if the key is parked.
func (s *scanner) passes(scan *brokerv1.Scan, p *brokerv1.Point, d delivery, wanted bool) bool {
	if len(scan.Only) > 0 || queue.Before(p, scan.From) {
		return wanted && s.matches(d)
	}
	taken, err := s.takes(d)
	if err != nil {
		s.noteFailure(scan, p, err)
	}
	return wanted && taken
}

func (s *scanner) noteFailure(scan *brokerv1.Scan, p *brokerv1.Point, err error) {
	scan.FilterError, s.urgent = answer.Text(err.Error(), maxReasonBytes), true
	if n := len(scan.Failed); n > 0 {
		run := scan.Failed[n-1]
		if addressOf(0, run.Point) == addressOf(0, p) && run.Point.Item+run.Failures == p.Item {
			run.Failures++
			return
		}
	}
	at := &brokerv1.Point{Index: p.Index, Ordinal: p.Ordinal, Item: p.Item}
	scan.Failed, s.bytes = append(scan.Failed, &brokerv1.Span{Point: at, Failures: 1}), s.bytes+failureBytes
}
