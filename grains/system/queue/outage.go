package queue

import (
	"github.com/granary-dev/granary/grains"
	brokerv1 "github.com/granary-dev/granary/proto/granary/broker/v1"
)

// postpone makes unreadable messages back off, so that they hold back only their own keys.
func (s state) postpone(_ *grains.Turn, e *brokerv1.Postpone) *brokerv1.Result {
	if e.Lease <= s.Epoch {
		return nil
	}
	s.endLeases("", func(l *brokerv1.Lease) bool { return l.Id == e.Lease })
	for _, span := range s.Window {
		if span.Shard == e.Shard && span.Lease == 0 && span.Point.Index < e.Before {
			span.Due = max(span.Due, s.now+e.Delay)
		}
	}
	return nil
}

// gap counts each abandoned segment once, however many pulls report it.
func (s state) gap(_ *grains.Turn, e *brokerv1.Gap) *brokerv1.Result {
	if e.Through > s.LastGap[e.Shard] {
		if s.LastGap == nil {
			s.LastGap = map[uint64]uint64{}
		}
		s.Gaps, s.LastGap[e.Shard] = s.Gaps+1, e.Through
	}
	return nil
}
