package node

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/granary-dev/granary/grains"
	probev1 "github.com/granary-dev/granary/proto/granary/probe/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit/testclient"
)

var largeEntryMiB = flag.Uint64("large-entry-mib", 17, "state size in TestLargeEntries, up to 256")

// noiseKind writes a snapshot of incompressible state after every event. The event gives the size.
var noiseKind = grains.Kind[*wrapperspb.BytesValue]{Name: "probe", Version: 1, SnapshotEvery: 1,
	Handlers: grains.Handlers[*wrapperspb.BytesValue]{
		grains.On(func(_ *grains.Turn, s *wrapperspb.BytesValue, e *probev1.Append) error {
			s.Value = make([]byte, e.Value)
			_, err := rand.NewChaCha8([32]byte{}).Read(s.Value)
			return err
		}),
	}}

// Large entries reach a live follower, a restarted one from the log, and a new one in a Raft snapshot.
func TestLargeEntries(t *testing.T) {
	size := *largeEntryMiB<<20 - 16
	kinds, err := grains.NewCatalog(noiseKind.MustDefine())
	if err != nil {
		t.Fatal(err)
	}
	c := newThree(t, 3, 2)
	c.change = func(_ int, o *ProcessOptions) { o.Catalog, o.MaxStateBytes, o.gatherBytes = kinds, 256<<20, 0 }
	c.start(0, 1, 2)
	c.settled(3)
	follower, leader := c.follower(1)
	other := c.procs[3-follower-leader]
	conn, err := testclient.Dial(other.Addr())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	keys := map[uint64]string{}
	for i := 0; len(keys) < 2; i++ {
		keys[other.node.Table().Shard("", "probe", fmt.Sprint(i))] = fmt.Sprint(i)
	}
	retry := func(call func() error) time.Duration {
		start := time.Now()
		for err := call(); err != nil; err = call() {
			if time.Since(start) > hang {
				t.Error(err)
				break
			}
			time.Sleep(50 * time.Millisecond)
		}
		return time.Since(start)
	}
	publish := func(shard, size uint64, id int) time.Duration {
		e := probeWire(t, keys[shard], size)
		e.Id = fmt.Sprint(id)
		return retry(func() error {
			ctx, cancel := context.WithTimeout(t.Context(), hang)
			defer cancel()
			r, err := granaryv1.NewEventServiceClient(conn).Publish(ctx,
				&granaryv1.PublishRequest{Events: []*granaryv1.Event{e}})
			if err != nil {
				return err
			}
			return status.ErrorProto(r.GetResults()[0].GetStatus())
		})
	}
	awaitReplicas := func(how string) {
		want := c.procs[leader].node.engine.Get(1).Status()
		c.await("all replicas have the entries "+how, func(n *Node) bool {
			s := n.engine.Get(1).Status()
			return s.Applied >= want.Applied
		})
		t.Logf("replicated %s up to index %d", how, want.Applied)
	}

	// Latency and elections depend on the machine's load, so they are only reported.
	publish(2, 1, 0)
	before := other.node.dir.Groups().Leaders
	writing, stop := context.WithCancel(t.Context())
	var small sync.WaitGroup
	small.Go(func() {
		var slowest time.Duration
		for id := 1; writing.Err() == nil; id++ {
			slowest = max(slowest, publish(2, 1, id))
			time.Sleep(20 * time.Millisecond)
		}
		t.Log("slowest event of the other shard:", slowest)
	})
	for id := range 3 {
		t.Log("large event:", publish(1, size, id))
	}
	stop()
	small.Wait()
	awaitReplicas("live")
	t.Log("leaders before and after:", before, other.node.dir.Groups().Leaders)

	retry(func() error {
		got, err := granaryv1.NewGrainServiceClient(conn).Get(t.Context(),
			&granaryv1.GetRequest{Grain: "probe/" + keys[1], Format: granaryv1.StateFormat_STATE_FORMAT_PROTOBUF},
			grpc.MaxCallRecvMsgSize(1<<30))
		if n := len(got.GetState().GetValue()); err == nil && (got.GetSeq() != 3 || uint64(n) < size) {
			t.Errorf("read %d bytes at seq %d through a follower", n, got.GetSeq())
		}
		return err
	})

	c.kill(follower)
	publish(1, size, 3)
	publish(1, size, 4)
	c.start(follower)
	awaitReplicas("from the log")

	c.kill(follower)
	c.dirs[follower] = t.TempDir()
	c.start(follower)
	awaitReplicas("from a Raft snapshot")
}
