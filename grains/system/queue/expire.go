package queue

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	brokerv1 "github.com/granary-dev/granary/proto/granary/broker/v1"
)

// DropExpired ends the overdue leases of sub, which must be a copy. It then drops the waiting messages from before a
// journal time, as a Claim would, and returns their number.
func DropExpired(sub *brokerv1.Subscription, now, before int64) uint64 {
	if before == 0 {
		return 0
	}
	return at(now, sub).dropExpired(before)
}

// dropExpired spares leased messages, which their consumer may still acknowledge.
func (s state) dropExpired(before int64) (n uint64) {
	if before == 0 {
		return 0
	}
	s.Window = slices.DeleteFunc(s.Window, func(span *brokerv1.Span) bool {
		expired := span.Time < before && span.Lease == 0
		if expired {
			n += uint64(len(span.Sizes))
		}
		return expired
	})
	s.Expired += n
	return n
}

// CursorBefore returns the part of a cursor that decides which messages before a point are unread.
func CursorBefore(c *brokerv1.Cursor, to *brokerv1.Point) *brokerv1.Cursor {
	part := &brokerv1.Cursor{Point: to, Parked: map[uint32]*brokerv1.Point{}}
	if Before(c.Point, to) {
		part.Point = c.Point
	}
	for key, p := range c.Parked {
		if Before(p, to) {
			part.Parked[key] = p
		}
	}
	return part
}

// expire skips messages without passing them through the window, which may be full.
func (s state) expire(_ *grains.Turn, e *brokerv1.Expire) *brokerv1.Result {
	if e.Epoch != s.Epoch {
		return nil
	}
	s.dropExpired(e.Before)
	if ApplySplits(s.Subscription, e.Splits); e.Shards != uint64(len(s.Cursors)) {
		return nil
	}
	c := s.Cursors[e.Shard-1]
	if !proto.Equal(CursorBefore(c, e.To), e.From) {
		return nil
	}
	if s.Expired += e.Messages; Before(c.Point, e.To) {
		c.Point = proto.CloneOf(e.To)
	}
	for key := range e.From.Parked {
		c.Parked[key] = proto.CloneOf(e.To)
	}
	unparkCaughtUp(c)
	return nil
}
