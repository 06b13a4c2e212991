package queue

import (
	"math"

	"github.com/granary-dev/granary/grains"
	brokerv1 "github.com/granary-dev/granary/proto/granary/broker/v1"
)

// configureV4 also records when a subscription was created, and can create it paused.
func configureV4(t *grains.Turn, s *brokerv1.Subscription, e *brokerv1.Configure) error {
	if s.Config == nil && e.Config != nil {
		s.Created, s.Paused = t.Now().UnixMicro(), e.Start.GetPaused()
	}
	return configure(t, s, e)
}

// leaseChosen replaces all leases by one on the chosen messages. It never expires, so that the next worker finds the
// run that was interrupted.
func (s state) leaseChosen(t *grains.Turn, e *brokerv1.Take) *brokerv1.Result {
	if e.Claim.GetEpoch() != s.Epoch {
		return nil
	}
	chosen, ready := Ranges(e.Ranges), uint64(0)
	for _, span := range Available(s.Subscription, s.now, e.Claim) {
		for i := range uint64(len(span.Sizes)) {
			if chosen.contain(span.First + i) {
				ready++
			}
		}
	}
	if ready == 0 || ready != chosen.count() || e.LastAckId != s.LastAckId || s.Paused != "" {
		return nil
	}
	lease := &brokerv1.Lease{Id: t.Seq(), Consumer: e.Claim.Consumer, Expires: math.MaxInt64, Messages: uint32(ready)}
	s.grant(lease, chosen)
	return &brokerv1.Result{Id: lease.Id}
}

// Available changes sub as a Take with a claim does, and returns the messages from which that Take may choose.
func Available(sub *brokerv1.Subscription, now int64, claim *brokerv1.Claim) (spans []*brokerv1.Span) {
	s, blocked := at(now, sub), keySet{}
	s.endLeases("", func(*brokerv1.Lease) bool { return true })
	s.Active = nil
	s.admitClaim(claim)
	for _, span := range s.Window {
		switch {
		case s.blocks(span):
			for _, key := range span.Keys {
				blocked.add(key)
			}
		case len(blocked) == 0:
			spans = append(spans, span)
		default:
			for i := range span.Sizes {
				if !blocked[keyAt(span, i)] {
					spans = append(spans, slice(span, i, i+1, status{failures: span.Failures, dead: span.Dead}))
				}
			}
		}
	}
	return spans
}

func (r Ranges) count() (n uint64) {
	for i := 0; i+1 < len(r); i += 2 {
		n += r[i+1] - r[i]
	}
	return n
}
