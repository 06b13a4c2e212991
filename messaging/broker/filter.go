package broker

import (
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains/system/queue"
	brokerv1 "github.com/granary-dev/granary/proto/granary/broker/v1"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

// failureBytes is charged for each run of failures, which limits a Claim to a few thousand.
const failureBytes = 1024

// passes reports whether a wanted message matches the filter. A failure is noted by the scan that moves the main
// cursor, also if the key is parked.
func (s *scanner) passes(scan *brokerv1.Scan, p *brokerv1.Point, m *pb.Message, wanted bool) bool {
	if s.filter == nil || len(scan.Only) > 0 || queue.Before(p, scan.From) {
		return wanted && s.matches(m)
	}
	matches, err := evaluate[bool](s.filter, m)
	if err == nil {
		return wanted && matches
	}
	scan.FilterError, s.urgent = answer.Text(err.Error(), maxReasonBytes), true
	if n := len(scan.Failed); n > 0 {
		run := scan.Failed[n-1]
		if addressOf(0, run.Point) == addressOf(0, p) && run.Point.Item+run.Failures == p.Item {
			run.Failures++
			return false
		}
	}
	at := &brokerv1.Point{Index: p.Index, Ordinal: p.Ordinal, Item: p.Item}
	scan.Failed, s.bytes = append(scan.Failed, &brokerv1.Span{Point: at, Failures: 1}), s.bytes+failureBytes
	return false
}
