package connector

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/granary-dev/granary/internal/broker"
	"github.com/granary-dev/granary/internal/connector/kafka"
	"github.com/granary-dev/granary/internal/connector/push"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func load(t *testing.T, text string) (*Set, error) {
	path := t.TempDir() + "/connectors.yaml"
	must(0, os.WriteFile(path, []byte(text), 0o600))
	return Load(path, slog.New(slog.DiscardHandler))
}

func TestLoadErrors(t *testing.T) {
	const brokers = "kafka:\n brokers: ['k.test:1']\n "
	for text, want := range map[string]string{
		"webhooks: {allow: ['https://a.test']}":                 "secrets_dir is required",
		"webhooks: {allow: ['https://*.test'], secrets_dir: s}": "allow[0]: want an http",
		"webhooks: {}\n---\nkafka: {}":                          "single YAML document",
		"kafka: {sources: [{from: a, to: a}]}":                  "brokers is required",
		"kafka: {brokers: ['']}":                                "HOST:PORT",
		brokers + "sources: [{from: a, to: A}]":                 "sources[0]: to:",
		brokers + "sasl: {password: hunter2}":                   "line 3: unknown key password",
		brokers + "sasl: {user: u, password_file: hunter2}":     "cannot read password_file",
	} {
		_, err := load(t, text)
		if got := fmt.Sprint(err); !strings.Contains(got, want) || strings.Contains(got, "hunter2") {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
	sink := &pb.Subscription{Push: &pb.Subscription_Kafka{Kafka: &pb.KafkaSink{Topic: "t"}}}
	if must(load(t, "")).Check(sink) == nil {
		t.Error("a sink was accepted without brokers")
	}
}

var errCrash = errors.New("crash")

// crashingTopics fails after every write that stores something.
type crashingTopics struct {
	kafka.Topics
	last   map[string]uint64
	stored []string
}

func (*crashingTopics) Topic(_ context.Context, name string) (*pb.Topic, error) {
	return &pb.Topic{Name: name, Retention: pb.Retention_RETENTION_LATEST_PER_KEY}, nil
}

func (c *crashingTopics) PublishTo(
	_ context.Context, topic *pb.Topic, req *pb.PublishRequest,
) (_ *pb.PublishResponse, err error) {
	producer := topic.Name + req.Producer
	for _, m := range req.Messages {
		if m.Sequence > c.last[producer] {
			c.stored = append(c.stored, fmt.Sprintf("%s:%.4s", topic.Name, m.Data))
			c.last[producer], err = m.Sequence, cmp.Or(broker.CheckMessage(m), errCrash)
		}
	}
	return &pb.PublishResponse{LastSequence: c.last[producer]}, err
}

// The second round replaces the Kafka topic, whose offsets then start again.
func TestSourceResumesAfterEveryWrite(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	password := t.TempDir() + "/password"
	must(0, os.WriteFile(password, []byte("pw\r\n"), 0o600))
	topics := &crashingTopics{last: map[string]uint64{}}
	for _, mechanism := range []string{"PLAIN", "SCRAM-SHA-256"} {
		cluster := must(kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "in"), kfake.EnableSASL(),
			kfake.Superuser("PLAIN", "test", "pw"), kfake.Superuser(mechanism, "u", "pw")))
		defer cluster.Close()
		producer := must(kgo.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...), kgo.DefaultProduceTopic("in"),
			kgo.SASL(plain.Auth{User: "test", Pass: "pw"}.AsMechanism()),
			kgo.TransactionalID("tx"), kgo.ProducerBatchMaxBytes(4<<20)))
		defer producer.Close()
		for _, end := range []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit} {
			must(0, producer.BeginTransaction())
			must(0, producer.ProduceSync(ctx, kgo.KeyStringRecord("k", "a"), kgo.StringRecord("none"),
				kgo.KeyStringRecord("k", strings.Repeat("huge", 1<<18)), kgo.KeyStringRecord("k", "b")).FirstErr())
			must(0, producer.EndTransaction(ctx, end))
		}
		s := must(load(t, fmt.Sprintf(`kafka: {brokers: %q, plaintext: true,
			sasl: {mechanism: %s, user: u, password_file: %q}}`, cluster.ListenAddrs(), mechanism, password)))
		want := []string{"t.dead:huge", "t.dead:none", "t:a", "t:b"}
		for topics.stored = nil; len(topics.stored) < len(want); {
			err := s.kafka.RunSource(ctx, kafka.Source{From: "in", To: "t"}, topics, s.log, s.lag)
			if !errors.Is(err, errCrash) {
				t.Fatalf("%v after %v", err, topics.stored)
			}
		}
		if slices.Sort(topics.stored); !slices.Equal(topics.stored, want) {
			t.Errorf("stored %v, want %v", topics.stored, want)
		}
	}
}

