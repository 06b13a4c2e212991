package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/granary-dev/granary/messaging/align"
	brokerv1 "github.com/granary-dev/granary/proto/granary/broker/v1"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

const (
	// sendsTimeout limits the wait for the messages that are on their way from producers to topics.
	sendsTimeout = 5 * time.Second
	// anyShard is the key of an outage that delays those messages.
	anyShard = 0
)

var errSendsDelayed = errors.New("an unavailable shard may have messages for its topic")

// survey buffers all that was published before it began, or notes for each feed why it cannot. Its steps follow the
// path of a message: from Kafka to a producer's grain, and from there to a shard of the topic.
func (w *Feeder) survey(ctx context.Context, now int64) error {
	w.surveyed = w.Broker.clock.Now()
	err := w.list(ctx, now)
	if err != nil {
		return err
	}
	resumed := false
	for _, f := range w.feeds {
		wasPaused := f.paused != ""
		f.err = w.refresh(ctx, f)
		if f.err != nil {
			f.buffer = nil
		}
		f.partitions, f.upstream = w.partitionsOf(ctx, f.settings.Stream)
		if wasPaused && f.paused == "" {
			resumed = true
			f.started, f.heard = now, f.publishers.Reached() != align.Idle
		}
	}
	w.awaitProducers(ctx)
	ends, down := w.confirmEnds(ctx)
	for _, f := range w.feeds {
		if f.buffer != nil {
			f.err = cmp.Or(f.fill(ctx, ends), w.Broker.router.CheckNoSplit(f.state.table.Len()))
			f.err = cmp.Or(f.err, f.extendPreview(ctx, ends))
			for _, shard := range f.shards {
				f.err = cmp.Or(f.err, down[shard])
			}
		}
		f.noteOutage(now)
		f.publishers.Update(now)
		f.forgetPassed(now)
		switch {
		case f.obstacle() == "":
			f.blockedSince = 0
		case f.blockedSince == 0, resumed && f.paused != "": // paused feeds are resumed one after another
			f.blockedSince = now
		}
		f.stuck = f.blockedSince != 0 && now-f.blockedSince >= FeedHold.Microseconds()
	}
	return ctx.Err()
}

// obstacle returns why a feed holds back the others without advancing, or "".
func (f *appFeed) obstacle() string {
	stalled := slices.IndexFunc(f.partitions, func(p PartitionProgress) bool { return p.Stalled })
	switch {
	case f.err != nil:
		return f.err.Error()
	case f.paused != "" && f.messages > 0:
		return isPaused
	case f.upstream != nil:
		return f.upstream.Error()
	case stalled >= 0:
		return f.partitions[stalled].Name + " cannot be read"
	}
	return ""
}

// list finds the app's subscriptions.
func (w *Feeder) list(ctx context.Context, now int64) error {
	all, err := w.Broker.subscriptionsOf(ctx, w.App)
	if err != nil {
		return err
	}
	known := w.feeds
	w.feeds = nil
	for _, settings := range all {
		f := &appFeed{settings: settings, current: now, found: now, started: now}
		f.publishers.Silence = silenceOf(settings)
		if i := slices.IndexFunc(known, func(f *appFeed) bool { return f.settings == settings }); i >= 0 {
			f = known[i]
		}
		w.feeds = append(w.feeds, f)
	}
	return nil
}

// refresh reads a feed's subscription, and replaces its buffer if necessary.
func (w *Feeder) refresh(ctx context.Context, f *appFeed) error {
	p, err := w.newPull(ctx, f.settings)
	if err != nil {
		return err
	}
	changed, err := p.unpark(ctx)
	if changed && err == nil {
		p, err = w.newPull(ctx, f.settings)
	}
	if err != nil {
		return err
	}
	f.paused = p.state.Paused
	f.inherited = f.inherited || f.published == 0 && p.state.Acked > 0
	if changed || f.buffer == nil || f.outdated(p.state) {
		return f.load(ctx, p)
	}
	f.state, f.before = p.state, p.before
	return nil
}

func (w *Feeder) newPull(ctx context.Context, settings *pb.Subscription) (*pull, error) {
	b := w.Broker
	s, err := b.snapshot(ctx, settings.Name)
	if err != nil {
		return nil, err
	}
	s.now = max(s.now, b.Now().UnixMicro())
	r, err := b.readerOf(s.Config)
	if err != nil || r.config.Settings != settings {
		return nil, cmp.Or(err, errOutdated)
	}
	return &pull{Broker: b, reader: r, req: &pb.PullRequest{Subscription: settings.Name, Consumer: w.Consumer},
		limit: appBatch, start: b.clock.Now(), watcher: w.watcher, state: s, shards: r.source.shards(s.table),
		before: b.ExpiredBefore(ctx, r.source), emptyUntil: map[uint64]*brokerv1.Point{}}, nil
}

// partitionsOf asks the Kafka sources of a topic for their progress.
func (w *Feeder) partitionsOf(ctx context.Context, topic string) (all []PartitionProgress, failed error) {
	for _, source := range w.Sources {
		if !strings.HasSuffix(source, ">"+topic) {
			continue
		}
		partitions := askWorker[PartitionProgress](ctx, w.Broker, source)
		if len(partitions) == 0 {
			failed = fmt.Errorf("source %s is not connected to Kafka", source)
		}
		all = append(all, partitions...)
	}
	return all, failed
}

// awaitProducers waits until the topics have the messages that their named producers have accepted.
func (w *Feeder) awaitProducers(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, sendsTimeout)
	defer cancel()
	err := w.unlessDown(anyShard, func() error { return w.Broker.AwaitSends(ctx) })
	for _, f := range w.feeds {
		if err != nil {
			f.upstream = errSendsDelayed
		}
	}
}

// confirmEnds returns the last index of each of the feeds' shards, or why it is unknown.
func (w *Feeder) confirmEnds(ctx context.Context) (ends map[uint64]uint64, down map[uint64]error) {
	ends, down = map[uint64]uint64{}, map[uint64]error{}
	shards := w.shards()
	waits := make([]func(context.Context) error, len(shards))
	for i, shard := range shards {
		waits[i] = w.watcher.confirm(shard)
	}
	for i, shard := range shards {
		down[shard] = w.unlessDown(shard, func() error { return waits[i](ctx) })
		if down[shard] == nil {
			ends[shard] = w.watcher.end(shard).Index
		}
	}
	return ends, down
}

// unlessDown calls wait, unless that has failed recently and the feeds have given up waiting.
func (w *Feeder) unlessDown(shard uint64, wait func() error) error {
	start := w.Broker.clock.Now()
	if _, err := w.outages.current(shard, start); err != nil {
		return err
	}
	err := wait()
	if err != nil && slices.ContainsFunc(w.feeds, func(f *appFeed) bool { return f.stuck }) {
		w.outages.add(shard, err, start, w.Broker.clock.Now(), true)
	}
	return err
}
