package integration

import (
	"context"
	"fmt"
	"log/slog"
	"math"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps"
	"github.com/granary-dev/granary/cluster/history/published"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/internal/problem"
	"github.com/granary-dev/granary/messaging/broker"
	"github.com/granary-dev/granary/messaging/connector"
	"github.com/granary-dev/granary/messaging/feed"
	"github.com/granary-dev/granary/messaging/ordered"
	"github.com/granary-dev/granary/node"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/testapp"
	"github.com/granary-dev/granary/test/testkit/testnode"
)

// recorder stands in for the app "a". Its events are a serial number and a time in seconds after start.
type recorder struct {
	broker.AppSources
	*testing.T
	broker *broker.Broker
	start  time.Time
	skew   atomic.Int64

	mu     sync.Mutex
	stored []ordered.Message
	runs   int
	// before may fail a run, and suspended an event.
	before    func([]ordered.Message) error
	suspended func(serial int) bool
}

func newRecorder(t *testing.T, topics ...string) *recorder {
	r := &recorder{T: t, start: time.Now().Add(-24 * time.Hour)}
	now := func() time.Time { return time.Now().Add(time.Duration(r.skew.Load())) }
	catalog := testapp.Catalog()
	n := testnode.Start(t, node.Options{Catalog: catalog, Shards: 4, Now: now})
	r.broker = broker.New(catalog, n.Router(), shardcall.SystemClock{})
	r.broker.AppSources, r.broker.Now, r.broker.Problems = r, now, &problem.Board{}
	r.broker.AwaitSends = apps.New(catalog, n.Router(), shardcall.SystemClock{}).Barrier.AwaitAll
	for _, name := range topics {
		must(r.broker.CreateTopic(t.Context(), &pb.CreateTopicRequest{Topic: &pb.Topic{Name: name}}))
	}
	return r
}

func (r *recorder) run(connectors feed.Connectors) {
	var running sync.WaitGroup
	running.Go(func() {
		feed.New(feed.Config{Broker: r.broker, Connectors: connectors, Leads: func(string) bool { return true },
			Logger: slog.New(slog.NewTextHandler(r.Output(), nil))}).Run(r.Context())
	})
	r.Cleanup(running.Wait)
}

func (*recorder) CheckSource(context.Context, string, string) error { return nil }

func (*recorder) Redact(context.Context, string, string, *pb.Message) (string, bool, error) {
	return "", false, nil
}

func parse(m ordered.Message) (serial, second int) {
	_, _ = fmt.Sscan(m.JSON, &serial, &second) // a tombstone has neither
	return serial, second
}

func (r *recorder) at(second int) int64 { return r.start.UnixMicro() + int64(second)*1e6 }

func (r *recorder) Times(_ context.Context, _ string, messages []ordered.Message) (times []int64, _ error) {
	for _, m := range messages {
		_, second := parse(m)
		if m.JSON == "" {
			times = append(times, m.Time)
			continue
		}
		times = append(times, r.at(second))
	}
	return times, nil
}

func (r *recorder) DeliverInOrder(_ context.Context, _ string, run []ordered.Message) (all [][]actors.Result, _ error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.runs++
	if r.before != nil {
		err := r.before(run)
		if err != nil {
			return nil, err
		}
	}
	for _, m := range run {
		if serial, _ := parse(m); r.suspended != nil && r.suspended(serial) {
			all = append(all, []actors.Result{{Outcome: actors.Unrunnable}})
		} else {
			all, r.stored = append(all, nil), append(r.stored, m)
		}
	}
	return all, nil
}

func request(topic string) *pb.CreateSubscriptionRequest {
	return &pb.CreateSubscriptionRequest{Start: &pb.Start{Beginning: true}, Subscription: &pb.Subscription{
		Name: topic, Stream: topic, MaxSilence: durationpb.New(0),
		Push: &pb.Subscription_Kind{Kind: &pb.KindSink{App: "a", Source: "s"}}}}
}

func (r *recorder) subscribe(paused bool, topics ...string) {
	for _, topic := range topics {
		req := request(topic)
		req.Paused = paused
		must(r.broker.CreateSubscription(r.Context(), req))
	}
}

