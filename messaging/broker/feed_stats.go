package broker

import (
	"cmp"
	"context"
	"time"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

// currentLag is the lag from which a running feed is shown as behind.
const currentLag = 10 * time.Second

// FeedStats describes an app's subscriptions. Only the visible ones have their stream and reason.
func (b *Broker) FeedStats(ctx context.Context, app string, visible func(*pb.Subscription) bool,
) (all []*appv1.SubscriptionFeed, _ error) {
	feeds, err := b.Feeds(ctx, app)
	if err != nil {
		return nil, err
	}
	for _, f := range feeds {
		s, err := b.snapshot(ctx, f.Name)
		if err != nil {
			return nil, err
		}
		stats := &appv1.SubscriptionFeed{Name: f.Name, Event: f.Type, Source: f.Source,
			State: feedState(f, s.Paused != ""), LagSeconds: f.Lag.Seconds(), DeadLettered: s.DeadLettered}
		if visible(s.Config.Settings) {
			stats.Stream, stats.Reason = s.Config.Settings.Stream, cmp.Or(f.Waiting, f.Awaits)
		}
		all = append(all, stats)
	}
	return all, nil
}

// feedState returns a word that is part of the API.
func feedState(f FeedProgress, paused bool) string {
	switch {
	case f.Stuck:
		return "stuck"
	case paused:
		return "paused"
	case f.Waiting != "":
		return "waiting"
	case f.Lag >= currentLag:
		return "behind"
	}
	return "current"
}
