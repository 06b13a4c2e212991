package gateway_test

import (
	"context"
	"io"
	"math/rand/v2"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/granary-dev/granary/persistence/archive"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit"
)

func (q *queues) compact() {
	res := &granaryv1.CompactStorageResponse{}
	testkit.Eventually(q, "the compaction", func() bool {
		req := &granaryv1.CompactStorageRequest{Id: res.Id}
		res = orPanic(granaryv1.NewStorageServiceClient(q.conn).CompactStorage(q.Context(), req))
		return res.Done
	})
}

func (q *queues) recreate(retention pb.Retention) {
	orPanic(q.DeleteSubscription(q.Context(), &pb.DeleteSubscriptionRequest{Subscription: "s"}))
	orPanic(q.DeleteTopic(q.Context(), &pb.DeleteTopicRequest{Topic: "t"}))
	orPanic(q.CreateTopic(q.Context(), &pb.CreateTopicRequest{Topic: &pb.Topic{Name: "t", Retention: retention}}))
	q.want("", q.subscribe(&pb.Subscription{}))
}

func TestQueueKeepsLatestPerKey(t *testing.T) {
	q := startQueues(t, &pb.Subscription{})
	q.recreate(pb.Retention_RETENTION_LATEST_PER_KEY)
	q.want("NAME_TAKEN", q.subscribe(&pb.Subscription{Name: "d", Stream: "loop.out", DeadLetterTopic: "t"}))
	q.publish("a1 b1 a2")
	q.expect("x", "a1 a2 b1")
	q.compact()
	orPanic(q.Release(t.Context(), &pb.ReleaseRequest{Subscription: "s", Consumer: "x"}))
	res := orPanic(q.Pull(t.Context(), &pb.PullRequest{Subscription: "s"}))
	if q.want("", q.ack(res)); len(res.Messages) != 2 || q.status().Lag != 0 {
		t.Errorf("pulled %v, status %v", res, q.status())
	}
	orPanic(q.Seek(t.Context(), &pb.SeekRequest{Subscription: "s", Start: &pb.Start{Beginning: true}}))
	q.expect("x", "a2 b1")
}

func TestQueueKeepsUntilAcked(t *testing.T) {
	q := startQueues(t, &pb.Subscription{})
	q.recreate(pb.Retention_RETENTION_UNTIL_ACKED)
	q.publish("a1")
	orPanic(q.CreateSubscription(t.Context(),
		&pb.CreateSubscriptionRequest{Subscription: &pb.Subscription{Name: "late", Stream: "t"}}))
	q.publish("a2")
	orPanic(q.Pull(t.Context(), &pb.PullRequest{Subscription: "late"}))
	q.want("", q.ack(q.expect("x", "a1 a2")))
	q.compact()
	orPanic(q.Seek(t.Context(), &pb.SeekRequest{Subscription: "s", Start: &pb.Start{Beginning: true}}))
	q.expect("x", "a2")
}

// countingArchive counts the bytes that are read.
type countingArchive struct {
	archive.Store
	read atomic.Int64
}

func (a *countingArchive) Get(ctx context.Context, name string, offset, length int64) (io.ReadCloser, error) {
	a.read.Add(length)
	return a.Store.Get(ctx, name, offset, length)
}

func TestQueueRareStreamSkipsOtherHistory(t *testing.T) {
	q := startQueues(t, &pb.Subscription{})
	objects := &countingArchive{Store: archive.NewDir(vfs.NewMem(), "archive")}
	q.stop()
	q.options.Archive.Shared = objects
	q.start()
	orPanic(q.CreateTopic(t.Context(), &pb.CreateTopicRequest{Topic: &pb.Topic{Name: "busy"}}))
	q.publish("a1")
	noise, random := make([]byte, 200_000), rand.NewChaCha8([32]byte{})
	for range 40 {
		orPanic(random.Read(noise))
		orPanic(q.Publish(t.Context(), &pb.PublishRequest{Topic: "busy", Messages: []*pb.TopicMessage{{Data: noise}}}))
	}
	q.compact()
	q.publish("a2")
	q.stop() // background readers may already have cached the blocks
	objects.read.Store(0)
	q.start()
	q.expect("x", "a1 a2")
	q.want("", q.subscribe(&pb.Subscription{Name: "out", Stream: "loop.out"}))
	orPanic(q.Pull(t.Context(), &pb.PullRequest{Subscription: "out"}))
	if read := objects.read.Load(); read <= 0 || read > 2e6 {
		t.Errorf("read %d of 8,000,000 archived bytes", read)
	}
}
