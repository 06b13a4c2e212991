package queue

import (
	"math"
	"slices"

	brokerv1 "github.com/granary-dev/granary/proto/granary/broker/v1"
)

// recentLease is the age, in microseconds, up to which a lease is expected to end soon.
const recentLease = 1e6

// Plan predicts the outcome of a Claim, so that idle consumers write nothing to the journal.
type Plan struct {
	// Ready is the size of the batch without further scans. Full means that scans would not increase it.
	Ready int
	Full  bool
	// Scans are the ranges worth reading. A nil To stands for the end of the journal.
	Scans []*brokerv1.Scan
	// Congested means that many messages wait for recent leases, so that reading ahead would only park their keys.
	Congested bool
	// Next is when the next lease or backoff ends.
	Next int64
}

// NewPlan plans a consumer's batch. It expires the leases in sub, which must be a copy.
func NewPlan(sub *brokerv1.Subscription, now int64, consumer string, limit int) Plan {
	s, p := at(now, sub), Plan{Next: math.MaxInt64}
	endsAt := func(t int64) {
		if t > now {
			p.Next = min(p.Next, t)
		}
	}
	endsAt(s.Active.GetExpires())
	for _, l := range s.Leases {
		endsAt(l.Expires)
	}
	for _, span := range s.Window {
		endsAt(span.Due)
	}
	if s.standby(consumer) {
		return p
	}
	ids, full := s.ready(limit)
	if p.Ready, p.Full = len(ids), full; full {
		return p
	}
	o := s.occupancy()
	for i, c := range s.Cursors {
		scan := &brokerv1.Scan{Shard: uint64(i + 1), From: c.Point, To: c.Point}
		for key, point := range c.Parked {
			if _, blocked := o.blocked[key]; !blocked {
				if scan.Only = append(scan.Only, key); Before(point, scan.From) {
					scan.From = point
				}
			}
		}
		if slices.Sort(scan.Only); len(scan.Only) > 0 {
			p.Scans = append(p.Scans, scan)
		}
		if o.parked < MaxWindow {
			p.Scans = append(p.Scans, &brokerv1.Scan{Shard: scan.Shard, From: c.Point})
		}
	}
	p.Congested = o.waiting >= parkTotal/2 && s.waitingBriefly(o.blocked) >= parkTotal/2
	return p
}

// waitingBriefly counts the messages that wait for recent leases. It consumes blocked.
func (s state) waitingBriefly(blocked map[uint32]int) (n int) {
	for _, span := range s.Window {
		if span.Lease != 0 && s.lease(span.Lease).Expires-s.leaseDuration()+recentLease > s.now {
			for _, key := range span.Keys {
				n += blocked[key]
				delete(blocked, key)
			}
		}
	}
	return n
}

// Oldest returns a point of a shard's journal before which the cursor has passed every message.
func Oldest(c *brokerv1.Cursor) *brokerv1.Point {
	oldest := c.Point
	for _, p := range c.Parked {
		if Before(p, oldest) {
			oldest = p
		}
	}
	return oldest
}
