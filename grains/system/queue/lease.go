package queue

import (
	"cmp"
	"slices"

	brokerv1 "github.com/granary-dev/granary/proto/granary/broker/v1"
)

func (s state) leaseDuration() int64 {
	return s.Config.Settings.LeaseDuration.AsDuration().Microseconds()
}

func (s state) lease(id uint64) *brokerv1.Lease {
	i, ok := slices.BinarySearchFunc(s.Leases, id, func(l *brokerv1.Lease, id uint64) int { return cmp.Compare(l.Id, id) })
	if !ok {
		return nil
	}
	return s.Leases[i]
}

func leaseEnded(id uint64) *brokerv1.Result {
	return failure(LeaseExpired, "lease %d has expired or ended; its unacknowledged messages are delivered again", id)
}

func (s state) checkAssigned(ids Ranges) *brokerv1.Result {
	if last := ids[len(ids)-1] - 1; last > s.LastAckId {
		return failure(NotLeased, "ack id %d was never delivered", last)
	}
	return nil
}

// checkHeld returns an error unless each message is in the lease or already acknowledged.
func (s state) checkHeld(lease uint64, ids Ranges) *brokerv1.Result {
	if lease <= s.Epoch {
		return leaseEnded(lease)
	}
	for _, span := range s.Window {
		if span.Lease == lease || !ids.overlap(span) {
			continue
		}
		if s.lease(lease) == nil {
			return leaseEnded(lease)
		}
		return failure(NotLeased, "ack id %d is not in lease %d, so nothing was acknowledged; "+
			"a nack also returns the later messages of its key", ids.next(span.First), lease)
	}
	return s.checkAssigned(ids)
}

// endLeases returns the messages of the selected leases. A reason makes it a failed attempt for the first message of
// each key; the others were waiting for that one. Only a message that was leased alone can be blamed and dead-lettered.
func (s state) endLeases(reason string, selects func(*brokerv1.Lease) bool) {
	if !slices.ContainsFunc(s.Leases, selects) {
		return
	}
	failed, sizes := keySet{}, map[uint64]uint32{}
	for _, l := range s.Leases {
		if selects(l) {
			sizes[l.Id] = l.Messages
		}
	}
	ends := func(span *brokerv1.Span) bool { return sizes[span.Lease] > 0 }
	s.update(ends, func(_ uint64, key uint32, m *status) {
		alone := sizes[m.lease] == 1
		if m.lease = 0; reason != "" && m.dead == "" && !failed[key] {
			failed.add(key)
			s.fail(m, reason, alone && s.exhausted(m.failures+1))
		}
	})
}

func (s state) exhausted(failures uint32) bool {
	limit := s.Config.Settings.MaxAttempts
	return limit > 0 && failures >= limit
}

func (s state) fail(m *status, reason string, final bool) {
	m.failures++
	s.LastError = reason
	if s.Config.DeadLetters != nil && final {
		m.dead = reason
	}
}

func (s state) backoff(failures uint32, requested *int64) int64 {
	if requested != nil {
		return *requested
	}
	delay, limit := s.Config.Settings.MinBackoff.AsDuration(), s.Config.Settings.MaxBackoff.AsDuration()
	for range min(failures-1, 64) {
		delay = min(2*delay, limit)
	}
	return delay.Microseconds()
}
