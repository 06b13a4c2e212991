package node

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/granary-dev/granary/client"
	"github.com/granary-dev/granary/cluster/placement/directory"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit/testclient"
)

// leaves is the node that leads a shard, and one that has no replica of it.
func (c *three) leaves(shard uint64) (leader, without uint64) {
	c.t.Helper()
	n := c.procs[0].node
	leader, _ = n.dir.Leader(shard)
	for m := range n.dir.Placement().Members() {
		if _, held := n.dir.Placement().Shard(shard).Replica(m.ID); !held {
			without = m.ID
		}
	}
	if leader == 0 || without == 0 {
		c.t.Fatalf("shard %d is led by node %d and on all nodes but %d", shard, leader, without)
	}
	return leader, without
}

// TestMoveShard: the leader's replica of a shard goes to the node that an operator names, under a steady stream of calls of which
// none fails; it stays there, while all is balanced again; two who ask at once for different things are told apart, and any node
// says why all that was.
func TestMoveShard(t *testing.T) {
	if underRace {
		t.Skip("the race detector sees replicas and leaders move in TestDrain")
	}
	t.Parallel()
	c := newThree(t, 4, 8)
	c.start(0, 1, 2, 3)
	c.level(4)
	s := c.flow(0, 1, 2, 3)
	const shard = 3
	from, to := c.leaves(shard)
	label := func(node uint64) string { return c.procs[0].node.dir.Placement().Node(node).Label() }
	var m *granaryv1.MoveShardResponse
	var err error
	for end := time.Now().Add(hang); ; time.Sleep(100 * time.Millisecond) {
		m, err = c.cluster(1).MoveShard(t.Context(), &granaryv1.MoveShardRequest{Shard: shard, From: fmt.Sprint(from), To: c.procs[0].node.dir.Placement().Node(to).Name})
		if status.Code(err) != codes.Aborted || time.Now().After(end) { // else this node has not heard yet that the move before is over
			break
		}
	}
	if err != nil || m.GetFrom() != from || m.GetTo() != to {
		t.Fatalf("%v %v", m, err)
	}
	begun := time.Now()
	there := func(n *Node) bool {
		w := n.dir.Placement().Shard(shard)
		_, old := w.Replica(from)
		_, moved := w.Replica(to)
		leader, ok := n.dir.Leader(shard)
		return moved && !old && ok && leader != from
	}
	c.await("the replica is at the other node, which leads", there)
	s.phase("move", begun)
	c.level(4)
	time.Sleep(3 * directory.ReportInterval)
	c.level(4)
	c.await("it is still there", there)
	p, err := c.cluster(2).Plan(t.Context(), &granaryv1.PlanRequest{})
	if err != nil {
		t.Fatal(err)
	}
	said := false
	for _, r := range p.GetRecent() {
		said = said || r.GetShard() == shard && r.GetTime() != nil &&
			r.GetWhy() == fmt.Sprintf("shard %d: replica move requested from %s to %s", shard, label(from), label(to))
	}
	if !said || len(p.GetWaits()) == 0 {
		t.Errorf("the plan does not tell of the move: %v", p)
	}
	c.twoOperators()
	s.end()
}

// twoOperators ask two nodes at once for different replicas of a shard to go to the same node.
func (c *three) twoOperators() {
	t := c.t
	t.Helper()
	const shard = 5
	_, to := c.leaves(shard)
	held := c.procs[0].node.dir.Placement().Shard(shard)
	errs := make([]error, 2)
	done := 0
	for end := time.Now().Add(hang); done == 0 && time.Now().Before(end); time.Sleep(100 * time.Millisecond) { // both may be too early
		var wg sync.WaitGroup
		for i, r := range held.Replicas[:2] {
			cluster := c.cluster(i)
			wg.Go(func() {
				_, errs[i] = cluster.MoveShard(t.Context(), &granaryv1.MoveShardRequest{Shard: shard, From: fmt.Sprint(r.Node), To: fmt.Sprint(to)})
			})
		}
		wg.Wait()
		for _, err := range errs {
			if err == nil {
				done++
			} else if code := status.Code(err); code != codes.Aborted && code != codes.FailedPrecondition {
				t.Errorf("the other operator is told %v", err)
			}
		}
	}
	if done != 1 {
		t.Errorf("of two operators %d are served: %v", done, errs)
	}
	c.level(4)
}

// TestHotLeaderMoves: two hot shards are led by one node, and the others have nothing to do. One of the two gets another leader,
// and then all stays as it is.
func TestHotLeaderMoves(t *testing.T) {
	if underRace {
		t.Skip("the race detector sees replicas and leaders move in TestDrain")
	}
	t.Parallel()
	c := newThree(t, 3, 8)
	c.start(0, 1, 2)
	c.level(3)
	n := c.procs[0].node
	// A slow disk moves leaders for a moment, whatever the plan says. Only the preferred ones show the planner's work.
	preferred := func(shard uint64) uint64 { return n.dir.Placement().Shard(shard).Preferred }
	var hot []uint64
	for s := range n.dir.Placement().Shards() {
		if s.Preferred == preferred(1) && len(hot) < 2 {
			hot = append(hot, s.ID)
		}
	}
	stop := c.heatShards(hot...)
	defer stop()
	apart := func() bool { return preferred(hot[0]) != preferred(hot[1]) }
	// The planner leaves a shard alone for three minutes if its leader has moved back and forth.
	for end := time.Now().Add(3*time.Minute + hang); !apart(); time.Sleep(100 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("the hot shards %v keep their leader: %v", hot, n.dir.Placement().Changes())
		}
	}
	c.await("hot shards have different leaders", func(n *Node) bool {
		a, _ := n.dir.Leader(hot[0])
		b, ok := n.dir.Leader(hot[1])
		return ok && a != b
	})
	version := n.dir.Placement().Version
	time.Sleep(20 * time.Second)
	if now := n.dir.Placement(); now.Version > version+4 || !apart() {
		t.Errorf("it does not come to rest: %v", now.Changes())
	}
}

// heatShards publishes some 500 events a second to grains of each of some shards.
func (c *three) heatShards(shards ...uint64) (stop func()) {
	c.t.Helper()
	conn, err := testclient.Dial(c.procs[0].Addr())
	if err != nil {
		c.t.Fatal(err)
	}
	var keys []string
	table := c.procs[0].node.Table()
	for _, shard := range shards {
		for i, found := 0, 0; found < 10; i++ {
			if key := fmt.Sprint("h", i); table.Shard("", "probe", key) == shard {
				keys, found = append(keys, key), found+1
			}
		}
	}
	p, err := client.NewProducer(conn, client.ProducerOptions{})
	if err != nil {
		c.t.Fatal(err)
	}
	done, quit := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		tick := time.NewTicker(20 * time.Millisecond)
		defer tick.Stop()
		for i := 0; ; {
			select {
			case <-quit:
				return
			case <-tick.C:
			}
			for range keys {
				i++
				if err := p.Publish(c.t.Context(), probeWire(c.t, keys[i%len(keys)], uint64(i)), func(client.Result) {}); err != nil {
					return
				}
			}
		}
	}()
	return func() {
		close(quit)
		<-done
		_ = p.Close()
		_ = conn.Close()
	}
}
