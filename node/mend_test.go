package node

import (
	"strings"
	"testing"
	"time"

	"github.com/granary-dev/granary/cluster/replication/multiraft"
	"github.com/granary-dev/granary/test/testkit/simtime"
)

// TestMend: of a table that is damaged, the replicas that cannot be read are found and rebuilt from the others, the rest stays; a
// damage that is in none of them ends the node with a line.
func TestMend(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := withTables(t, time.Hour)
		bad, leader := c.follower(1)
		c.kill(bad)
		c.start(bad) // what was in the log is in a table now
		c.kill(bad)
		path, at := c.runsWith(bad, 1, false)
		n := c.procs[bad].node
		old, beside := c.replica(bad, 1), c.replica(bad, 2)
		c.flip(path, at)
		c.await("reports have come", func(n *Node) bool { return n.dir.Redundant(1) })
		if err := n.cluster.control.Repair(t.Context(), nil); err != nil {
			t.Fatal(err)
		}
		if got := c.replica(bad, 1); got == old {
			t.Errorf("the damaged replica is still there: %s", multiraft.ReplicaName(got))
		}
		if got := c.replica(bad, 2); got != beside {
			t.Errorf("a replica that is whole was replaced: %s became %s",
				multiraft.ReplicaName(beside), multiraft.ReplicaName(got))
		}
		c.count(leader, 3000, 30)
		if got := c.total(bad); got != 3030 {
			t.Errorf("%d events are known, 3030 were acknowledged", got)
		}
		if err := n.store.Check(t.Context(), 1); err != nil {
			t.Error(err)
		}
		err := n.cluster.control.Repair(t.Context(), n.store.Check(t.Context(), 99))
		if err == nil || !strings.Contains(err.Error(), "empty directory and the same node.name") ||
			strings.Contains(err.Error(), "\n") {
			t.Errorf("damage in no replica: %v", err)
		}
	})
}
