package node

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit/simtime"
)

func TestIsolatedNodeIsNotReadyAndEndsSubscriptions(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newThree(t, 3, 2)
		c.start(0, 1, 2)
		c.await("ready", func(n *Node) bool { return n.Ready() == nil })
		ctx, cancel := context.WithTimeout(t.Context(), hang)
		defer cancel()
		stream, err := granaryv1.NewStreamServiceClient(dialProcess(t, c.procs[0])).Subscribe(ctx,
			&granaryv1.SubscribeRequest{Source: &granaryv1.SubscribeRequest_Kind{Kind: "probe"}})
		if err == nil {
			_, err = stream.Recv()
		}
		if err != nil {
			t.Fatal(err)
		}
		c.kill(1)
		c.kill(2)
		c.await("not ready", func(n *Node) bool { return n.Ready() != nil })
		for err == nil {
			_, err = stream.Recv()
		}
		if status.Code(err) != codes.Unavailable {
			t.Errorf("the subscription ended with %v", err)
		}
		c.start(1)
		c.await("ready with a quorum", func(n *Node) bool { return n.Ready() == nil })
	})
}

// hangingDisk blocks syncs of the WAL while hung is set.
func hangingDisk(hung *atomic.Bool) vfs.FS {
	return noRecycling{errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		for hung.Load() && strings.HasSuffix(op.Path, ".log") && op.Kind == errorfs.OpFileSyncData {
			time.Sleep(10 * time.Millisecond)
		}
		return nil
	}))}
}

// noRecycling creates WALs anew, because errorfs does not intercept operations on a reused file.
type noRecycling struct{ vfs.FS }

func (fs noRecycling) ReuseForWrite(old, name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	if err := fs.Remove(old); err != nil {
		return nil, err
	}
	return fs.Create(name, category)
}

func TestStalledShardDegradesStatusOnEveryNode(t *testing.T) {
	t.Parallel()
	c := newThree(t, 2, 1)
	var hung atomic.Bool
	defer hung.Store(false)
	c.change = func(_ int, o *ProcessOptions) {
		o.FS = hangingDisk(&hung)
	}
	c.start(0, 1)
	c.await("healthy", func(n *Node) bool { return !healthOf(n).Degraded })
	hung.Store(true)
	committed := make(chan error, 1)
	events := granaryv1.NewEventServiceClient(dialProcess(t, c.procs[c.bootstrapNode()]))
	request := &granaryv1.PublishRequest{Events: []*granaryv1.Event{probeWire(t, "a", 1)}}
	go func() {
		_, err := events.Publish(t.Context(), request)
		committed <- err
	}()
	c.await("degraded", func(n *Node) bool { return strings.Contains(healthOf(n).Sentence, "shard 1: no commit") })
	hung.Store(false)
	t.Log("result of the stalled call:", <-committed)
	c.await("healthy again", func(n *Node) bool { return !healthOf(n).Degraded })
}

func TestStatusReportsJournalTimeAhead(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newThree(t, 1, 2)
		skew := 48 * time.Hour
		c.change = func(_ int, o *ProcessOptions) {
			o.Cluster, o.Now = ClusterOptions{}, func() time.Time { return time.Now().Add(skew) }
		}
		c.start(0)
		c.count(0, 0, 50)
		c.kill(0)
		skew = 0
		c.start(0)
		c.count(0, 50, 50)
		s, err := granaryv1.NewClusterServiceClient(dialProcess(t, c.procs[0])).Status(t.Context(),
			&granaryv1.StatusRequest{})
		if hours := s.GetJournalAheadSeconds() / 3600; err != nil || hours < 47.9 || hours > 48 {
			t.Fatalf("%v hours ahead, error %v", hours, err)
		}
		says(t, s.GetSentence(), "healthy", "ahead of the clock")
	})
}