func (r *recorder) resume(name string) {
	must(r.broker.Resume(r.Context(), &pb.ResumeRequest{Subscription: name}))
}

func event(serial, second int) *pb.TopicMessage {
	return &pb.TopicMessage{Key: fmt.Sprint(serial), Text: fmt.Sprint(serial, second)}
}

func (r *recorder) publish(topic string, messages ...*pb.TopicMessage) {
	for batch := range slices.Chunk(messages, broker.MaxBatch) {
		must(r.broker.Publish(r.Context(), &pb.PublishRequest{Topic: topic, Messages: batch}))
	}
}

func (r *recorder) await(count int) (stored []ordered.Message) {
	r.Helper()
	testkit.Eventually(r, fmt.Sprint(count, " events"), func() bool {
		r.mu.Lock()
		defer r.mu.Unlock()
		stored = slices.Clone(r.stored)
		return len(stored) >= count
	})
	return stored
}

// wantOrder waits for events with ascending serial numbers. It ignores the negative ones.
func (r *recorder) wantOrder(count int) {
	r.Helper()
	last := -1
	for _, m := range r.await(count) {
		serial, _ := parse(m)
		if serial >= 0 && serial <= last || len(m.Lagging) > 0 {
			r.Fatalf("got %+v after the event %d", m, last)
		}
		last = max(last, serial)
	}
}

func (r *recorder) watermark() int64 {
	through, _, err := r.broker.AppWatermark(r.Context(), "a", func(ordered.Feed) bool { return true })
	return must(through, err)
}

// checkWatermark fails the test if the watermark passes an event before that is stored.
func (r *recorder) checkWatermark(run []ordered.Message) error {
	if serial, second := parse(run[0]); serial >= 0 && r.watermark() >= r.at(second) {
		r.Errorf("the watermark has passed the event %d", serial)
	}
	return nil
}

func (r *recorder) awaitCurrent() {
	r.Helper()
	now := r.broker.Now().UnixMicro()
	testkit.Eventually(r, "a current watermark", func() bool { return r.watermark() >= now })
}

func (r *recorder) awaitWaiting(name, reason string) {
	r.Helper()
	testkit.Eventually(r, name+" waits: "+reason, func() bool {
		return slices.ContainsFunc(must(r.broker.Feeds(r.Context(), "a")), func(p broker.FeedProgress) bool {
			return p.Name == name && strings.Contains(p.Waiting, reason)
		})
	})
}

func TestUnevenBacklogsAreMerged(t *testing.T) {
	t.Parallel()
	const count = 60_000 // more than a window
	r := newRecorder(t, "busy", "rare", "empty")
	if r.watermark() != math.MaxInt64 {
		t.Error("an app without feeds has a watermark")
	}
	topics := map[string][]*pb.TopicMessage{}
	for i := range count {
		topic, m := "busy", event(i, i/5)
		if i/5%100 == 0 {
			topic = "rare"
		}
		if i%7001 == 0 {
			m = event(-1-i, []int{1e9, -1e9, 86_430}[i%3])
		}
		topics[topic] = append(topics[topic], m)
	}
	for topic, messages := range topics {
		r.publish(topic, messages...)
	}
	r.before = r.checkWatermark
	r.subscribe(false, "busy", "rare", "empty")
	r.run(nil)
	r.wantOrder(count)
	if r.runs > count/3000 {
		t.Errorf("the backlog took %d runs", r.runs)
	}
	r.awaitCurrent()
}

func TestLiveBatchesKeepTheirOrder(t *testing.T) {
	t.Parallel()
	r := newRecorder(t, "t", "u")
	r.subscribe(false, "t", "u")
	r.run(nil)
	r.awaitCurrent()
	const batches, size = 200, 10
	for b := range batches {
		req := &pb.PublishRequest{Topic: "t"}
		for i := b * size; i < (b+1)*size; i++ {
			m := event(i, i/25)
			if b%3 == 2 {
				req.Topic, req.Producer, m.Sequence = "u", "p", uint64(i)
			}
			req.Messages = append(req.Messages, m)
		}
		must(r.broker.Publish(t.Context(), req))
	}
	r.wantOrder(batches * size)
}

