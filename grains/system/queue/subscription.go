package queue

import (
	"cmp"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	brokerv1 "github.com/granary-dev/granary/proto/granary/broker/v1"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

var subscriptionKind = grains.Kind[*brokerv1.Subscription]{
	Name: SubscriptionKind, Version: 6, Doc: "the cursors and leases of a durable subscription",
	SnapshotEvery: 256,
	Handlers:      append(subscriptionHandlers(configureV4), on(state.reread)),
	Earlier: []grains.Logic[*brokerv1.Subscription]{
		{Version: 1, Handlers: subscriptionHandlers(configure)}, {Version: 2, Handlers: subscriptionHandlers(configure)},
		{Version: 3, Handlers: subscriptionHandlers(configure)}, {Version: 4, Handlers: subscriptionHandlers(configureV4)},
		{Version: 5, Handlers: subscriptionHandlers(configureV4)},
	},
}

type configurer = func(*grains.Turn, *brokerv1.Subscription, *brokerv1.Configure) error

func subscriptionHandlers(c configurer) grains.Handlers[*brokerv1.Subscription] {
	return grains.Handlers[*brokerv1.Subscription]{
		grains.On(c), on(state.restrict), on(state.seek), on(state.pause), on(state.resume),
		on(state.claim), on(state.leaseChosen), on(state.ack), on(state.nack), on(state.extend), on(state.release),
		on(state.forward), on(state.expire), on(state.postpone), on(state.gap),
	}
}

// state is an existing subscription at a journal time.
type state struct {
	*brokerv1.Subscription
	now int64
}

// at expires leases, which therefore need no reminders.
func at(now int64, sub *brokerv1.Subscription) state {
	s := state{sub, now}
	s.endLeases("the lease expired", func(l *brokerv1.Lease) bool { return l.Expires <= now })
	return s
}

func on[E proto.Message](f func(state, *grains.Turn, E) *brokerv1.Result) grains.Handler[*brokerv1.Subscription] {
	return replying(func(t *grains.Turn, s *brokerv1.Subscription, e E) *brokerv1.Result {
		if s.Config == nil {
			return NoSubscription(t.Key())
		}
		return f(at(t.Now().UnixMicro(), s), t, e)
	})
}

func configure(t *grains.Turn, s *brokerv1.Subscription, e *brokerv1.Configure) error {
	result := &brokerv1.Result{}
	switch {
	case e.Config == nil:
		s.Reset()
	case s.Config == nil:
		s.Config = e.Config
		state{Subscription: s}.seek(t, e.Start)
	case proto.Equal(s.Config.Settings, e.Config.Settings):
		result.Existed = true
	default:
		result = failure(NameTaken, "subscription %q already exists with other settings", t.Key())
	}
	t.Answer(e.Token, result)
	return nil
}

func (s state) restrict(_ *grains.Turn, e *brokerv1.Restrict) *brokerv1.Result {
	s.Config = proto.CloneOf(s.Config) // it is part of the event that created the subscription
	s.Config.Settings.AllowedConsumers = slices.Clone(e.AllowedConsumers)
	return nil
}

func (s state) seek(t *grains.Turn, e *brokerv1.Seek) *brokerv1.Result {
	s.Epoch, s.NotBefore = t.Seq(), e.NotBefore
	s.Cursors, s.Window, s.Leases, s.Active = nil, nil, nil, nil
	for _, point := range e.Points {
		s.Cursors = append(s.Cursors, &brokerv1.Cursor{Point: point})
	}
	return nil
}

func (s state) claim(t *grains.Turn, e *brokerv1.Claim) *brokerv1.Result {
	if e.Epoch != s.Epoch {
		return nil
	}
	s.admitClaim(e)
	if s.standby(e.Consumer) {
		return nil
	}
	ids, full := s.ready(int(e.MaxMessages))
	if len(ids) == 0 || len(ids) < int(e.MinMessages) && !full {
		return nil
	}
	lease := &brokerv1.Lease{
		Id: t.Seq(), Consumer: e.Consumer, Expires: s.now + s.leaseDuration(), Messages: uint32(len(ids)),
	}
	if s.Config.Settings.Mode == pb.Mode_MODE_FAILOVER {
		s.Active = &brokerv1.Lease{Consumer: e.Consumer, Expires: lease.Expires}
	}
	s.grant(lease, NewRanges(ids))
	result := &brokerv1.Result{Id: lease.Id}
	for _, span := range s.Window {
		if span.Lease == lease.Id {
			leased := slice(span, 0, len(span.Sizes), status{failures: span.Failures, dead: span.Dead})
			leased.Keys, leased.Time = nil, 0
			result.Spans = append(result.Spans, leased)
		}
	}
	return result
}

func (s state) admitClaim(e *brokerv1.Claim) {
	s.dropExpired(e.ExpiredBefore) // makes room in the window
	ApplySplits(s.Subscription, e.Splits)
	// A gateway with another shard table assigns other grains to the same shard.
	if e.Shards == uint64(len(s.Cursors)) && len(e.Scans) > 0 {
		s.admitCounting(e.Scans)
		s.dropExpired(e.ExpiredBefore)
	}
}

func (s state) grant(lease *brokerv1.Lease, chosen Ranges) {
	s.Leases = append(s.Leases, lease)
	s.update(chosen.overlap, func(id uint64, _ uint32, m *status) {
		if chosen.contain(id) {
			m.lease, m.due = lease.Id, 0
		}
	})
}

// standby reports whether the subscription is paused, or another consumer is the active one in failover mode.
func (s state) standby(consumer string) bool {
	return s.Paused != "" ||
		s.Active != nil && s.Active.Consumer != consumer && (s.now < s.Active.Expires || len(s.Leases) > 0)
}

func (s state) ack(_ *grains.Turn, e *brokerv1.Ack) *brokerv1.Result {
	if refused := s.checkHeld(e.Lease, e.Ranges); refused != nil {
		return refused
	}
	s.Acked += s.remove(e.Ranges)
	return nil
}

// forward is exactly once: only the turn that removes the message sends the event.
func (s state) forward(t *grains.Turn, e *brokerv1.Forward) *brokerv1.Result {
	ids := Ranges{e.AckId, e.AckId + 1}
	if s.checkHeld(e.Lease, ids) != nil || s.remove(ids) == 0 {
		return nil
	}
	if e.Mismatch != "" {
		s.Mismatches, s.Mismatch = s.Mismatches+1, e.Mismatch
	}
	if send(t, e.Envelope); e.DeadLetter {
		s.DeadLettered++
	} else {
		s.Acked++
	}
	return nil
}

func (s state) nack(_ *grains.Turn, e *brokerv1.Nack) *brokerv1.Result {
	if s.lease(e.Lease) == nil {
		return leaseEnded(e.Lease)
	}
	if refused := s.checkAssigned(e.Ranges); refused != nil {
		return refused
	}
	failed := keySet{}
	s.update(func(span *brokerv1.Span) bool { return span.Lease == e.Lease }, func(id uint64, key uint32, m *status) {
		switch {
		case failed[key]:
			m.lease = 0 // it must not overtake the failed message
		case Ranges(e.Ranges).contain(id):
			failed.add(key)
			m.lease = 0
			if s.fail(m, cmp.Or(e.Reason, "nacked"), e.DeadLetter || s.exhausted(m.failures+1)); m.dead == "" {
				m.due = s.now + s.backoff(m.failures, e.Delay)
			}
		}
	})
	return nil
}

func (s state) extend(_ *grains.Turn, e *brokerv1.Extend) *brokerv1.Result {
	lease := s.lease(e.Lease)
	if lease == nil {
		return leaseEnded(e.Lease)
	}
	lease.Expires = s.now + cmp.Or(e.Duration, s.leaseDuration())
	return nil
}

func (s state) release(_ *grains.Turn, e *brokerv1.Release) *brokerv1.Result {
	reason := ""
	if e.Disconnected {
		reason = "the consumer disconnected"
	}
	s.endLeases(reason, func(l *brokerv1.Lease) bool {
		return l.Consumer == e.Consumer && (e.Lease == 0 || l.Id == e.Lease)
	})
	if s.Active.GetConsumer() == e.Consumer && len(s.Leases) == 0 {
		s.Active = nil
	}
	return nil
}

// pause needs a lease, so that a late response cannot pause a recreated subscription.
func (s state) pause(_ *grains.Turn, e *brokerv1.Pause) *brokerv1.Result {
	if s.lease(e.Lease) == nil {
		return leaseEnded(e.Lease)
	}
	s.Paused = e.Reason
	s.update(func(span *brokerv1.Span) bool { return span.Lease == e.Lease }, func(id uint64, _ uint32, m *status) {
		if Ranges(e.Ranges).contain(id) {
			m.lease = 0
		}
	})
	return nil
}

func (s state) resume(*grains.Turn, *brokerv1.Resume) *brokerv1.Result {
	s.Paused = ""
	return nil
}

// reread replies with its seq, which is above the ids of the leases that were granted before.
func (s state) reread(t *grains.Turn, _ *brokerv1.Reread) *brokerv1.Result {
	s.LastAckId++
	return &brokerv1.Result{Id: t.Seq()}
}
