package kafka

import (
	"context"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/granary-dev/granary/messaging/connector/push"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

// oneBatch leases its messages once, and reports what becomes of them.
type oneBatch struct {
	push.Queue
	messages []*pb.Message
	results  chan string
}

func (q *oneBatch) Pull(ctx context.Context, _ *pb.PullRequest) (*pb.PullResponse, error) {
	batch := &pb.PullResponse{Messages: q.messages, Ordered: true, LeaseDuration: durationpb.New(time.Hour)}
	if q.messages = nil; batch.Messages == nil {
		<-ctx.Done()
	}
	return batch, ctx.Err()
}

func (*oneBatch) Paused(context.Context, string) (string, error) { return "", nil }

func (*oneBatch) Release(context.Context, *pb.ReleaseRequest) (*pb.ReleaseResponse, error) {
	return nil, nil
}

func (q *oneBatch) Ack(_ context.Context, req *pb.AckRequest) (*pb.AckResponse, error) {
	q.results <- fmt.Sprint(len(req.AckIds), " acks")
	return nil, nil
}

func (q *oneBatch) Nack(_ context.Context, req *pb.NackRequest) (*pb.NackResponse, error) {
	q.results <- fmt.Sprintf("nack %v %.17s", req.AckIds, req.Reason)
	return nil, nil
}

func TestSinkFitsBatchesToTheTopicsLimit(t *testing.T) {
	t.Parallel()
	for compression, codec := range map[string]uint8{"none": 0, "gzip": 1, "": 2, "lz4": 3, "zstd": 4} {
		t.Run(compression, func(t *testing.T) {
			t.Parallel()
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			cluster := must(kfake.NewCluster(kfake.NumBrokers(1)))
			defer cluster.Close()
			must(0, cluster.CreateTopic("out", 2, map[string]string{"max.message.bytes": "20000"}))
			// Message 300 can never be written, so the 74 after it with its key must wait.
			q, random := &oneBatch{results: make(chan string, 9)}, rand.NewChaCha8([32]byte{})
			for i := range 600 {
				data := make([]byte, 1000)
				if i == 300 {
					data = make([]byte, 60_000)
				}
				_, _ = random.Read(data[:len(data)/2])
				q.messages = append(q.messages,
					&pb.Message{AckId: uint64(i), Id: fmt.Sprint(i), Key: fmt.Sprint(i % 4), Data: data})
			}
			sink := must(New(Config{Brokers: cluster.ListenAddrs(), Plaintext: true, Compression: compression}))
			go func() {
				sub := &pb.Subscription{Push: &pb.Subscription_Kafka{Kafka: &pb.KafkaSink{Topic: "out"}}}
				q.results <- fmt.Sprint(sink.RunSink(ctx, q, sub, newMonitor(t)))
			}()
			for _, want := range []string{"525 acks", "nack [300] MESSAGE_TOO_LARGE"} {
				if got := <-q.results; got != want {
					t.Fatalf("got %s, want %s", got, want)
				}
			}
			consumer := must(kgo.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...), kgo.ConsumeTopics("out")))
			defer consumer.Close()
			next := map[string]int{"0": 0, "1": 1, "2": 2, "3": 3}
			for read := 0; read < 525; {
				fetches := consumer.PollFetches(ctx)
				must(0, fetches.Err())
				for _, r := range fetches.Records() {
					want := fmt.Sprint(next[string(r.Key)])
					if id := string(r.Headers[1].Value); id != want || r.Attrs.CompressionType() != codec {
						t.Fatalf("got record %s with codec %d, want %s with %d", id, r.Attrs.CompressionType(), want, codec)
					}
					next[string(r.Key)] += 4
					read++
				}
			}
		})
	}
}