func TestMessageTimes(t *testing.T) {
	t.Parallel()
	r := newRecorder(t, "t")
	r.publish("t", event(0, 0))
	r.subscribe(false, "t")
	old, future := event(1, 1), event(2, 2)
	old.Headers = map[string]string{published.EventTimeHeader: "1970-01-01T00:00:07Z"}
	future.Headers = map[string]string{published.EventTimeHeader: "2999-01-01T00:00:00Z"}
	r.publish("t", old, future, event(3, 3))
	r.run(nil)
	got := r.await(4)
	for i, m := range got {
		if m.PredatesFeed != (i < 2) || m.Time == 0 || got[1].Time != 7e6 || got[2].Time != got[3].Time {
			t.Errorf("got %+v", m)
		}
	}
}

func TestTombstonesDelayNothing(t *testing.T) {
	t.Parallel()
	r := newRecorder(t, "t", "u")
	r.subscribe(false, "t", "u")
	r.publish("t", append(slices.Repeat([]*pb.TopicMessage{{Key: "0", Tombstone: true}}, 40), event(0, 0))...)
	r.publish("u", event(1, 1))
	r.run(nil)
	r.wantOrder(2)
}

func TestFeederTakesOverALease(t *testing.T) {
	t.Parallel()
	r := newRecorder(t, "t")
	r.subscribe(false, "t")
	r.publish("t", event(0, 0), event(1, 1), event(2, 2), event(3, 3))
	must(r.broker.Pull(t.Context(), &pb.PullRequest{Subscription: "t", Consumer: "granary", MaxMessages: 1}))
	r.run(nil)
	r.wantOrder(4)
}

func TestPausedFeedsStartTogether(t *testing.T) {
	t.Parallel()
	r := newRecorder(t, "t", "u")
	r.publish("t", event(0, 0), event(2, 2))
	r.publish("u", event(1, 1))
	r.subscribe(true, "t", "u")
	r.run(nil)
	r.awaitWaiting("u", "paused")
	r.skew.Add(int64(2 * broker.FeedHold))
	r.resume("t")
	r.await(1)
	r.resume("u")
	r.wantOrder(3)
}

func TestInterruptedRunIsRepeatedWhole(t *testing.T) {
	t.Parallel()
	r := newRecorder(t, "t", "u")
	r.subscribe(false, "t", "u")
	r.publish("t", event(0, 0), event(2, 2))
	r.publish("u", event(1, 1))
	r.before = func(run []ordered.Message) error {
		if r.runs == 1 {
			r.publish("u", event(3, 3))
			return routing.ErrStopping
		}
		if r.runs == 2 && len(run) != 3 {
			t.Errorf("the repeated run is %+v", run)
		}
		return nil
	}
	r.run(nil)
	r.wantOrder(4)
}

func TestSuspendedKeyHoldsOnlyItselfAndTheWatermark(t *testing.T) {
	t.Parallel()
	const count, others = 12_000, 120 // enough to park the key
	r := newRecorder(t, "t")
	req := request("t")
	req.Subscription.MinBackoff = durationpb.New(time.Hour)
	must(r.broker.CreateSubscription(t.Context(), req))
	var messages []*pb.TopicMessage
	for i := range count {
		m := event(i, i)
		m.Key = "suspended"
		if i%(count/others) == 99 {
			m = event(-i, i)
		}
		messages = append(messages, m)
	}
	r.publish("t", messages...)
	r.suspended = func(serial int) bool { return serial >= 0 && r.skew.Load() == 0 }
	r.run(nil)
	r.await(others)
	r.awaitWaiting("t", "retry")
	if r.watermark() >= r.at(0) {
		t.Error("the watermark has passed the suspended key")
	}
	r.skew.Add(int64(2 * time.Hour))
	r.publish("t", event(-1, count))
	r.wantOrder(count + 1)
	r.awaitCurrent()
}

