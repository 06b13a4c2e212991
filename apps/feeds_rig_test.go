package apps_test

import (
	"context"
	"fmt"
	"sync"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/messaging/broker"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
	"github.com/granary-dev/granary/query/sql"
)

// feedRig runs the feeds and timers of the app "a". Each topic and its subscription have the name of their event.
type feedRig struct {
	*rig
	broker    *broker.Broker
	sequences map[string]uint64
	published map[string]uint64
	stop      func()
	// startsPaused applies to new subscriptions.
	startsPaused bool

	mu sync.Mutex
	// lost is when the second partition of the Kafka source lost its leader, or 0.
	lost int64
}

func newFeedRig(r *rig) *feedRig {
	r.sleeps = true
	b := broker.New(r.Grains.Catalog, r.node.Router(), shardcall.SystemClock{})
	b.Apps, b.AppSources, b.Timers, b.Now = r.Ingest, r.Sources, r.Timers.Counted, r.Now
	b.AwaitSends = r.Barrier.AwaitAll
	r.Timers.Watermark = b.AppWatermark
	return &feedRig{rig: r, broker: b, sequences: map[string]uint64{}, published: map[string]uint64{}}
}

// subscribe states a silence unless it is 0.
func (r *feedRig) subscribe(silence time.Duration, events ...string) {
	for _, event := range events {
		_, err := r.broker.CreateTopic(r.t.Context(), &pb.CreateTopicRequest{Topic: &pb.Topic{Name: event}})
		r.must(err)
		s := &pb.Subscription{Name: event, Stream: event,
			Push: &pb.Subscription_Kind{Kind: &pb.KindSink{App: "a", Type: event}}}
		if silence != 0 {
			s.MaxSilence = durationpb.New(silence)
		}
		req := &pb.CreateSubscriptionRequest{Subscription: s, Paused: r.startsPaused}
		_, err = r.broker.CreateSubscription(r.t.Context(), req)
		r.must(err)
	}
}

// startWorkers delivers messages and fires timers until stop is called, or the test ends.
func (r *feedRig) startWorkers(sources ...string) {
	ctx, cancel := context.WithCancel(r.t.Context())
	var running sync.WaitGroup
	feeder := &broker.Feeder{Broker: r.broker, App: "a", Consumer: "granary", Sources: sources,
		Report: func([]broker.FeedProgress) {}}
	fire := func(ctx context.Context) error { return r.Timers.Fire(ctx, "a") }
	for _, work := range []func(context.Context) error{feeder.Run, fire} {
		running.Go(func() {
			for ctx.Err() == nil {
				err := work(ctx)
				if err != nil && ctx.Err() == nil {
					r.t.Error(err)
				}
				shardcall.SystemClock{}.Wait(ctx, nil, time.Second)
			}
		})
	}
	r.stop = func() {
		cancel()
		running.Wait()
	}
	r.t.Cleanup(r.stop)
}

// startKafka stands in for a source with the partitions p0 and p1, and returns its name.
func (r *feedRig) startKafka(topic string) string {
	name := "kafka:in>" + topic
	r.broker.ReportSource(name, func(now int64) []broker.PartitionProgress {
		r.mu.Lock()
		defer r.mu.Unlock()
		all := []broker.PartitionProgress{{Producer: "p0", Through: now}, {Producer: "p1", Through: now}}
		if r.lost != 0 {
			noticed := now-r.lost > time.Second.Microseconds()
			all[1] = broker.PartitionProgress{Producer: "p1", Through: r.lost, BehindSince: r.lost, Behind: noticed,
				Stalled: noticed, Unreachable: noticed}
		}
		return all
	})
	return name
}

func (r *feedRig) setLeader(exists bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lost = 0
	if !exists {
		r.lost = r.Now().UnixMicro()
	}
}

func (r *feedRig) publish(topic, producer string, events ...string) {
	req := &pb.PublishRequest{Topic: topic, Producer: producer}
	for _, text := range events {
		r.sequences[topic+producer]++
		r.published[topic]++
		req.Messages = append(req.Messages,
			&pb.TopicMessage{Key: fmt.Sprint(r.published[topic]), Text: text, Sequence: r.sequences[topic+producer]})
	}
	_, err := r.broker.Publish(r.t.Context(), req)
	r.must(err)
}

// awaitDelivery returns once no subscription has a message left.
func (r *feedRig) awaitDelivery() {
	r.t.Helper()
	deadline := time.Now().Add(10 * time.Minute)
	for topic, count := range r.published {
		for {
			res, err := r.broker.GetSubscription(r.t.Context(), &pb.GetSubscriptionRequest{Subscription: topic})
			r.must(err)
			if res.Status.Acked+res.Status.DeadLettered == count {
				break
			}
			if time.Now().After(deadline) {
				r.t.Fatalf("%d messages were published, but: %v", count, res.Status)
			}
			time.Sleep(time.Second)
		}
	}
}

// texts returns the first column of a statement's rows.
func (r *rig) texts(text string) (texts []string) {
	q := r.querier()
	statement, err := sql.Prepare(r.t.Context(), q.catalog, text, sql.Options{})
	r.must(err)
	defer statement.Close()
	r.must(statement.Run(r.t.Context(), sql.Input{Scanner: q, At: q.at}, func(row *sqlv1.Row) error {
		texts = append(texts, row.Values[0].GetText())
		return nil
	}))
	return texts
}
