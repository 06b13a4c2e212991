package node

import (
	"context"
	"fmt"
	"io"
	"math"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/granary-dev/granary/client"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/testclient"
)

// TestLoadIsTold: three nodes under load. Each of them tells what every node and every shard does, and names the grain that
// gets a tenth of all events, wherever it is; when a node dies, the others say that they do not know what is hot there.
func TestLoadIsTold(t *testing.T) {
	t.Parallel()
	c := newThree(t, 3, 8)
	c.start(0, 1, 2)
	c.settled(3)
	stop := c.heat("hot", 10)
	defer stop()
	for by := range 3 {
		conn, err := testclient.Dial(c.procs[by].Addr())
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		cluster := granaryv1.NewClusterServiceClient(conn)
		c.soon(fmt.Sprintf("node %d to name the hot grain and all loads", by+1), func() string {
			hot, err := cluster.ListHotGrains(t.Context(), &granaryv1.ListHotGrainsRequest{})
			if err != nil {
				t.Fatal(err)
			}
			if g := hot.GetGrains(); len(g) < 2 || g[0].GetGrain() != "probe/hot" || len(hot.GetSilentNodes()) > 0 || g[0].GetTurnsPerSecond() < 2*g[1].GetTurnsPerSecond() {
				return fmt.Sprint(hot)
			}
			shards, err := cluster.ListShards(t.Context(), &granaryv1.ListShardsRequest{})
			if err != nil {
				t.Fatal(err)
			}
			all := 0.0
			for _, s := range shards.GetShards() {
				l := s.GetLoad()
				if l.GetTurnsPerSecond() <= 0 || l.GetEventsPerSecond() <= 0 || l.GetBytesPerSecond() < l.GetEventsPerSecond() || l.GetCommitSeconds() <= 0 || l.GetCommitP99Seconds() < l.GetCommitSeconds()/2 {
					return fmt.Sprint(s)
				}
				all += l.GetTurnsPerSecond()
				if s.GetId() == hot.GetGrains()[0].GetShard() && s.GetLeader() != hot.GetGrains()[0].GetNode() {
					return fmt.Sprintf("%v is said to be led by %d", hot.GetGrains()[0], s.GetLeader())
				}
			}
			nodes, err := cluster.ListNodes(t.Context(), &granaryv1.ListNodesRequest{})
			if err != nil {
				t.Fatal(err)
			}
			sum := 0.0
			for _, n := range nodes.GetNodes() {
				l := n.GetLoad()
				if l.GetCpu() <= 0 || l.GetCpu() > 1 || l.GetLoad() < l.GetCpu() || l.GetMemoryBytes() == 0 || l.GetMemoryLimitBytes() < l.GetMemoryBytes() || l.GetDiskTotalBytes() == 0 ||
					l.GetDiskReserveBytes() == 0 || l.GetDiskFreeBytes() == 0 || l.GetTurns() == 0 || l.GetWork().GetTurnsPerSecond() <= 0 {
					return fmt.Sprint(n)
				}
				sum += l.GetWork().GetTurnsPerSecond()
			}
			if math.Abs(sum-all) > all/2 {
				return fmt.Sprintf("the nodes do %g turns a second, and their shards %g", sum, all)
			}
			return ""
		})
	}
	stop()
	dead := c.procs[2].node.engine.Node
	c.kill(2)
	conn, err := testclient.Dial(c.procs[0].Addr())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	c.soon("the dead node to be called silent", func() string {
		hot, err := granaryv1.NewClusterServiceClient(conn).ListHotGrains(t.Context(), &granaryv1.ListHotGrainsRequest{})
		if err != nil || len(hot.GetSilentNodes()) != 1 || hot.GetSilentNodes()[0] != dead {
			return fmt.Sprint(hot, err)
		}
		return ""
	})
	c.soon("the metrics", func() string {
		response, err := http.Get("http://" + c.procs[0].Addr() + "/metrics")
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		text, err := io.ReadAll(response.Body)
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range []string{"granary_load_ratio", "granary_commit_lag_seconds", "granary_disk_headroom_ratio", "granary_memory_headroom_ratio", "granary_commit_seconds_bucket", "granary_shard_turns_per_second{"} {
			if !strings.Contains(string(text), "\n"+name) {
				return "there is no " + name
			}
		}
		return ""
	})
}

// soon waits until what is asked is nothing. It is patient: on a busy machine, under the race detector, a round of reports that
// lacks none can take half a minute.
func (c *three) soon(what string, ask func() string) {
	c.t.Helper()
	testkit.SucceedsSoon(c.t, func() error {
		if wrong := ask(); wrong != "" {
			return fmt.Errorf("waited for %s: %s", what, wrong)
		}
		return nil
	})
}

// heat publishes some 2,000 events a second until it is stopped: one of every so many to one grain, the others to 500.
func (c *three) heat(hot string, every int) (stop func()) {
	c.t.Helper()
	conn, err := testclient.Dial(c.procs[0].Addr())
	if err != nil {
		c.t.Fatal(err)
	}
	p, err := client.NewProducer(conn, client.ProducerOptions{})
	if err != nil {
		c.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(c.t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		tick := time.NewTicker(10 * time.Millisecond)
		defer tick.Stop()
		for i := 0; ; {
			select {
			case <-ctx.Done():
				return
			case <-tick.C:
			}
			for range 20 {
				i++
				key := fmt.Sprint("cool", i%500)
				if i%every == 0 {
					key = hot
				}
				if err := p.Publish(ctx, probeWire(c.t, key, uint64(i)), func(client.Result) {}); err != nil {
					return
				}
			}
		}
	}()
	stopped := false
	return func() {
		if stopped {
			return
		}
		stopped = true
		cancel()
		<-done
		_ = p.Close()
		_ = conn.Close()
	}
}
