package node

import (
	"cmp"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/granary-dev/granary/client"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/system/queue"
	"github.com/granary-dev/granary/messaging/connector"
	"github.com/granary-dev/granary/persistence/retention"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/simtime"
	"github.com/granary-dev/granary/test/testkit/testclient"
	"github.com/granary-dev/granary/test/testkit/testdisk"
)

const (
	volumeReserve = testdisk.Reserve
	jobs, jobSize = 64, 256 << 10
)

// filling is a cluster on volumes, with the until-acked topic "jobs" and its subscription "workers".
type filling struct {
	*retaining
	pb.TopicServiceClient
	pb.SubscriptionServiceClient
	volumes []*testdisk.Volume
}

// oneFilling is held by the running cluster under the race detector. Its rewrites then need more than one CPU, so four
// at once take longer than one after another, and their calls time out.
var oneFilling sync.Mutex

func newFilling(t *testing.T, nodes int, connectors *connector.Set) *filling {
	c := &filling{retaining: &retaining{archiving: newArchiving(t, nodes)}}
	if underRace {
		oneFilling.Lock()
		t.Cleanup(oneFilling.Unlock)
	}
	kinds, err := grains.NewCatalog(append(queue.Kinds(), retainedKind.MustDefine(), retention.Kind.MustDefine())...)
	c.must(err)
	for _, dir := range c.dirs {
		c.volumes = append(c.volumes, &testdisk.Volume{FS: vfs.Default, Dir: dir})
	}
	c.shards = 2
	c.tune = func(o *ProcessOptions) {
		o.Catalog, o.ReserveBytes = kinds, volumeReserve
		// Only a full disk makes these short enough for a test.
		o.Archive.SealAge, o.Archive.RewriteInterval, o.Archive.RetryInterval = time.Hour, hang, 100*time.Millisecond
		for _, v := range c.volumes {
			if v.Dir == o.DataDir {
				o.FS = v
			}
		}
		if connectors != nil {
			o.Connectors = connectors
		}
	}
	c.start([]int{0, 1, 2}[:nodes]...)
	if nodes > 1 {
		c.settled(nodes)
	}
	c.connect()
	c.await("messaging is available", func(*Node) bool {
		_, err := c.CreateTopic(t.Context(),
			&pb.CreateTopicRequest{Topic: &pb.Topic{Name: "jobs", Retention: pb.Retention_RETENTION_UNTIL_ACKED}})
		return err == nil
	})
	c.subscribe(&pb.Subscription{Name: "workers"})
	return c
}

// connect dials the first node without a retry policy.
func (c *filling) connect() {
	conn, err := grpc.NewClient(c.procs[0].Addr(), grpc.WithTransportCredentials(insecure.NewCredentials()),
		testclient.Dialer)
	c.must(err)
	c.t.Cleanup(func() { _ = conn.Close() })
	c.Client, c.TopicServiceClient = testclient.Client{T: c.t, Conn: conn}, pb.NewTopicServiceClient(conn)
	c.SubscriptionServiceClient = pb.NewSubscriptionServiceClient(conn)
}

func errorOf[T any](_ T, err error) error { return err }

func (c *filling) subscribe(s *pb.Subscription) {
	c.t.Helper()
	s.Stream = cmp.Or(s.Stream, "jobs")
	req := &pb.CreateSubscriptionRequest{Subscription: s, Start: &pb.Start{Beginning: true}}
	c.Retry(codes.OK, func() error { return errorOf(c.CreateSubscription(c.t.Context(), req)) })
}

func (c *filling) send(key string, data []byte) error {
	req := &pb.PublishRequest{Topic: "jobs", Messages: []*pb.TopicMessage{{Key: key, Data: data}}}
	return errorOf(c.Publish(c.t.Context(), req))
}

// backlog publishes jobs that do not compress.
func (c *filling) backlog() {
	random, data := rand.NewChaCha8([32]byte{}), make([]byte, jobSize)
	for i := range jobs {
		_, _ = random.Read(data)
		// A transfer that began before a disk filled makes its node refuse events, until it transfers the shard again.
		testkit.SucceedsSoon(c.t, func() error { return c.send(string(rune('0'+i)), data) })
	}
}

// shrink leaves nodes room for half of the backlog above their reserve, and waits until they have noticed.
func (c *filling) shrink(nodes ...int) {
	for _, i := range nodes {
		c.volumes[i].Size.Store(volumeReserve + jobs*jobSize/2)
		c.await("the disk is full", func(*Node) bool { return c.procs[i].node.store.Full() })
	}
}

// awaitRefusal waits until a publish is refused with a message that has all of the texts.
func (c *filling) awaitRefusal(texts ...string) {
	c.t.Helper()
	var err error
	c.await("events are refused", func(*Node) bool {
		err = c.send("late", nil)
		return err != nil && answer.FromStatus(err).Reason == answer.DiskFull
	})
	for _, text := range texts {
		wantErrorWith(c.t, err, text)
	}
}

