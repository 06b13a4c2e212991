package node

import (
	"context"
	"log/slog"
	"regexp"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/replication/engine"
	"github.com/granary-dev/granary/grains/catalog"
	"github.com/granary-dev/granary/persistence/verify"
	metav1 "github.com/granary-dev/granary/proto/granary/meta/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit/simtime"
)

// split splits a shard by some node, and returns the new one.
func (c *three) split(by int, shard uint64) (created uint64) {
	c.t.Helper()
	return c.client(by).Split(shard)
}

// TestSplitIsToldByOthers: that a shard was split is known to all, though its leader never tells it: it may have got the shard by an image
// from behind the split.
func TestSplitIsToldByOthers(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newThree(t, 3, 2)
		c.start(0, 1, 2)
		c.settled(3)
		c.await("shard 1 has its preferred leader", func(n *Node) bool {
			id, _ := n.dir.Leader(1)
			return id == n.dir.Placement().Shard(1).Preferred
		})
		id, _ := c.procs[0].node.dir.Leader(1)
		var leader, other *Node
		for _, p := range c.procs {
			if p.node.engine.Node == id {
				leader = p.node
			} else {
				other = p.node // a node that has left cannot forward commands
			}
		}
		leader.cluster.net.Left.Store(true) // stops its reconciler, so the split is written here
		cmd := &metav1.Command{What: &metav1.Command_SplitShard{SplitShard: &metav1.SplitShard{Shard: 1}}}
		ctx, cancel := context.WithTimeout(t.Context(), hang)
		defer cancel()
		if r, err := other.cluster.net.Propose(ctx, cmd); err != nil || r.GetValue() != 3 {
			t.Fatal(r, err)
		}
		c.await("the split is wished", func(n *Node) bool { return n.dir.Placement().Parting() != nil })
		table := leader.dir.Placement()
		wish := table.Parting()
		leader.engine.Get(1).Post(actors.Split{Shard: wish.Gives, First: wish.FirstHash, Middle: wish.GivesFrom, Last: table.LastHash(wish)})
		c.await("the split is told", func(n *Node) bool { return n.dir.Placement().Shard(3) != nil })
	})
}

// TestSplitShard: shards of a cluster are split, and the halves of them, under a steady stream of calls of which none fails: with all nodes
// up, and with one down that comes to the split later. Each half has three voters, which are spread like all others. What every node has in
// the end is whole.
func TestSplitShard(t *testing.T) {
	if underRace {
		t.Skip("too long for CI under the race detector, which sees only splits of a single node there (TestSplits in test/crash): run it by hand")
	}
	t.Parallel()
	c := newThree(t, 4, 2)
	log := &lines{}
	c.change = func(_ int, o *ProcessOptions) { o.Logger = slog.New(slog.NewTextHandler(log, nil)) }
	c.start(0, 1, 2, 3)
	c.level(4)
	s := c.flow(0, 1, 2, 3)
	begun := time.Now()
	half := c.split(0, 1)
	s.phase("split", begun)
	c.settled(3)
	begun = time.Now()
	quarter := c.split(3, half)
	s.phase("split again", begun)
	if half != 3 || quarter != 4 {
		t.Errorf("the new shards are %d and %d", half, quarter)
	}
	if _, err := c.cluster(1).SplitShard(t.Context(), &granaryv1.SplitShardRequest{Shard: 9}); status.Code(err) != codes.NotFound {
		t.Errorf("a shard that is not there: %v", err)
	}
	c.level(4)

	down := 0
	for _, i := range []int{1, 2, 3} { // one that has to do with shard 2
		if _, ok := c.procs[i].node.dir.Placement().Shard(2).Replica(c.id(i)); ok {
			down = i
		}
	}
	c.kill(down)
	begun = time.Now()
	c.split(0, 2)
	s.phase("one is down", begun)
	c.start(down)
	c.level(4)
	s.phase("it is back", begun)
	s.end()
	told := regexp.MustCompile(`has a leader after split" .*took=(\S+)`).FindAllStringSubmatch(log.String(), -1)
	for _, line := range told {
		if took, err := time.ParseDuration(line[1]); err != nil || took <= 0 || took > engine.SplitTimeout {
			t.Errorf("a node tells that nobody led half of a shard's grains for %s: %v", line[1], err)
		}
	}
	if len(told) != 3 {
		t.Errorf("of three splits, %d are told of with how long nobody led half of the grains", len(told))
	}
	for i := range c.procs {
		c.stopNode(i)
		r, err := verify.Run(t.Context(), verify.Options{Dir: c.dirs[i], Catalog: catalog.Builtin()})
		if err != nil {
			t.Fatal(err)
		}
		for _, f := range r.Findings {
			t.Errorf("node %d: %s", i+1, f.String())
		}
	}
}
