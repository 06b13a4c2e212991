package node

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/granary-dev/granary/cluster/placement/leadership"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit/simtime"
)

// The tests of package multiraft check the time limits.
func TestStalledDiskLeadsNothing(t *testing.T) {
	t.Parallel()
	c := newThree(t, 3, 4)
	var hung [3]atomic.Bool
	c.change = func(i int, o *ProcessOptions) { o.FS = hangingDisk(&hung[i]) }
	c.start(0, 1, 2)
	c.level(3)
	other, stalled := c.follower(1)
	hung[stalled].Store(true)
	defer hung[stalled].Store(false)
	start := time.Now()
	c.count(other, 0, 200)
	t.Log("every shard committed after", time.Since(start))
	n := c.procs[stalled].node
	c.await("the stalled node leads nothing", func(*Node) bool { return n.led() == 0 && n.degraded() != "" })
	says(t, n.degraded(), "disk has stalled")

	hung[stalled].Store(false)
	c.level(3)
	c.count(stalled, 200, 200)
	if got := c.total(stalled); got != 400 {
		t.Errorf("%d of 400 acknowledged events", got)
	}
}

// The node only records its delays, so that they can exceed those of any busy machine. Package chaos causes real ones.
func TestSlowNodeLeadsNothingUntilItRecovers(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newThree(t, 3, 4)
		c.start(0, 1, 2)
		c.level(3)
		slow := c.procs[0].node
		c.await("the slow node is named, leads nothing, and alone is not ready", func(n *Node) bool {
			slow.engine.Slowness.Note(leadership.Write, time.Minute)
			health := n.admin.View().Health()
			named := strings.Contains(health.Sentence, "(n1) is unfit to lead: it is slow")
			return named && health.Survives == 0 && slow.led() == 0 && (n.Ready() != nil) == (n == slow)
		})
		says(t, fmt.Sprint(slow.Ready()), "its disk writes take 1m0s")
		c.count(1, 0, 20)

		c.level(3)
		c.await("every node is ready", func(n *Node) bool { return n.Ready() == nil })
		if got := c.total(0); got != 20 {
			t.Errorf("%d of 20 acknowledged events", got)
		}
	})
}

// Pebble's metrics wait for a sync of its MANIFEST. The status and the health checks must not.
func TestDiskThatHangsInAFlushIsReported(t *testing.T) {
	t.Parallel()
	c := newThree(t, 1, 1)
	var hung, flushing atomic.Bool
	defer hung.Store(false)
	c.change = func(_ int, o *ProcessOptions) {
		o.Cluster, o.gatherBytes = ClusterOptions{}, 256<<10
		o.FS = noRecycling{errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
			isSync := op.Kind == errorfs.OpFileSync || op.Kind == errorfs.OpFileSyncData
			if isSync && hung.Load() && strings.Contains(op.Path, "MANIFEST") {
				flushing.Store(true)
			}
			for isSync && hung.Load() && flushing.Load() {
				time.Sleep(10 * time.Millisecond)
			}
			return nil
		}))}
	}
	c.start(0)
	hung.Store(true)
	events := granaryv1.NewEventServiceClient(dialProcess(t, c.procs[0]))
	request := &granaryv1.PublishRequest{}
	for i := range 500 {
		request.Events = append(request.Events, probeWire(t, fmt.Sprint(i), 1))
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	go func() {
		for ctx.Err() == nil {
			_, _ = events.Publish(ctx, request) // the last one hangs
		}
	}()
	c.await("not ready and degraded", func(n *Node) bool {
		return flushing.Load() && n.Ready() != nil && strings.Contains(healthOf(n).Sentence, "no commit")
	})
	cancel()
	hung.Store(false)
	c.await("ready again", func(n *Node) bool { return n.Ready() == nil })
}