// drain consumes the backlog and waits until every node has room again.
func (c *filling) drain() {
	consumer, seen := client.NewConsumer(c.Conn, "workers", client.ConsumerOptions{GiveUp: hang}), map[string]bool{}
	for end := time.Now().Add(hang); len(seen) < jobs; {
		batch, err := consumer.Pull(c.t.Context(), client.PullOptions{Max: 8, Wait: time.Second})
		c.must(err)
		if time.Now().After(end) {
			got, err := c.GetSubscription(c.t.Context(), &pb.GetSubscriptionRequest{Subscription: "workers"})
			c.t.Fatalf("received %d of %d jobs; subscription: %v, %v", len(seen), jobs, got, err)
		}
		if len(batch.Messages) == 0 {
			continue
		}
		if err = batch.Ack(c.t.Context(), batch.Messages...); client.IsLeaseLost(err) {
			continue
		}
		c.must(err)
		for _, m := range batch.Messages {
			if len(m.Data) == jobSize {
				seen[m.Key] = true
			}
		}
	}
	c.await("space has returned", func(n *Node) bool {
		if batch, err := consumer.Pull(c.t.Context(), client.PullOptions{}); err == nil && len(batch.Messages) > 0 {
			_ = batch.Ack(c.t.Context(), batch.Messages...) // retried publishes hold retention back too
		}
		return !n.store.Full()
	})
	c.must(consumer.Close())
	c.await("events are accepted", func(*Node) bool { return c.send("new", nil) == nil })
}

func (c *filling) restart(nodes ...int) {
	for _, i := range nodes {
		c.kill(i)
	}
	c.start(nodes...)
	c.connect()
}

func TestFullDiskDrainsBacklog(t *testing.T) {
	t.Parallel()
	simtime.Run(t, "standalone", func(t *testing.T) {
		c := newFilling(t, 1, nil)
		c.backlog()
		c.shrink(0)
		c.restart(0)
		c.awaitRefusal(c.dirs[0], "granary storage compact")
		c.drain()
	})
	simtime.Run(t, "all nodes", func(t *testing.T) {
		c := newFilling(t, 3, nil)
		c.backlog()
		c.shrink(0, 1, 2)
		c.restart(0, 1, 2)
		c.awaitRefusal("granary storage compact")
		c.drain()
	})
	simtime.Run(t, "leader, then quorum", func(t *testing.T) {
		c := newFilling(t, 3, nil)
		c.backlog()
		leader := c.leader(1)
		c.shrink(leader)
		c.await("another node accepts events", func(*Node) bool {
			return c.procs[leader].node.led() == 0 && c.send("early", nil) == nil
		})
		other := (leader + 1) % 3
		c.shrink(other)
		c.await("the last node leads", func(*Node) bool { return c.procs[other].node.led() == 0 })
		c.awaitRefusal("needs for a quorum")
		c.drain()
	})
	simtime.Run(t, "follower that needs a snapshot", func(t *testing.T) {
		c := newFilling(t, 3, nil)
		c.backlog()
		c.compact()
		c.shrink(2)
		c.kill(2)
		c.write("a", "missed")
		c.volumes[1].Size.Store(volumeReserve + jobs*jobSize/2)
		c.drain()
		c.start(2)
		c.await("the follower has room", func(n *Node) bool { return !n.store.Full() })
	})
}

// leave holds a node's free space at a value, apart from what it writes later.
func (c *filling) leave(free int64) {
	c.volumes[0].Size.Store(c.volumes[0].Used() + free)
	c.procs[0].node.checkSpace()
}

