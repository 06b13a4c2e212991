package broker

import (
	"context"
	"encoding/json"
	"math"
	"slices"
	"time"

	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains/system/queue"
	"github.com/granary-dev/granary/messaging/ordered"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

const (
	// progressTask takes the name of a worker, and returns its report as JSON. It is part of the peer protocol.
	progressTask    = "granary.broker.v1/Progress"
	progressTimeout = time.Second
)

// FeedProgress describes a subscription that delivers to an app. Times in this file are Unix microseconds.
type FeedProgress struct {
	ordered.Feed
	// Through is the event time up to which all events are stored, or 0 if that is unknown.
	Through int64
	// Waiting is why Through cannot advance, or "".
	Waiting string
	// Awaits says which feed or publishers hold back its messages, or is "".
	Awaits string
	// InvalidTimes counts the recent events that got the time of their publication, because their header was unusable.
	InvalidTimes int
	// Err is the failure to read the subscription, if any. Only the worker's node has it.
	Err error `json:"-"`
}

// PartitionProgress says how far a source has copied a Kafka partition.
type PartitionProgress struct {
	Name, Producer string
	// Through is a time at which the partition had only records that are now copied, or 0.
	Through int64
	// Behind means that records are or may be waiting in Kafka, the oldest of them since BehindSince.
	Behind      bool
	BehindSince int64
	// Stalled means that it is behind and makes no progress.
	Stalled bool
	// Unreachable means that Kafka does not answer for it, so its producers cannot write either.
	Unreachable bool
}

// report returns the progress of one of this node's workers.
type report func(now int64) any

// FeederName returns the name of an app's [Feeder], which no subscription or source can have.
func FeederName(app string) string { return "app:" + app }

// WorkerName returns the name of the worker that delivers a push subscription.
func WorkerName(s *pb.Subscription) string {
	if app := AppOf(s); app != "" {
		return FeederName(app)
	}
	return s.Name
}

// ReportSource makes the progress of a Kafka source available until stop is called.
func (b *Broker) ReportSource(name string, progress func(now int64) []PartitionProgress) (stop func()) {
	b.reports.Store(name, report(func(now int64) any { return progress(now) }))
	return func() { b.reports.Delete(name) }
}

// ShareProgress lets the nodes of a cluster ask each other's workers. Call it before the first use.
func (b *Broker) ShareProgress(tasks shardcall.Tasks) {
	b.tasks = tasks
	tasks.HandleTask(progressTask, func(_ context.Context, name []byte, send func([]byte) error) error {
		data, err := json.Marshal(b.localReport(string(name)))
		if err != nil {
			return err
		}
		return send(data)
	})
}

func (b *Broker) localReport(worker string) any {
	if r, ok := b.reports.Load(worker); ok {
		return r.(report)(b.Now().UnixMicro())
	}
	return nil
}

// askWorker returns nil if the worker does not run or cannot be reached.
func askWorker[T any](ctx context.Context, b *Broker, worker string) (all []T) {
	var node uint64
	if b.tasks != nil {
		node = b.tasks.OtherLeader(b.router.Table().Shard("", queue.SubscriptionKind, worker))
	}
	if node == 0 {
		all, _ = b.localReport(worker).([]T)
		return all
	}
	ctx, cancel := context.WithTimeout(ctx, progressTimeout)
	defer cancel()
	receive := func(data []byte) error { return json.Unmarshal(data, &all) }
	err := b.tasks.RunTask(ctx, node, progressTask, []byte(worker), receive)
	if err != nil {
		return nil
	}
	return all
}

// subscriptionsOf returns all subscriptions that deliver to an app, ordered by name.
func (b *Broker) subscriptionsOf(ctx context.Context, app string) ([]*pb.Subscription, error) {
	all, unread, err := b.pushed(ctx)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(all, func(s *pb.Subscription) bool { return AppOf(s) != app }), unread
}

func progressOf(s *pb.Subscription) FeedProgress {
	return FeedProgress{Feed: ordered.Feed{Name: s.Name, Type: s.GetKind().Type, Source: s.GetKind().Source}}
}

// Feeds returns the progress of an app's subscriptions, ordered by name. It works on any node.
func (b *Broker) Feeds(ctx context.Context, app string) ([]FeedProgress, error) {
	subscriptions, err := b.subscriptionsOf(ctx, app)
	if err != nil || len(subscriptions) == 0 {
		return nil, err
	}
	reported, cached := askWorker[FeedProgress](ctx, b, FeederName(app)), b.CachedFeeds(app)
	all := make([]FeedProgress, len(subscriptions))
	for i, s := range subscriptions {
		all[i] = progressOf(s)
		all[i].Waiting = "its worker is starting or failing"
		if n := slices.IndexFunc(cached, func(f ordered.Feed) bool { return f.Name == s.Name }); n >= 0 {
			all[i].Feed = cached[n]
		}
		if n := slices.IndexFunc(reported, func(p FeedProgress) bool { return p.Name == s.Name }); n >= 0 {
			all[i] = reported[n]
		}
	}
	return all, nil
}

// AppWatermark returns the event time up to which some feeds of an app have stored their events, and the feed that
// limits it. It is math.MaxInt64 without feeds, and 0 while it is unknown. When a backlog of older events arrives, it
// falls back before the first of them is stored.
func (b *Broker) AppWatermark(ctx context.Context, app string, of func(ordered.Feed) bool,
) (through int64, slowest string, _ error) {
	feeds, err := b.Feeds(ctx, app)
	if err != nil {
		return 0, "", err
	}
	through = math.MaxInt64
	for _, f := range feeds {
		if f.Through < through && of(f.Feed) {
			through, slowest = f.Through, f.Name
		}
	}
	return through, slowest, nil
}

// feedSample is the last report of an app's worker that this node has received.
type feedSample struct {
	feeds []FeedProgress
	at    int64
}

// SampleFeeds updates [Broker.CachedFeeds] for all apps. Call it about once per second, from one goroutine.
func (b *Broker) SampleFeeds(ctx context.Context) {
	pushed, err := b.Pushed(ctx)
	if err != nil {
		return
	}
	apps := map[string][]FeedProgress{}
	for _, s := range pushed {
		if app := AppOf(s); app != "" {
			apps[app] = append(apps[app], progressOf(s))
		}
	}
	for app := range b.feedSamples.Range {
		if apps[app.(string)] == nil {
			b.feedSamples.Delete(app)
		}
	}
	for app, unknown := range apps {
		reported := askWorker[FeedProgress](ctx, b, FeederName(app))
		if now := b.Now().UnixMicro(); reported != nil {
			b.feedSamples.Store(app, feedSample{reported, now})
		} else {
			b.feedSamples.LoadOrStore(app, feedSample{unknown, now})
		}
	}
}

// CachedFeeds returns an app's feeds without waiting. Their lag grows while their worker does not report.
func (b *Broker) CachedFeeds(app string) (feeds []ordered.Feed) {
	found, ok := b.feedSamples.Load(app)
	if !ok {
		return nil
	}
	sample := found.(feedSample)
	for _, p := range aged(sample.feeds, b.Now().UnixMicro()-sample.at) {
		feeds = append(feeds, p.Feed)
	}
	return feeds
}
