package node

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/granary-dev/granary/cluster/placement"
	"github.com/granary-dev/granary/cluster/replication/multiraft"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/simtime"
	"github.com/granary-dev/granary/test/testkit/testclient"
)

// called is how many events the grains of callers have taken, read by one node.
func (c *three) called(by, callers int) (events int64) {
	c.t.Helper()
	conn, err := testclient.Dial(c.procs[by].Addr())
	if err != nil {
		c.t.Fatal(err)
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(c.t.Context(), hang)
	defer cancel()
	for caller := range callers {
		for i := range 20 {
			events += int64(c.seq(ctx, conn, by, fmt.Sprint("c", caller, "-", i)))
		}
	}
	return events
}

// status is what a node answers to the question how the cluster is.
func (c *three) status(by int) *granaryv1.StatusResponse {
	c.t.Helper()
	conn, err := testclient.Dial(c.procs[by].Addr())
	if err != nil {
		c.t.Fatal(err)
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(c.t.Context(), hang)
	defer cancel()
	s, err := granaryv1.NewClusterServiceClient(conn).Status(ctx, &granaryv1.StatusRequest{})
	if err != nil {
		c.t.Fatal(err)
	}
	return s
}

// told waits until every node that is up says of the cluster what it should.
func (c *three) told(survived uint32, want ...string) {
	c.t.Helper()
	testkit.SucceedsSoon(c.t, func() error {
		ok, said := true, []string{}
		for by, p := range c.procs {
			if p == nil {
				continue
			}
			s := c.status(by)
			said = append(said, s.GetSentence())
			ok = ok && s.GetFailuresSurvived() == survived
			for _, w := range want {
				ok = ok && strings.Contains(s.GetSentence(), w)
			}
		}
		if !ok {
			return fmt.Errorf("want %q everywhere, and fault tolerance %d: %q", want, survived, said)
		}
		return nil
	})
}

// TestOneBecomesThree: a node that was born alone has data, two more join it while it takes events, and every shard gets
// three voters by itself. On the way each says how many failures are survived: none by one node, none by two, of which only
// one votes, and one by three. Nothing is lost and nothing is counted twice, by the first node's death neither.
func TestOneBecomesThree(t *testing.T) {
	t.Parallel()
	c := founded(t, 3)
	c.count(0, 0, 200)
	c.told(0, "healthy: 1 node, 2 shards", "no replication; fault tolerance: 0 nodes")
	wait := c.callers(0, 4)
	c.start(1)
	c.settled(1)
	c.await("the second node learns", func(n *Node) bool {
		for _, l := range n.dir.Groups().Led {
			if len(l.Conf.GetLearners()) != 1 {
				return false
			}
		}
		return true
	})
	c.told(0, "healthy: 2 nodes", "with 1 voter and 1 learner each",
		"fault tolerance: 0 nodes (the loss of a node would stop up to ")
	c.start(2)
	c.settled(3)
	c.told(1, "healthy: 3 nodes", "with 3 replicas each", "fault tolerance: 1 node")
	calls, longest := wait()
	t.Logf("%d calls, the longest %v", calls, longest)
	for by := range 3 {
		if got := c.total(by); got != 200 {
			t.Errorf("node %d knows %d events from before, 200 were acknowledged", by+1, got)
		}
		if got := c.called(by, 4); got != calls {
			t.Errorf("node %d knows %d events of the callers, %d were acknowledged", by+1, got, calls)
		}
	}
	c.kill(0)
	c.count(1, 200, 50)
	if got := c.total(2); got != 250 {
		t.Errorf("without the first node %d events are known, 250 were acknowledged", got)
	}
	if got := c.called(1, 4); got != calls {
		t.Errorf("without the first node %d events of the callers are known, %d were acknowledged", got, calls)
	}
}

// A learner holds no election, so it never forgets its leader.
func TestDeadVoterOfTwoLeadsNothing(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := founded(t, 2)
		c.start(1)
		c.told(0, "healthy: 2 nodes", "with 1 voter and 1 learner each")
		leader, _, _ := c.procs[0].node.dir.LeaderTerm(1)
		victim := int(leader - 1)
		c.kill(victim)
		c.told(0, "is down")
		s := c.status(1 - victim)
		if s.GetShardsLed() == s.GetShards() || !strings.Contains(s.GetSentence(), "unavailable until a majority") {
			t.Errorf("%d shards have a leader: %s", s.GetShardsLed(), s.GetSentence())
		}
	})
}

// TestWipedFolder: a node whose folder is lost comes back under its name as another node, once the others hold the old one
// dead. It is given all that it had, and the old one votes nowhere any more.
func TestWipedFolder(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newThree(t, 3, 2)
		c.start(0, 1, 2)
		c.settled(3)
		c.count(0, 0, 200)
		const lost = 1
		old := c.procs[lost].node.engine.Node
		c.kill(lost)
		c.dirs[lost] = t.TempDir()
		c.start(lost)
		now := c.procs[lost].node.engine.Node
		if now != 4 {
			t.Errorf("it is node %d, and the next that was free is 4", now)
		}
		c.settled(3)
		c.await("the old node is replaced, and votes nowhere", func(n *Node) bool {
			if m := n.dir.Placement().Node(old); m.Member() || m.ReplacedBy != now {
				return false
			}
			for _, l := range n.dir.Groups().Led {
				if multiraft.ReplicaOn(l.Conf, old) != 0 {
					return false
				}
			}
			return true
		})
		for shard := range uint64(2) {
			if held := c.replica(lost, shard+1); placement.NodeOf(held) != now {
				t.Errorf("shard %d: the node holds %s", shard+1, multiraft.ReplicaName(held))
			}
		}
		c.kill(0) // so that the new replica is needed
		c.count(lost, 200, 50)
		if got := c.total(lost); got != 250 {
			t.Errorf("%d events are known, 250 were acknowledged", got)
		}
		c.told(0, "degraded", "is down", "fault tolerance: 0 nodes")
	})
}
