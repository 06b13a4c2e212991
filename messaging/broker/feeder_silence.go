package broker

import (
	"cmp"
	"errors"
	"math"
	"time"

	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/messaging/align"
	"github.com/granary-dev/granary/messaging/ordered"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

const (
	// DefaultSilence is how long the timers of an app wait for the publishers of a feed without max_silence.
	DefaultSilence = 15 * time.Second
	longestSilence = 7 * 24 * time.Hour
)

func (b *Broker) checkSilence(s *pb.Subscription) error {
	switch {
	case s.MaxSilence == nil:
		return nil
	case AppOf(s) == "":
		return answer.Invalid(answer.InvalidSubscription, "max_silence", "is only for a subscription to an app")
	}
	return checkDuration(answer.InvalidSubscription, "max_silence", s.MaxSilence, 0, longestSilence)
}

// silenceOf returns how long the publishers of a feed may pause, in microseconds.
func silenceOf(s *pb.Subscription) int64 {
	if s.MaxSilence == nil {
		return DefaultSilence.Microseconds()
	}
	return s.MaxSilence.AsDuration().Microseconds()
}

func (f *appFeed) statesSilence() bool { return f.settings.MaxSilence != nil }

// publisher returns "" for all that have no name.
func (m *buffered) publisher() string {
	if m.produced {
		return m.lane
	}
	return ""
}

// notePublished records how far the publisher of a message has come.
func (f *appFeed) notePublished(item *align.Item[*buffered]) {
	old := f.state.now-item.Published > 2*f.publishers.Silence
	untimed := item.Time == item.Published && !f.statesSilence() // no earlier event can follow it
	if item.Time < 0 || item.Impossible() || old || untimed {
		return
	}
	f.publishers.Add(item.Value.publisher(), item.Order, item.Time)
	f.heard = true
}

// publishedThrough returns the event time up to which the publishers have sent everything, if they keep to their
// silence.
func (f *appFeed) publishedThrough(now int64) int64 {
	silence, watched := f.publishers.Silence, now-f.started
	switch {
	case watched < silence && (!f.heard || watched < DefaultSilence.Microseconds()): // some may be unknown yet
		return 0
	case f.publishers.Reached() != align.Idle:
		return f.publishers.Reached() - 1
	case f.statesSilence():
		return now - silence
	}
	return now
}

// othersReached returns the event time of the slowest publisher of the feed, apart from a message's own.
func (f *appFeed) othersReached(m *buffered) int64 {
	if m.feed == f {
		return f.publishers.OthersReached(m.publisher())
	}
	return f.publishers.Latest()
}

// mayPrecede reports whether the feed states its silence, and may yet get an event that precedes a message.
func (f *appFeed) mayPrecede(head align.Head[*buffered], now int64) bool {
	silence, waited := f.publishers.Silence, now-head.Published
	if !f.statesSilence() || silence == 0 || f.stuck {
		return false
	}
	reached := f.othersReached(head.Value)
	if reached == align.Idle {
		return f != head.Value.feed && waited < silence
	}
	return head.Due > reached && waited < silence+FeedHold.Microseconds()
}

// awaitedPublishers returns a feed whose publishers a message waits for, or nil.
func (w *Feeder) awaitedPublishers(head align.Head[*buffered], now int64) *appFeed {
	for _, f := range w.feeds {
		if f.mayPrecede(head, now) {
			return f
		}
	}
	return nil
}

// feedOutage is a feed's last period in which its publishers may have been unable to send.
type feedOutage struct {
	// began is 0 unless it is going on. reached is the event time from which on messages may be missing.
	began, reached int64
	// graceUntil is when the publishers have had the time to send those again.
	graceUntil int64
	// inKafka means that other feeds, and other partitions, were not affected.
	inKafka bool
}

// noteOutage takes the results of a survey.
func (f *appFeed) noteOutage(now int64) {
	o := &f.outage
	began, inKafka := now, f.upstream != nil && !errors.Is(f.upstream, errSendsDelayed)
	down := f.err != nil || f.upstream != nil
	for _, p := range f.partitions {
		down = down || p.Stalled
		if p.Unreachable {
			began, inKafka = now-promptly, true // it may be noticed that much later
		}
	}
	if !down {
		o.began = 0
		return
	}
	if o.began == 0 && now >= o.graceUntil {
		*o = feedOutage{reached: min(began-promptly, f.publishers.Reached())}
	}
	o.began = cmp.Or(o.began, began)
	if now-o.began > ordered.MinOutage.Microseconds() {
		o.graceUntil, o.inKafka = now+ordered.Grace.Microseconds(), o.inKafka || inKafka
	}
}

// resendsFrom returns the event time from which Kafka's producers may still be resending, or math.MaxInt64.
func (o *feedOutage) resendsFrom(now int64) int64 {
	if o.inKafka && now < o.graceUntil {
		return o.reached
	}
	return math.MaxInt64
}
