package broker

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/history/published"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains/system/queue"
	"github.com/granary-dev/granary/messaging/ordered"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

// appMessage is a message on its way to an app.
type appMessage struct {
	delivery
	leased *batch
	input  ordered.Message
	// invalid is why the payload cannot be an event.
	invalid error
	// sent is the message's time: its header, or else the time of its publication.
	sent int64
	// claimed is the time in its header, even if that is after its publication. An invalid one is merged like
	// a time from the far future, so it delays no other message and advances no watermark.
	claimed int64
}

// convert sets the input for a subscription. created is 0 for one whose events have the time of their delivery.
func (m *appMessage) convert(sink *pb.KindSink, created int64) {
	m.input.Type, m.input.Source = sink.Type, sink.Source
	if m.Message == nil {
		m.publication = &publication{}
		return
	}
	m.input.FallbackID, m.input.Headers, m.input.Redacted = m.Id, m.Headers, m.Redacted
	m.input.JSON, m.invalid = appEvent(m.Message)
	m.sent = m.Published
	if header := m.Headers[published.EventTimeHeader]; header != "" {
		m.claimed = math.MaxInt64
		if t, ok := published.ParseEventTime(header); ok && t.UnixMicro() > 0 {
			m.claimed = t.UnixMicro()
			m.sent = min(m.sent, m.claimed)
		}
	}
	if created != 0 {
		m.input.Time, m.input.PredatesFeed = m.sent, m.sent < created
		m.input.FeedCreated = created
	}
}

// deliveryLog is what a node knows of its deliveries for one subscription.
type deliveryLog struct {
	// settled is when it last finished a lease.
	settled time.Time
	// Up to this ack id, the messages are from before a restart or an outage, so their events may be stored already.
	inherited uint64
}

func (b *Broker) inherited(leased *batch) uint64 {
	found, _ := b.delivered.Load(leased.config.Settings.Name)
	if log, ok := found.(deliveryLog); ok && b.Now().Sub(log.settled) <= idsLast {
		return log.inherited
	}
	return leased.known
}

// commitRun commits the events of leased messages in order, and then acknowledges the messages. Ids make a repetition
// harmless. It reports whether all of them have left their subscriptions.
func (b *Broker) commitRun(ctx context.Context, app string, run []*appMessage) (settled bool, _ error) {
	var leases []*batch
	settlements, old := map[*batch]*settlement{}, b.Now().Add(-idsLast).UnixMicro()
	for _, m := range run {
		if !slices.Contains(leases, m.leased) {
			leases, settlements[m.leased] = append(leases, m.leased), &settlement{}
		}
		if m.time < old && m.AckId <= b.inherited(m.leased) {
			m.input.StoredSince = m.time
		}
	}
	results, err := b.deliverRun(ctx, app, run)
	if err != nil {
		return false, err
	}
	for i, m := range run {
		if isRefused(worstOf(results[i])) {
			m.Message, err = b.redact(ctx, m.leased.config.Settings, m.Message)
			if err != nil {
				return false, err
			}
		}
		settlements[m.leased].add(m.leased, m.delivery, results[i]...)
	}
	settled = true
	for _, leased := range leases {
		err := b.settle(ctx, leased, settlements[leased])
		if err == nil {
			b.delivered.Store(leased.config.Settings.Name, deliveryLog{b.Now(), b.inherited(leased)})
		} else if answer.Of(err).Reason != queue.LeaseExpired { // as after a seek
			return false, err
		}
		settled = settled && err == nil && len(settlements[leased].failed) == 0
	}
	return settled, nil
}

// deliverRun returns the results of each message's events.
func (b *Broker) deliverRun(ctx context.Context, app string, run []*appMessage) ([][]actors.Result, error) {
	valid := make([]ordered.Message, 0, len(run))
	for _, m := range run {
		if m.invalid == nil {
			valid = append(valid, m.input)
		}
	}
	delivered, err := b.AppSources.DeliverInOrder(ctx, app, valid)
	if err != nil {
		return nil, err
	}
	results := make([][]actors.Result, len(run))
	for i, m := range run {
		if m.invalid != nil {
			results[i] = []actors.Result{{Outcome: actors.Rejected, Reason: m.invalid.Error()}}
		} else {
			results[i], delivered = delivered[0], delivered[1:]
		}
	}
	return results, nil
}
