package connector

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	dto "github.com/prometheus/client_model/go"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/granary-dev/granary/internal/problem"
	"github.com/granary-dev/granary/messaging/connector/push"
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
		"webhooks: {allow: ['https://a.test']}":                                     "secrets_dir is required",
		"webhooks: {allow: ['https://*.test'], secrets_dir: s}":                     "allow[0]: want an http",
		"webhooks: {credentials: [{url: 'https://a.test', headers_file: hunter2}]}": "credentials[0]: url, app and",
		"webhooks: {}\n---\nkafka: {}":                                              "line 2: a second document",
		"kafka: {sources: [{from: a, to: a}]}":                                      "brokers is required",
		"kafka: {brokers: ['']}":                                                    "HOST:PORT",
		brokers + "sources: [{from: a, to: A}]":                                     "sources[0]: to:",
		brokers + "compression: zip":                                                "compression must be",
		brokers + "sources: [{from: a, to: a, key_format: avro}]":                   "key_format: want raw",
		brokers + "sources: [{from: a, to: a, undecodable: skip}]":                  "want dead-letter or stall",
		brokers + "sources: [{from: a, to: a, value_format: schema-registry}]":      "needs kafka.schema_registry",
		brokers + "schema_registry: {url: 'https://u:hunter2@r.test'}":              "without a user",
		brokers + "schema_registry: {url: 'https://r.test', token_file: hunter2}":   "cannot read token_file",
		brokers + "sasl: {password: hunter2}":                                       "line 3: unknown key password",
		brokers + "sasl: {user: u, password_file: hunter2}":                         "cannot read password_file",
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

// scriptedQueue returns its batches and reports the other calls.
type scriptedQueue struct {
	push.Queue
	batch chan *pb.PullResponse
	calls chan string
	// paused is the stored reason. Without it, the cluster cannot pause yet.
	paused *atomic.Value
}

func startPush(t *testing.T, q push.Queue, sink push.Sink) push.Monitor {
	m := push.Monitor{Metrics: push.NewMetrics(), Log: slog.New(slog.DiscardHandler), Problems: &problem.Board{}}
	go func() { _ = push.Run(t.Context(), q, &pb.Subscription{Name: "s", MaxAttempts: 9}, sink, m) }()
	return m
}

func (q scriptedQueue) Paused(context.Context, string) (reason string, _ error) {
	if q.paused != nil {
		reason, _ = q.paused.Load().(string)
	}
	return reason, nil
}

func (q scriptedQueue) Pause(_ context.Context, req *pb.NackRequest) error {
	q.paused.Store(req.Reason)
	q.calls <- fmt.Sprint("pause", req.AckIds)
	return nil
}

func (q scriptedQueue) Nack(_ context.Context, req *pb.NackRequest) (*pb.NackResponse, error) {
	q.calls <- fmt.Sprint("nack", req.AckIds)
	return nil, nil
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
		startPush(t, q, push.Sink{BatchSize: 3, PerKey: true, Deliver: deliver})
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
		startPush(t, q, push.Sink{BatchSize: 16, PerKey: true, Deliver: hang})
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

func wantProblems(t *testing.T, m push.Monitor, want string) {
	t.Helper()
	time.Sleep(3 * time.Second)
	got := ""
	for _, p := range m.Problems.List() {
		got += p.Condition
	}
	if got != want {
		t.Errorf("got problems %q, want %q", got, want)
	}
}

func failOn(key string, f push.Failure) push.Sink {
	return push.Sink{BatchSize: 9, Deliver: func(_ context.Context, messages []*pb.Message) map[int]push.Failure {
		for i, m := range messages {
			if string(m.Data) == key {
				return map[int]push.Failure{i: f}
			}
		}
		return nil
	}}
}

func batchOf(messages ...*pb.Message) *pb.PullResponse {
	return &pb.PullResponse{Ordered: true, LeaseDuration: durationpb.New(time.Hour), Messages: messages}
}

func TestGonePauses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := scriptedQueue{batch: make(chan *pb.PullResponse, 1), calls: make(chan string, 9), paused: &atomic.Value{}}
		q.batch <- batchOf(&pb.Message{AckId: 1, Key: "k"}, &pb.Message{AckId: 2, Key: "k", Data: []byte("gone")},
			&pb.Message{AckId: 3, Key: "k"})
		m := startPush(t, q, failOn("gone", push.Failure{Reason: "410", Gone: true}))
		wantProblems(t, m, "webhook_paused")
		for _, want := range []string{"release", "ack[1]", "pause[2 3]"} {
			if got := <-q.calls; got != want {
				t.Errorf("got %s, want %s", got, want)
			}
		}
		successor := startPush(t, q, push.Sink{BatchSize: 1})
		wantProblems(t, successor, "webhook_paused")
		q.paused.Store("")
		wantProblems(t, m, "")
		wantProblems(t, successor, "")
	})
}

func TestFailingDeliveriesAreReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := scriptedQueue{batch: make(chan *pb.PullResponse), calls: make(chan string, 99)}
		m := startPush(t, q, failOn("bad", push.Failure{Reason: "500"}))
		deliver := func(id, data string, attempt uint32, want string) {
			t.Helper()
			q.batch <- batchOf(&pb.Message{Id: id, Data: []byte(data), Attempt: attempt})
			wantProblems(t, m, want)
		}
		deliver("a", "bad", 1, "")
		deliver("a", "bad", 5, "deliveries_failing")
		deliver("b", "good", 1, "deliveries_failing") // other keys hide no failure
		deliver("a", "good", 6, "")
		// Each of these is dead-lettered at once.
		deliver("c", "bad", 9, "")
		time.Sleep(time.Minute)
		deliver("d", "bad", 9, "deliveries_failing")
		time.Sleep(time.Hour)
		wantProblems(t, m, "")
		for result, want := range map[string]float64{"delivered": 2, "failed": 4} {
			var got dto.Metric
			if must(0, m.Deliveries.WithLabelValues("s", result).Write(&got)); got.GetCounter().GetValue() != want {
				t.Errorf("%s: got %v, want %v", result, &got, want)
			}
		}
	})
}
