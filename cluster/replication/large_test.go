package replication

import (
	"testing"

	"go.etcd.io/raft/v3/raftpb"
)

// A follower that is being probed keeps answering heartbeats while a large entry is in transit to it.
func TestLargeEntryIsSentOnce(t *testing.T) {
	const size = 3 << 20
	c := three(t)
	leader, follower := c.leader(), c.other()
	leader.host.NodeUnreachable(follower.id)
	leader.machine.bulk(size)
	var inTransit []Message
	sent := 0
	for range 5 * heartbeatTicks {
		leader.tick()
		for c.goOn(); len(c.network) > 0; c.goOn() {
			m := c.network[0]
			if m.To == follower.id && m.M.GetType() == raftpb.MsgApp && sent+bytesOf(m) > 0 {
				sent += bytesOf(m)
				inTransit, c.network = append(inTransit, m), c.network[1:]
			} else {
				c.deliver(0, false)
			}
		}
	}
	if sent/size != 1 {
		t.Errorf("the entry was sent %d times", sent/size)
	}
	c.network = inTransit
	c.until("all are equal", c.equal)
}
