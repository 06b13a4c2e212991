package broker

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/granary-dev/granary/grains/system/queue"
	"github.com/granary-dev/granary/internal/retry"
	"github.com/granary-dev/granary/messaging/align"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

const (
	// FeedHold is how long a feed that cannot advance holds back the other feeds of its app.
	FeedHold = time.Minute
	// startDelay is how long the backlog of a new subscription waits for further subscriptions.
	startDelay = 2 * time.Second
	// surveyInterval is how often idle feeds confirm that they are current.
	surveyInterval = time.Second
)

// Feeder merges the subscriptions of one app by event time, and delivers their messages in runs. Each round surveys
// what has been published, reads ahead, and delivers the messages that nothing can precede any more.
//
// Invariant: where a feed may lack earlier events, a message waits or its decision is marked, and a timer waits.
type Feeder struct {
	Broker        *Broker
	App, Consumer string
	// Sources are the names of all Kafka sources.
	Sources []string
	// Report receives the progress before each run.
	Report func([]FeedProgress)

	feeds    []*appFeed // by name
	watcher  *watcher
	surveyed time.Time
	// outages keep the shards that are known to be down from slowing each round.
	outages outages
	timers  feedTimers
	// awaited is what ended the last run.
	awaited awaited
}

// appFeed is one subscription of a [Feeder]. Its times are the cluster's, in Unix microseconds.
type appFeed struct {
	*buffer  // nil while the subscription cannot be read
	settings *pb.Subscription

	// The results of the last survey.
	paused     string
	partitions []PartitionProgress
	// err is why some messages may be missing from the buffer, and upstream why they may be missing from the topic.
	err, upstream error

	// blockedSince is when the feed stopped advancing, or 0. It is stuck after FeedHold.
	blockedSince int64
	stuck        bool
	through      int64
	// current is when the feed last had no lag, or else when this worker found it.
	current int64
	// trail has the last event times that were delivered, and published is when the last of them was published.
	trail     align.Trail
	published int64
	// passed is the latest event time of a message that was merged without a part of this feed, at passedAt.
	passed, passedAt int64
	// earlyUntil is the time of a message that was moved ahead, and may have been punctual. It is 0 once that is passed.
	earlyUntil int64

	// found is when this worker found the feed, and inherited says that another had delivered from it.
	found     int64
	inherited bool
	// started is when the feed was found or resumed, and heard says that one of the publishers has been active since.
	started    int64
	heard      bool
	publishers align.Publishers
	outage     feedOutage
	preview    *preview

	invalidTimes invalidTimes
}

// Run delivers messages until ctx ends or an error occurs. It may then be called again.
func (w *Feeder) Run(ctx context.Context) error {
	b := w.Broker
	w.watcher, w.surveyed = b.newWatcher(), time.Time{}
	defer w.watcher.close()
	defer w.dropBuffers()
	defer b.reports.Delete(FeederName(w.App))
	for pause := time.Duration(0); ctx.Err() == nil; {
		delivered, err := w.round(ctx)
		if errors.Is(err, errOutdated) {
			w.dropBuffers()
		} else if err != nil {
			return err
		}
		if delivered {
			pause = 0
			continue
		}
		b.clock.Wait(ctx, nil, pause)
		pause = retry.Next(pause, time.Millisecond, linger)
		if !slices.ContainsFunc(w.feeds, (*appFeed).hasWork) {
			w.sleep(ctx)
			pause = 0
		}
	}
	return ctx.Err()
}

func (w *Feeder) dropBuffers() {
	for _, f := range w.feeds {
		f.buffer = nil
	}
}

func (f *appFeed) hasWork() bool {
	if f.buffer == nil {
		return f.err == nil
	}
	return f.paused == "" && f.messages > 0 || f.extent == partial
}

// sleep returns when a feed has new messages, or the next survey is due.
func (w *Feeder) sleep(ctx context.Context) {
	clock := w.Broker.clock
	for pause := time.Duration(0); ; pause = min(pause+time.Millisecond, maxPause) {
		for _, shard := range w.shards() {
			w.watcher.watch(shard)
		}
		clock.Wait(ctx, nil, pause)
		left := surveyInterval - clock.Now().Sub(w.surveyed)
		if left <= 0 || ctx.Err() != nil || !clock.Wait(ctx, w.watcher.changed, left) {
			return
		}
		ends := w.watcher.ends()
		for _, f := range w.feeds {
			if f.err != nil || f.paused != "" {
				continue
			}
			err := f.fill(ctx, ends)
			if err != nil || f.hasWork() {
				return
			}
		}
	}
}