func TestFullDiskAdmitsWhatFreesSpace(t *testing.T) {
	t.Parallel()
	var pushed atomic.Int32
	hook := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { pushed.Add(1) }))
	defer hook.Close()
	dir := t.TempDir()
	for name, text := range map[string]string{"default": "whsec_" + strings.Repeat("A", 32),
		"connectors": "webhooks: {allow: [" + hook.URL + "], secrets_dir: " + dir + "}"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	connectors, err := connector.Load(filepath.Join(dir, "connectors"), slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	c, ctx := newFilling(t, 1, connectors), t.Context()
	views, letters := sqlv1.NewViewServiceClient(c.Conn), granaryv1.NewDeadLetterServiceClient(c.Conn)
	c.must(errorOf(views.CreateView(ctx,
		&sqlv1.CreateViewRequest{View: "keys", Query: &sqlv1.ContinuousQuery{Sql: "SELECT key FROM jobs"}})))
	c.must(c.send("a", []byte(`{"token":"x"}`)))
	c.must(c.send("b", []byte(`{"token":"y"}`)))
	c.write("deleted", "secret")
	c.write("idle", "once")
	c.write("failed", "fail once", "fail twice")
	c.leave(volumeReserve * 3 / 4)
	c.awaitRefusal()

	c.subscribe(&pb.Subscription{Name: "kind", MaxAttempts: 1, LeaseDuration: durationpb.New(time.Minute),
		Push: &pb.Subscription_Kind{Kind: &pb.KindSink{Kind: "note", Type: "Passed"}}})
	c.subscribe(&pb.Subscription{Name: "hook", Push: &pb.Subscription_Webhook{Webhook: &pb.Webhook{Url: hook.URL}}})
	c.await("the webhook has both messages", func(*Node) bool {
		s, err := c.GetSubscription(ctx, &pb.GetSubscriptionRequest{Subscription: "hook"})
		return err == nil && s.Status.Acked == 2 && pushed.Load() >= 2
	})

	c.subscribe(&pb.Subscription{Name: "s", MaxAttempts: 1})
	pull := func(want uint32) *pb.PullResponse {
		res, err := c.Pull(ctx, &pb.PullRequest{Subscription: "s", Consumer: "c", MinMessages: want,
			Wait: durationpb.New(time.Duration(want) * time.Minute)})
		if c.must(err); len(res.Messages) != int(want) {
			t.Fatalf("pulled %v, want %d messages", res.Messages, want)
		}
		return res
	}
	c.must(errorOf(c.Extend(ctx, &pb.ExtendRequest{Subscription: "s", Lease: pull(2).Lease})))
	c.must(errorOf(c.Release(ctx, &pb.ReleaseRequest{Subscription: "s", Consumer: "c"})))
	res := pull(2)
	c.must(errorOf(c.Ack(ctx,
		&pb.AckRequest{Subscription: "s", Lease: res.Lease, AckIds: []uint64{res.Messages[0].AckId}})))
	c.must(errorOf(c.Nack(ctx,
		&pb.NackRequest{Subscription: "s", Lease: res.Lease, AckIds: []uint64{res.Messages[1].AckId}})))
	pull(0) // moves the dead letter
	c.must(errorOf(c.Seek(ctx, &pb.SeekRequest{Subscription: "s", Start: &pb.Start{Beginning: true}})))
	pull(2)
	c.must(errorOf(c.DeleteSubscription(ctx, &pb.DeleteSubscriptionRequest{Subscription: "s"})))
	c.must(errorOf(c.DeleteTopic(ctx, &pb.DeleteTopicRequest{Topic: "s.dead"})))
	c.must(errorOf(views.DeleteView(ctx, &sqlv1.DeleteViewRequest{View: "keys"})))
	c.must(errorOf(letters.Drop(ctx, &granaryv1.DropRequest{Grain: "note/failed", Seq: 1})))
	c.must(errorOf(letters.Retry(ctx, &granaryv1.RetryRequest{Grain: "note/failed", Seq: 2})))
	c.must(errorOf(granaryv1.NewRetentionServiceClient(c.Conn).ResumeRetention(ctx, &granaryv1.ResumeRetentionRequest{})))
	c.delete("deleted")
	c.compact()
	if found := c.Find(c.dirs[0], "secret"); len(found) > 0 {
		t.Errorf("the deleted grain is still in %v", found)
	}
	c.BackUp(testclient.NewRepository(t))
	c.SetPolicy(&retention.Policy{Kind: "note", IdleTtl: durationpb.New(time.Second)})
	c.await("the idle grain is deleted", func(*Node) bool { return c.history("idle") == "" })
	c.SetPolicy(&retention.Policy{Kind: "note"})

	// Delivery to a kind adds events, so it waits, and its attempts do not count.
	c.await("the kind's lease is released", func(*Node) bool {
		s, err := c.GetSubscription(ctx, &pb.GetSubscriptionRequest{Subscription: "kind"})
		if c.must(err); s.Status.Acked+s.Status.DeadLettered > 0 {
			t.Fatalf("a message was delivered to a kind: %v", s.Status)
		}
		return s.Status.Leased == 0
	})

	// Consumers cannot use up what deletions and settings need.
	c.leave(volumeReserve * 31 / 64)
	wantErrorWith(t, errorOf(c.Nack(ctx, &pb.NackRequest{Subscription: "workers", Lease: 1, AckIds: []uint64{1}})),
		"kept for deletions")
	c.must(errorOf(c.DeleteSubscription(ctx, &pb.DeleteSubscriptionRequest{Subscription: "hook"})))
	c.SetPolicy(&retention.Policy{Kind: "note"})
	c.delete("failed")

	c.leave(volumeReserve / 4)
	_, err = client.NewConsumer(c.Conn, "workers", client.ConsumerOptions{GiveUp: 10 * time.Second}).
		Pull(ctx, client.PullOptions{})
	if wantErrorWith(t, err, "too little of the reserve"); status.Code(err) != codes.ResourceExhausted {
		t.Errorf("got %v", err)
	}
	c.volumes[0].Size.Store(0)
	c.await("the kind has its messages", func(*Node) bool { return c.history("a") != "" && c.history("b") != "" })
}
