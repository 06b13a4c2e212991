package broker

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains/system/queue"
	"github.com/granary-dev/granary/persistence/retention"
	brokerv1 "github.com/granary-dev/granary/proto/granary/broker/v1"
)

// skipExpired moves all subscriptions past the messages of a shard that have expired at a retention time. It returns
// the streams and topics for which that failed. Their messages must stay, because they cannot be counted afterwards.
func (b *Broker) skipExpired(
	ctx context.Context, registry *brokerv1.Registry, shard uint64, policies retention.Policies, now int64,
) (uncounted map[string]bool, failed error) {
	if !b.hasClock() {
		return nil, nil
	}
	uncounted = map[string]bool{}
	byName := messagePolicies(&Limits{Policies: policies, topics: registry.Topics})
	for _, r := range registry.Subscriptions {
		source := NewSource(r.Stream, queue.Find(registry.Topics, r.Stream))
		before := byName.expiredBefore(source, now)
		var err error
		for more := before > 0; more && err == nil; {
			more, err = b.skipSome(ctx, r, shard, before)
		}
		if err != nil && answer.Of(err).Reason != queue.UnknownSubscription {
			uncounted[cmp.Or(source.Stream, r.Stream)] = true
			failed = cmp.Or(failed, fmt.Errorf("cannot count the expired messages of subscription %q: %w", r.Name, err))
		}
	}
	return uncounted, failed
}

// skipSome reports whether to call it again, which also repeats a step that lost a race with a pull.
func (b *Broker) skipSome(
	ctx context.Context, registered *brokerv1.Registration, shard uint64, before int64,
) (more bool, _ error) {
	s, err := b.snapshot(ctx, registered.Name)
	if err != nil || s.Config.Id != registered.Id {
		return false, err
	}
	r, err := b.readerOf(s.Config)
	switch {
	case err != nil:
		return false, err
	case shard > uint64(len(s.Cursors)):
		return false, errSplit()
	case !slices.Contains(r.source.shards(s.table), shard):
		return false, nil
	}
	ends, err := b.ends(ctx, []uint64{shard})
	if err != nil {
		return false, err
	}
	c, budget := s.Cursors[shard-1], scanBytes
	e := &brokerv1.Expire{Epoch: s.Epoch, Shards: uint64(s.table.Len()), Splits: s.splits, Shard: shard, Before: before}
	w := &walk{source: r.source, shard: shard, at: queue.Oldest(c), upto: ends[0].Index, budget: &budget,
		selects: s.owned(shard), notBefore: s.NotBefore}
	w.visit = func(p *brokerv1.Point, found *record) bool {
		if found.time >= before {
			e.To = proto.CloneOf(p)
			return false
		}
		e.Messages += uint64(r.unread(c, p, found))
		return true
	}
	// A lost segment ends the count, because it must not hold up retention and erasure.
	if err := b.walk(ctx, w); err != nil && answer.Of(err).Code != codes.DataLoss {
		return false, err
	}
	e.To = cmp.Or(e.To, w.at)
	e.From = queue.CursorBefore(c, e.To)
	found := e.Messages > 0 || queue.DropExpired(s.Subscription, s.now, before) > 0
	if !found && scanBytes-budget < idleBytes {
		return false, nil
	}
	// The window is no reason to repeat: a lease that has ended by this node's clock may still hold its messages.
	return e.Messages > 0 || budget <= 0, b.update(ctx, registered.Name, e)
}

// unread counts the messages of a record at p that are after a cursor and match the filter.
func (r *reader) unread(c *brokerv1.Cursor, p *brokerv1.Point, found *record) (n int) {
	for _, m := range found.Items {
		if m != nil && !queue.Before(p, cmp.Or(c.Parked[r.keyHash(m)], c.Point)) && r.matches(delivery{m, found.origin}) {
			n++
		}
		p.Item++
	}
	return n
}
