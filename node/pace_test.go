package node

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/replication/multiraft"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit/simtime"
	"github.com/granary-dev/granary/test/testkit/testclient"
)

// stall holds the goroutine of a shard up until the returned function is called.
func (n *Node) stall(shard uint64) (release func()) {
	gate, begun := make(chan struct{}), make(chan struct{})
	var once sync.Once
	_ = n.engine.Get(shard).Request(&actors.Read{List: &actors.List{}, Done: func(*actors.Read) {
		close(begun)
		<-gate
	}})
	<-begun
	return func() { once.Do(func() { close(gate) }) }
}

// bulk publishes n events of size bytes to one shard by one node, and returns when all are acknowledged.
func (c *three) bulk(by int, shard uint64, from, n, size int) {
	c.t.Helper()
	conn, err := testclient.Dial(c.procs[by].Addr())
	if err != nil {
		c.t.Fatal(err)
	}
	defer conn.Close()
	key := ""
	for i := 0; key == ""; i++ {
		if k := fmt.Sprint("bulk", i); c.procs[by].node.Table().Shard("", "probe", k) == shard {
			key = k
		}
	}
	ctx, cancel := context.WithTimeout(c.t.Context(), hang)
	defer cancel()
	padding := protowire.AppendString(protowire.AppendTag(nil, 1000, protowire.BytesType), strings.Repeat("x", size))
	for i := range n {
		e := probeWire(c.t, key, uint64(from+i+1))
		e.Id, e.Source = fmt.Sprint(from+i), "/bulk"
		p := e.GetProtobuf()
		e.Payload = &granaryv1.Event_Protobuf{Protobuf: append(p[:len(p):len(p)], padding...)}
		r, err := granaryv1.NewEventServiceClient(conn).Publish(ctx, &granaryv1.PublishRequest{Events: []*granaryv1.Event{e}})
		if err != nil {
			c.t.Fatal(err)
		}
		if s := r.GetResults()[0].GetStatus(); s.GetCode() != 0 {
			c.t.Fatal(s)
		}
	}
}

// TestSlowFollowerIsBounded: while the goroutine of a follower's shard stands still, what it is given of committed entries stays
// within its limit, whatever the others commit; they go on acknowledging; and it catches up when it goes on.
func TestSlowFollowerIsBounded(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		const shard, size, events = 1, 200 << 10, 120
		c := newThree(t, 3, 2)
		c.start(0, 1, 2)
		c.settled(3)
		follower, leader := c.follower(shard)
		n := c.procs[follower].node
		release := n.stall(shard)
		defer release()
		c.bulk(leader, shard, 0, events, size) // 24 MiB
		l := c.procs[leader].node
		applied := func(n *Node) uint64 {
			return n.engine.Get(1).Status().Applied
		}
		if behind := applied(l) - applied(n); behind < events/2 {
			t.Fatalf("the follower is only %d entries behind", behind)
		}
		const maxWaiting = multiraft.MaxBacklog
		if got, _ := n.engine.Scheduler.Backlog.Stats(); got < maxWaiting || got > maxWaiting+2<<20+2*size {
			t.Errorf("%d bytes wait for the follower's shard, %d of %d MiB were expected", got, maxWaiting, events*size>>20)
		}
		if _, got := n.engine.Scheduler.Backlog.Stats(); got == 0 {
			t.Error("nobody counted that it was held")
		}
		// its log goes on: it is no burden for the leader, and may be elected
		c.await("the follower's log is that of the leader", func(n *Node) bool {
			for _, led := range n.dir.Groups().Led {
				for id, p := range led.Progress {
					if led.Shard == shard && p.Match+2 < led.Last {
						t.Logf("replica %s has %d of %d", multiraft.ReplicaName(id), p.Match, led.Last)
						return false
					}
				}
			}
			return true
		})
		release()
		c.await("the follower has caught up", func(n *Node) bool { return applied(n) >= applied(l) })
		c.await("nothing waits", func(n *Node) bool {
			waiting, _ := n.engine.Scheduler.Backlog.Stats()
			return waiting == 0
		})
		c.bulk(leader, shard, events, 2, size)
	})
}

// TestOneImageAtATime: a second image that comes while the first one is being installed, because its sender lost sight of the
// node, is refused. It would take away what the replica has answered for since.
func TestOneImageAtATime(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		const shard = 1
		c := newThree(t, 3, 2)
		c.start(0, 1, 2)
		c.settled(3)
		follower, _ := c.follower(shard)
		n := c.procs[follower].node
		release := n.stall(shard)
		defer release()
		var images []chan error
		for range 2 {
			in, err := n.store.NewIncoming(shard)
			if err != nil {
				t.Fatal(err)
			}
			done := make(chan error, 1)
			n.engine.Submit(multiraft.Snapshot{Shard: shard, Replica: c.replica(follower, shard), Index: 1 << 40,
				Term: 1 << 40, Data: in, Done: func(err error) { done <- err }})
			images = append(images, done)
		}
		select {
		case err := <-images[1]:
			if err == nil || !strings.Contains(err.Error(), "is already being installed") {
				t.Errorf("the second image: %v", err)
			}
		case <-time.After(hang):
			t.Error("the second image waits to be installed behind the first")
		}
		release()
		if err := <-images[0]; err == nil {
			t.Error("an image of nothing was installed")
		}
	})
}