// shards returns those of all feeds.
func (w *Feeder) shards() (all []uint64) {
	for _, f := range w.feeds {
		if f.buffer != nil {
			all = append(all, f.shards...)
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// round reports whether it delivered a run.
func (w *Feeder) round(ctx context.Context) (bool, error) {
	// The survey finds all that was published before the messages that are committed now.
	now, committed := w.Broker.Now().UnixMicro(), w.watcher.ends()
	err := w.survey(ctx, now)
	if err != nil {
		return false, err
	}
	w.publishProgress(now)
	for _, f := range w.feeds {
		if f.buffer != nil {
			err = cmp.Or(err, f.checkpoint(ctx))
		}
	}
	run := w.nextRun(now, committed)
	if err != nil || len(run) == 0 {
		return false, err
	}
	err = w.mark(ctx, run, now)
	if err != nil {
		return false, err
	}
	err = w.deliver(ctx, run)
	w.timers.noteStored(now, w.Broker.Now().UnixMicro())
	return err == nil, err
}

// nextRun returns the messages that can be delivered, in order.
func (w *Feeder) nextRun(now int64, committed map[uint64]uint64) (run []align.Head[*buffered]) {
	var lanes []*lane
	interrupted := 0
	w.awaited = awaited{}
	for _, f := range w.feeds {
		switch {
		case f.stuck && (f.buffer == nil || f.paused != ""):
		case !f.stuck && (f.err != nil || f.upstream != nil || f.awaitsPreview()), f.extent == partial:
			w.awaited = awaited{feed: f}
			return nil
		default:
			if slices.ContainsFunc(f.partitions, isBehind) {
				w.awaited = awaited{feed: f}
			}
			lanes = append(lanes, f.openLanes()...)
			interrupted += f.interrupted
		}
	}
	// The app needs all of an interrupted run at once, to hide its stored events from the earlier ones.
	repeats := interrupted > 0
	for _, l := range lanes {
		l.Open = l.Open && !repeats
	}
	bytes, taken := 0, map[*appFeed]int{}
	for head := range align.Merge(lanes) {
		m, f := head.Value, head.Value.feed
		enough := repeats || len(run) >= appBatch || bytes >= queue.MaxBatchBytes ||
			f.extent == full && taken[f] > f.messages/4
		silent := w.awaitedPublishers(head, now)
		early := m.at.index >= committed[m.at.shard] && m.scans > 0 || f.awaitsBatch(m, now) || f.isStarting(m, now) ||
			silent != nil
		if f.paused != "" || interrupted == 0 && (enough || early && head.Time >= 0) {
			w.awaited = awaited{feed: cmp.Or(silent, f), publishers: silent != nil}
			break
		}
		if m.interrupted {
			interrupted--
		}
		run, bytes = append(run, head), bytes+m.size
		taken[f]++
	}
	return run
}

func isBehind(p PartitionProgress) bool { return p.Behind }

// isStarting reports whether a message is in the backlog of a subscription that has only just been created.
func (f *appFeed) isStarting(m *buffered, now int64) bool {
	created := f.state.Created
	return m.input.PredatesFeed && max(now-created, created-now) < startDelay.Microseconds()
}

// openLanes returns the lanes in a fixed order. Those of the Kafka partitions that are behind are open.
func (f *appFeed) openLanes() (lanes []*lane) {
	for _, l := range f.lanes {
		l.Open = false
	}
	for _, p := range f.partitions {
		l := f.lane(producerGrain(f.config.Topic, p.Producer))
		// The source copies in time order, so a partition without messages in a full buffer has only later ones.
		l.Open, l.OpenSince = p.Behind && f.extent != full, p.BehindSince
		if p.Stalled {
			l.Open = !f.stuck
		}
	}
	for _, name := range slices.Sorted(maps.Keys(f.lanes)) {
		lanes = append(lanes, f.lanes[name])
	}
	return lanes
}

// deliver leases, commits and acknowledges a run.
func (w *Feeder) deliver(ctx context.Context, run []align.Head[*buffered]) error {
	all, chosen := make([]*buffered, len(run)), map[*appFeed][]*buffered{}
	for i, head := range run {
		m, f := head.Value, head.Value.feed
		all[i], chosen[f] = m, append(chosen[f], m)
		if head.Time >= 0 {
			f.trail.Add(head.Due)
			f.published = m.Published
		}
		f.messages--
		if m.interrupted {
			f.interrupted--
		}
		head.Lane.Pop()
	}
	for _, f := range w.feeds {
		if len(chosen[f]) == 0 {
			continue
		}
		last := slices.MaxFunc(chosen[f], func(a, b *buffered) int { return a.scans - b.scans })
		err := f.take(ctx, max(0, last.scans-f.journaled), chosen[f])
		if err != nil {
			return err
		}
	}
	var messages []*appMessage
	for _, m := range all {
		if m.leased != nil {
			messages = append(messages, &m.appMessage)
		}
	}
	settled, err := w.Broker.commitRun(ctx, w.App, messages)
	if !settled {
		w.dropBuffers()
	}
	for _, m := range all {
		if m.invalidTime && err == nil {
			m.feed.invalidTimes.add(w.Broker.Now().UnixMicro())
		}
	}
	return err
}
