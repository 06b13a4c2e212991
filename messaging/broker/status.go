package broker

import (
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains/system/queue"
	brokerv1 "github.com/granary-dev/granary/proto/granary/broker/v1"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

// lagBytes is the most journal that one call reads to count lag.
const lagBytes = 256 << 20

// GetSubscription implements SubscriptionService.GetSubscription.
func (b *Broker) GetSubscription(
	ctx context.Context, req *pb.GetSubscriptionRequest,
) (*pb.GetSubscriptionResponse, error) {
	status, err := b.status(ctx, req.Subscription, lagBytes)
	return &pb.GetSubscriptionResponse{Status: status}, err
}

// ListSubscriptions returns the selected subscriptions. It first calls selects with only the stream set.
func (b *Broker) ListSubscriptions(
	ctx context.Context, selects func(*pb.Subscription) bool,
) (*pb.ListSubscriptionsResponse, error) {
	registry, err := b.Registry(ctx)
	if err != nil {
		return nil, err
	}
	res := &pb.ListSubscriptionsResponse{}
	listed := slices.DeleteFunc(slices.Clone(registry.Subscriptions), func(r *brokerv1.Registration) bool {
		return !selects(&pb.Subscription{Stream: r.Stream})
	})
	down := map[uint64]error{} // finding a shard down takes seconds
	for _, r := range listed {
		switch status, err := b.statusWith(ctx, r.Name, lagBytes/len(listed), down); {
		case err == nil && selects(status.Subscription):
			res.Subscriptions = append(res.Subscriptions, status)
		case err != nil && answer.Of(err).Reason != queue.UnknownSubscription:
			return nil, err
		}
	}
	return res, nil
}

func (b *Broker) status(ctx context.Context, name string, budget int) (*pb.SubscriptionStatus, error) {
	return b.statusWith(ctx, name, budget, map[uint64]error{})
}

func (b *Broker) statusWith(
	ctx context.Context, name string, budget int, down map[uint64]error,
) (*pb.SubscriptionStatus, error) {
	s, err := b.snapshot(ctx, name)
	if err != nil {
		return nil, err
	}
	before := b.ExpiredBefore(ctx, NewSource(s.Config.Settings.Stream, s.Config.Topic))
	queue.DropExpired(s.Subscription, s.now, before)
	status := &pb.SubscriptionStatus{
		Subscription: proto.CloneOf(s.Config.Settings), Acked: s.Acked, DeadLettered: s.DeadLettered, LastError: s.LastError,
		Paused: s.Paused, Expired: s.Expired, Gaps: s.Gaps,
	}
	status.FilterFailures, status.FilterError = s.FilterFailures, s.FilterError
	if s.LastError == "" && s.FilterError != "" {
		status.LastError = "filter: " + s.FilterError
	}
	if AppOf(s.Config.Settings) != "" {
		if err := b.checkSink(ctx, s.Config.Settings); err != nil {
			status.LastError = answer.Text(err.Error(), maxReasonBytes)
		}
	}
	for _, l := range s.Leases {
		if l.Expires <= s.now {
			continue
		}
		if status.Leased += uint64(l.Messages); l.Consumer != "" {
			status.Consumers = append(status.Consumers, l.Consumer)
		}
	}
	slices.Sort(status.Consumers)
	status.Consumers = slices.Compact(status.Consumers)
	oldest := int64(math.MaxInt64)
	count := func(n int, at int64) { status.Lag, oldest = status.Lag+uint64(n), min(oldest, at) }
	for _, span := range s.Window {
		count(len(span.Sizes), span.Time)
	}
	status.LagTruncated, status.Stalled, err = b.countBacklog(ctx, s, budget, down, func(n int, at int64) {
		if at < before {
			status.Expired += uint64(n)
		} else if n > 0 {
			count(n, at)
		}
	})
	if status.Lag > 0 {
		status.OldestTime = timestamppb.New(time.UnixMicro(oldest))
	}
	if len(status.Stalled) > 0 {
		err = errors.New(status.Stalled[0].Reason)
	}
	if err != nil { // the window is still worth showing during an outage
		status.LagTruncated, status.LastError = true, "cannot count the backlog: "+answer.Text(err.Error(), maxReasonBytes)
	}
	return status, nil
}

// countBacklog counts the messages after the cursors. Every shard gets part of the budget, to find its oldest one.
func (b *Broker) countBacklog(
	ctx context.Context, s *snapshot, budget int, down map[uint64]error, count func(n int, at int64),
) (truncated bool, stalled []*pb.StalledShard, _ error) {
	r, err := b.readerOf(s.Config)
	if err != nil {
		return false, nil, err
	}
	shards := r.source.shards(s.table)
	ends := b.reachableEnds(ctx, shards, down)
	for i, shard := range shards {
		c := s.Cursors[shard-1]
		budget = max(budget, 1)
		w := &walk{source: r.source, shard: shard, at: queue.Oldest(c), upto: ends[i], budget: &budget,
			selects: s.owned(shard), notBefore: s.NotBefore}
		w.visit = func(p *brokerv1.Point, found *record) bool {
			count(r.unread(c, p, found), found.time)
			return true
		}
		err := down[shard]
		if err == nil {
			err = b.checkWindow(ctx, s, r.source, shard)
		}
		if err == nil {
			err = b.walk(ctx, w)
		}
		if err != nil {
			stalled = append(stalled, stalledShard(shard, err))
		}
		truncated = truncated || w.at.Index < w.upto
	}
	return truncated, stalled, nil
}