func TestFailedAndFilteredMessagesAreCounted(t *testing.T) {
	t.Parallel()
	r := newRecorder(t, "t")
	req := request("t")
	req.Subscription.MaxAttempts, req.Subscription.Filter = 1, `key != "1" && (key != "3" || headers.absent == "")`
	must(r.broker.CreateSubscription(t.Context(), req))
	r.suspended = func(serial int) bool { return serial == 0 }
	r.publish("t", event(0, 0), event(1, 1), event(2, 2), event(3, 3))
	r.run(nil)
	testkit.SucceedsSoon(t, func() error {
		s := must(r.broker.GetSubscription(t.Context(), &pb.GetSubscriptionRequest{Subscription: "t"})).Status
		if s.Acked != 1 || s.DeadLettered != 2 || s.FilterFailures != 1 || s.Lag != 0 {
			return fmt.Errorf("got %v", s)
		}
		return nil
	})
}

// kafkaTo returns a Kafka cluster whose topic is copied to the topic "k".
func kafkaTo(t *testing.T, partitions int32) (*kfake.Cluster, *kgo.Client, *connector.Set) {
	kafka := must(kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(partitions, "in")))
	t.Cleanup(kafka.Close)
	producer := must(kgo.NewClient(kgo.SeedBrokers(kafka.ListenAddrs()...), kgo.DefaultProduceTopic("in"),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression())))
	t.Cleanup(producer.Close)
	path := t.TempDir() + "/connectors.yaml"
	const config = "kafka: {brokers: [%q], plaintext: true, sources: [{from: in, to: k}]}"
	must(0, os.WriteFile(path, fmt.Appendf(nil, config, kafka.ListenAddrs()[0]), 0o600))
	return kafka, producer, must(connector.Load(path, slog.New(slog.DiscardHandler)))
}

func TestKafkaPartitionsAreMerged(t *testing.T) {
	t.Parallel()
	const count = 45_000 // more than a feed reads ahead
	_, producer, connectors := kafkaTo(t, 4)
	r := newRecorder(t, "k", "t")
	var records []*kgo.Record
	var direct []*pb.TopicMessage
	for i := range count {
		second := i / 3
		m, partition := event(i, second), int32(max(0, second%50-46))
		if partition == 3 { // that partition stays empty
			direct = append(direct, m)
			continue
		}
		record := kgo.KeyStringRecord(m.Key, m.Text+strings.Repeat(" ", 60))
		record.Partition, record.Timestamp = partition, time.UnixMicro(r.at(second+200*int(partition)))
		if i == 9000 {
			record.Timestamp = record.Timestamp.AddDate(50, 0, 0)
		}
		records = append(records, record)
	}
	must(0, producer.ProduceSync(t.Context(), records...).FirstErr())
	r.publish("t", direct...)
	r.subscribe(false, "k", "t")
	r.skew.Add(int64(5 * time.Second)) // past the delay of a new subscription
	r.before = r.checkWatermark
	r.run(connectors)
	r.wantOrder(count)
	r.awaitCurrent()
}

func TestUnreachableKafkaHoldsTheOtherFeeds(t *testing.T) {
	t.Parallel()
	kafka, _, connectors := kafkaTo(t, 1)
	r := newRecorder(t, "k", "t")
	r.subscribe(false, "k", "t")
	r.run(connectors)
	r.publish("t", event(0, 0))
	r.wantOrder(1)
	kafka.Close()
	closed := r.broker.Now().UnixMicro()
	r.awaitWaiting("k", "Kafka")
	r.publish("t", event(1, 86_500))
	testkit.Eventually(t, "the lag of the held feed", func() bool {
		return must(r.broker.Feeds(t.Context(), "a"))[1].Lag > 0
	})
	r.skew.Add(int64(broker.FeedHold))
	if m := r.await(2)[1]; !slices.Equal(m.Lagging, []string{"k"}) || r.watermark() > closed {
		t.Errorf("got %+v, and a watermark %d µs after the outage began", m, r.watermark()-closed)
	}
	if problems := fmt.Sprint(r.broker.Problems.List()); !strings.Contains(problems, "feed_stuck k") {
		t.Errorf("got the problems %s", problems)
	}
	testkit.Eventually(t, "the cached state", func() bool { return r.broker.CachedFeeds("a")[0].Stuck })

	must(r.broker.DeleteSubscription(t.Context(), &pb.DeleteSubscriptionRequest{Subscription: "k"}))
	r.awaitCurrent()
	if problems := fmt.Sprint(r.broker.Problems.List()); strings.Contains(problems, "feed_stuck") {
		t.Errorf("got the problems %s", problems)
	}
}