// recreatedTopics has a new topic at every lookup.
type recreatedTopics struct {
	kafka.Topics
	id uint64
}

func (r *recreatedTopics) Topic(context.Context, string) (*pb.Topic, error) {
	r.id++
	return &pb.Topic{Id: r.id}, nil
}

func TestSourceRestartsWhenItsTargetIsRecreated(t *testing.T) {
	cluster := must(kfake.NewCluster(kfake.NumBrokers(1)))
	defer cluster.Close()
	s := must(load(t, fmt.Sprintf("kafka: {brokers: %q, plaintext: true}", cluster.ListenAddrs())))
	err := s.kafka.RunSource(t.Context(), kafka.Source{From: "in", To: "t"}, &recreatedTopics{}, s.log, s.lag)
	if !strings.Contains(fmt.Sprint(err), "recreated") {
		t.Errorf("got %v, want a restart", err)
	}
}

// scriptedQueue returns its batches and reports the other calls.
type scriptedQueue struct {
	push.Queue
	batch chan *pb.PullResponse
	calls chan string
}

func (q scriptedQueue) Pull(ctx context.Context, _ *pb.PullRequest) (*pb.PullResponse, error) {
	select {
	case batch := <-q.batch:
		return batch, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (q scriptedQueue) Release(context.Context, *pb.ReleaseRequest) (*pb.ReleaseResponse, error) {
	q.calls <- "release"
	return nil, nil
}

func (q scriptedQueue) Extend(context.Context, *pb.ExtendRequest) (*pb.ExtendResponse, error) {
	q.calls <- "extend"
	return nil, nil
}

func (q scriptedQueue) Ack(_ context.Context, req *pb.AckRequest) (*pb.AckResponse, error) {
	q.calls <- fmt.Sprint("ack", req.AckIds)
	return nil, nil
}

func TestSlowKeyKeepsItsLeaseAndBlocksNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := scriptedQueue{batch: make(chan *pb.PullResponse, 1), calls: make(chan string)}
		q.batch <- &pb.PullResponse{Ordered: true, LeaseDuration: durationpb.New(30 * time.Second),
			Messages: []*pb.Message{{AckId: 1, Key: "15s"}, {AckId: 2, Key: "1s"}, {AckId: 3, Key: "15s"}}}
		deliver := func(_ context.Context, messages []*pb.Message) map[int]push.Failure {
			time.Sleep(must(time.ParseDuration(messages[0].Key)))
			return nil
		}
		go func() { _ = push.Run(t.Context(), q, "s", push.Sink{BatchSize: 3, PerKey: true, Deliver: deliver}) }()
		for _, want := range []string{"release", "ack[2]", "extend", "ack[1 3]"} {
			if got := <-q.calls; got != want {
				t.Errorf("got %s, want %s", got, want)
			}
		}
	})
}

func TestSlowKeysInSeparateBatchesEachHoldOneSlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := scriptedQueue{batch: make(chan *pb.PullResponse, 100), calls: make(chan string, 1)}
		for range cap(q.batch) {
			q.batch <- &pb.PullResponse{LeaseDuration: durationpb.New(time.Hour), Messages: []*pb.Message{{}}}
		}
		var started atomic.Int32
		hang := func(ctx context.Context, _ []*pb.Message) map[int]push.Failure {
			started.Add(1)
			<-ctx.Done()
			return nil
		}
		go func() { _ = push.Run(t.Context(), q, "s", push.Sink{BatchSize: 16, PerKey: true, Deliver: hang}) }()
		synctest.Wait()
		if n := started.Load(); n != 49 { // a pull needs 16 of the 64 slots
			t.Errorf("%d deliveries are in flight, want 49", n)
		}
	})
}

func TestPayloadOfAWellKnownType(t *testing.T) {
	m := &pb.Message{Type: "google.protobuf.DoubleValue", Json: structpb.NewNumberValue(1.5)}
	if got := string(push.Payload(m)); got != "1.5" {
		t.Errorf("got %q, want 1.5", got)
	}
}
