package replica

import (
	"bytes"
	"slices"
	"testing"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/replication"
	"github.com/granary-dev/granary/cluster/replication/multiraft"
	"github.com/granary-dev/granary/cluster/routing/remote"
)

func TestFormerLeaderForwardsAcks(t *testing.T) {
	l := newLeader(t)
	ack := remote.EncodeAck(&actors.Ack{From: 2, To: l.Shard, Lineage: 1})
	var forwarded []uint64
	l.cfg.Send = func(node, shard uint64, kind uint32, data []byte) error {
		if shard == l.Shard && kind == kindAck && bytes.Equal(data, ack) {
			forwarded = append(forwarded, node)
		}
		return nil
	}
	for _, node := range []uint64{l.cfg.Node, 4} {
		leaders := map[uint64]multiraft.Leader{l.Shard: {Replica: replication.ReplicaID(node, 0)}}
		l.cfg.Directory.SetGroups(&multiraft.View{Node: l.cfg.Node, Leaders: leaders})
		err := l.set.Receive(3, l.Shard, kindAck, ack)
		if err != nil {
			t.Fatal(err)
		}
	}
	if len(l.inbox.inputs) != 1 || !slices.Equal(forwarded, []uint64{4}) {
		t.Errorf("queued %d acks and forwarded to %v; want 1 and [4]", len(l.inbox.inputs), forwarded)
	}
}
